//! The instances of a service: those registered through the API, and the tasks of ECS services.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use barque_model::routing::ServiceRegistry;
use barque_model::{Scope, Task, attribute};
use barque_service_kit::View;
use barque_service_kit::control::decodable;

use super::{Instance, Service};
use crate::workloads::{PlacedTask, Workloads};

/// The attribute that holds an instance's address.
pub const IPV4_ATTRIBUTE: &str = "AWS_INSTANCE_IPV4";
/// The attribute that holds an instance's port.
pub const PORT_ATTRIBUTE: &str = "AWS_INSTANCE_PORT";

/// The time beyond the TTL in which agents learn of a deregistration, and resolvers round the TTL up.
const DRAIN_MARGIN_MS: u64 = 2_000;

/// An instance of a service.
#[derive(Debug, Clone)]
pub struct Member {
    /// The instance ID. That of an ECS task is the task ID.
    pub id: String,
    /// The address. It is `None` for a task on a host that has not reported one.
    pub address: Option<Ipv4Addr>,
    /// The port, if there is one.
    pub port: Option<u16>,
    /// The health, or `None` if nothing checks it.
    pub is_healthy: Option<bool>,
    origin: Origin,
}

#[derive(Debug, Clone)]
enum Origin {
    Row(Instance),
    Task { task: Arc<Task>, zone: Option<String> },
}

impl Member {
    /// Returns the task, for an instance that ECS registered.
    #[must_use]
    pub const fn task(&self) -> Option<&Arc<Task>> {
        match &self.origin {
            Origin::Task { task, .. } => Some(task),
            Origin::Row(_) => None,
        }
    }

    /// Returns the row, for an instance that was registered through the API.
    #[must_use]
    pub const fn row(&self) -> Option<&Instance> {
        match &self.origin {
            Origin::Row(row) => Some(row),
            Origin::Task { .. } => None,
        }
    }

    /// Returns the attributes. Those of a task are the ones that ECS sets.
    #[must_use]
    pub fn attributes(&self, scope: &Scope) -> BTreeMap<String, String> {
        let (task, zone) = match &self.origin {
            Origin::Row(row) => return row.attributes.clone(),
            Origin::Task { task, zone } => (task, zone),
        };
        let attributes = [
            (IPV4_ATTRIBUTE, Some(self.address.unwrap_or(Ipv4Addr::LOCALHOST).to_string())),
            (PORT_ATTRIBUTE, self.port.map(|port| port.to_string())),
            ("AVAILABILITY_ZONE", zone.clone()),
            ("REGION", Some(scope.region.clone())),
            ("ECS_CLUSTER_NAME", Some(task.cluster.to_string())),
            ("ECS_SERVICE_NAME", task.service.as_ref().map(|(service, _)| service.to_string())),
            ("ECS_TASK_DEFINITION_FAMILY", Some(task.definition.family.to_string())),
        ];
        attributes.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
    }

    fn of_task(task: &PlacedTask, registry: &ServiceRegistry) -> Self {
        let zone = task.host.attribute(attribute::AVAILABILITY_ZONE);
        let container_port =
            registry.container_port.map(|port| task.reachable_port(&registry.container_name, port));
        Self {
            id: task.id.to_string(),
            address: task.address(),
            port: registry.port.or(container_port),
            is_healthy: Some(task.is_healthy()),
            origin: Origin::Task { task: Arc::clone(&task.task), zone: zone.map(str::to_owned) },
        }
    }

    fn of_row(service: &Service, row: Instance) -> Self {
        Self {
            id: row.instance.clone(),
            address: row.attributes.get(IPV4_ATTRIBUTE).and_then(|address| address.parse().ok()),
            port: row.attributes.get(PORT_ATTRIBUTE).and_then(|port| port.parse().ok()),
            is_healthy: service.has_custom_health.then_some(!row.is_unhealthy),
            origin: Origin::Row(row),
        }
    }
}

/// The registered tasks of all services. A task is registered while it runs and its stop has not been requested.
#[derive(Debug, Default)]
pub struct Registrations(BTreeMap<String, Vec<Member>>);

impl Registrations {
    /// Collects the registered tasks.
    #[must_use]
    pub fn new(workloads: &Workloads, scope: &Scope) -> Self {
        let prefix = Service::arn_of(scope, "");
        let mut by_service = BTreeMap::<String, Vec<Member>>::new();
        for task in workloads.tasks.iter().filter(|task| task.is_registered()) {
            for registry in task.registries() {
                let Some(service) = registry.registry_arn.strip_prefix(&prefix) else { continue };
                by_service.entry(service.to_owned()).or_default().push(Member::of_task(task, registry));
            }
        }
        Self(by_service)
    }

    /// Returns the tasks that are registered with a service, including those that a row hides.
    #[must_use]
    pub fn tasks(&self, service: &Service) -> &[Member] {
        self.0.get(&service.id).map_or(&[], Vec::as_slice)
    }

    /// Returns the instances of a service by ID. A row takes precedence over a task with the same ID. A row that
    /// cannot be decoded is omitted.
    #[must_use]
    pub fn members(&self, view: &View<'_>, service: &Service) -> BTreeMap<String, Member> {
        let mut members: BTreeMap<_, _> =
            self.tasks(service).iter().map(|member| (member.id.clone(), member.clone())).collect();
        for row in view.list::<Instance>(&format!("{}/", service.id), None).filter_map(decodable) {
            let row = row.value;
            if row.is_deregistered {
                members.remove(&row.instance);
            } else {
                members.insert(row.instance.clone(), Member::of_row(service, row));
            }
        }
        members
    }
}

/// Returns how long after a task's deregistration Cloud Map clients may still connect to it, in milliseconds.
/// It is 0 for a task without a registry. A service that cannot be decoded has no records, and does not count.
#[must_use]
pub fn drain_ms(view: &View<'_>, task: &Task) -> u64 {
    let mut longest_ms = 0;
    for id in task.registries().iter().filter_map(|entry| Service::id_in(view.scope(), &entry.registry_arn)) {
        let Some(service) = decodable(view.get::<Service>(id)).flatten() else { continue };
        let ttl_s = service.records.iter().map(|record| record.ttl_s).max().unwrap_or_default();
        longest_ms = longest_ms.max(u64::from(ttl_s) * 1000 + DRAIN_MARGIN_MS);
    }
    longest_ms
}
