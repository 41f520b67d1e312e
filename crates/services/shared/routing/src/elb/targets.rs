//! The targets of a group: those registered through the API, and the tasks of ECS services.

use std::net::Ipv4Addr;
use std::sync::Arc;

use barque_model::{ContainerInstance, InstanceId, Task, attribute as instance_attribute, routing};
use barque_proxy_api::INGRESS_ADDRESS_ATTRIBUTE;
use barque_service_kit::{Resource, StoreError, View};
use barque_state::State;

use super::{Arn, Attributes, LoadBalancer, Target, TargetGroup, TargetHealth, TargetType, attribute};

/// A target of a group, with what is needed to reach it.
#[derive(Debug, Clone)]
pub struct Member {
    /// Identifies the target within its group: `task/TASK:PORT` for a task, and otherwise `ID:PORT`. A task that
    /// reuses another's address has a different key. It is the key of the target's [`TargetHealth`].
    pub key: String,
    /// The ID that the API shows: an address, or an instance's host name.
    pub id: String,
    /// The port that receives traffic.
    pub port: u16,
    /// The port in the registration or the task definition, which security groups name. It differs from `port` if a
    /// task has relocated its host port.
    pub declared_port: u16,
    /// The address that receives traffic. It is `None` if the instance is gone or has not reported one.
    pub address: Option<Ipv4Addr>,
    /// The instance that hosts the target, if it is known.
    pub instance: Option<InstanceId>,
    /// The zone, or `None` for a target that belongs to all zones.
    pub zone: Option<String>,
    /// The task, for a target of an ECS service.
    pub task: Option<Arc<Task>>,
    /// Whether the target is deregistered and only finishes its requests.
    pub is_draining: bool,
}

/// The state of a target, as `DescribeTargetHealth` reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetState {
    /// `initial`, `healthy`, `unhealthy`, `draining` or `unused`.
    pub state: &'static str,
    /// AWS's reason code, or empty for a healthy target.
    pub reason: String,
    /// The description of the reason.
    pub description: String,
}

impl TargetState {
    fn new(state: &'static str, reason: &str, description: &str) -> Self {
        Self { state, reason: reason.into(), description: description.into() }
    }

    /// Returns the state of a target that is not in the group.
    #[must_use]
    pub fn not_registered() -> Self {
        Self::new("unused", "Target.NotRegistered", "Target is not registered to the target group")
    }
}

/// Returns the instance that a target's ID denotes: a container instance's ID, or a host name. Agents choose their
/// names, so a name that several instances share denotes none.
#[must_use]
pub fn find_instance<'a>(state: &'a State, id: &str) -> Option<&'a Arc<ContainerInstance>> {
    if let Ok(id) = id.parse() {
        return state.instance(id);
    }
    let mut named = state.instances_named(id);
    named.next().filter(|_| named.next().is_none())
}

impl Target {
    /// Returns whether the target has been deregistered and has finished draining at `view`'s time.
    #[must_use]
    pub fn is_expired(&self, view: &View<'_>) -> bool {
        (1..=view.now().0).contains(&self.drain_ends_at_ms)
    }
}

impl TargetGroup {
    /// Returns the name by which ECS services refer to this group.
    #[must_use]
    pub fn ecs_name(&self, view: &View<'_>) -> routing::TargetGroup {
        if self.is_classic() {
            routing::TargetGroup::Classic(self.classic_load_balancer.clone())
        } else {
            routing::TargetGroup::Arn(self.arn(view.scope()))
        }
    }

    /// Returns whether nodes send traffic to this group's targets in other zones.
    #[must_use]
    pub fn is_cross_zone(&self, load_balancer: &LoadBalancer) -> bool {
        self.attribute(attribute::CROSS_ZONE)
            .parse()
            .unwrap_or_else(|_| load_balancer.flag(attribute::CROSS_ZONE))
    }

    /// Returns the registered and the draining targets, sorted by key.
    ///
    /// # Errors
    ///
    /// Returns an error if a row cannot be decoded.
    pub fn members(&self, view: &View<'_>, state: &State) -> Result<Vec<Member>, StoreError> {
        let owner = if self.is_classic() {
            LoadBalancer::key(&self.classic_load_balancer)
        } else {
            Self::key(&self.id())
        };
        let mut members = Vec::new();
        for target in view.referrers::<Target>(&owner, None) {
            let target = target?;
            if !target.is_expired(view) {
                members.push(self.registered_member(state, &target));
            }
        }
        let name = self.ecs_name(view);
        for task in
            state.tasks_of_target_group(&name).filter(|task| task.is_registered() || task.drain.is_some())
        {
            let targets = task.targets().filter(|target| target.group == name);
            members.extend(targets.filter_map(|target| self.task_member(state, task, &target)));
        }
        members.sort_by(|a, b| a.key.cmp(&b.key));
        members.dedup_by(|a, b| a.key == b.key);
        Ok(members)
    }

    /// Returns the state of a member. `load_balancer` is the result of [`TargetGroup::load_balancer`].
    ///
    /// # Errors
    ///
    /// Returns an error if a row cannot be decoded.
    pub fn state_of(
        &self,
        view: &View<'_>,
        load_balancer: Option<&LoadBalancer>,
        member: &Member,
    ) -> Result<TargetState, StoreError> {
        let state = |state, reason, description| Ok(TargetState::new(state, reason, description));
        if member.is_draining {
            return state(
                "draining",
                "Target.DeregistrationInProgress",
                "Target deregistration is in progress",
            );
        }
        let Some(load_balancer) = load_balancer else {
            let description = "Target group is not configured to receive traffic from the load balancer";
            return state("unused", "Target.NotInUse", description);
        };
        let is_enabled = |name: &String| load_balancer.zones.iter().any(|zone| zone.name == *name);
        if !self.is_cross_zone(load_balancer) && !member.zone.as_ref().is_none_or(is_enabled) {
            let description = "Target is in an Availability Zone that is not enabled for the load balancer";
            return state("unused", "Target.NotInUse", description);
        }
        match view.get::<TargetHealth>(&format!("{}/{}", self.id(), member.key))? {
            Some(health) if health.is_healthy => state("healthy", "", ""),
            Some(health) => Ok(TargetState::new("unhealthy", &health.reason, &health.description)),
            None if member.address.is_none() && member.task.is_none() => {
                state("unused", "Target.InvalidState", "The instance is not registered or has no address")
            }
            None => state("initial", "Elb.InitialHealthChecking", "Initial health checks in progress"),
        }
    }

    fn registered_member(&self, state: &State, target: &Target) -> Member {
        let port = u16::try_from(if target.port == 0 { self.port } else { target.port }).unwrap_or_default();
        let is_ip = self.target_type() == TargetType::Ip;
        let instance = if is_ip { None } else { find_instance(state, &target.target) };
        let zone = Some(target.zone.clone()).filter(|zone| !zone.is_empty() && zone != "all");
        Member {
            key: format!("{}:{port}", target.target),
            id: target.target.clone(),
            port,
            declared_port: port,
            address: if is_ip {
                target.target.parse().ok()
            } else {
                instance.and_then(|it| host_address(it))
            },
            instance: instance.map(|instance| instance.id),
            zone: instance.and_then(|instance| zone_of(instance)).or(zone),
            task: None,
            is_draining: target.drain_ends_at_ms != 0,
        }
    }

    fn task_member(&self, state: &State, task: &Arc<Task>, target: &routing::Target) -> Option<Member> {
        let instance = state.instance_of(task)?;
        let published = task.reachable_port(&target.container_name, target.container_port);
        let container = state.task_definition(&task.definition)?.spec.container(&target.container_name);
        let mut mappings = container.into_iter().flat_map(|container| &container.port_mappings);
        let mapping = mappings.find(|it| it.container_port == target.container_port && it.host_port != 0);
        let host_port = mapping.filter(|_| task.interface.is_none()).map_or(published, |it| it.host_port);

        let declared_port = if self.is_classic() { u16::try_from(self.port).ok()? } else { host_port };
        let port = if declared_port == host_port { published } else { declared_port };
        let (id, address) = match &task.interface {
            Some(interface) => (interface.address.to_string(), Some(interface.address)),
            None if port == published => (instance.name.clone(), task_address(instance)),
            None => (instance.name.clone(), host_address(instance)),
        };
        Some(Member {
            key: format!("task/{}:{port}", task.id),
            id,
            port,
            declared_port,
            address,
            instance: Some(instance.id),
            zone: zone_of(instance),
            task: Some(task.clone()),
            is_draining: task.drain.is_some(),
        })
    }
}

/// Returns the address for a port that a user has chosen. It is a loopback address only if the operator has configured
/// one, because services that are bound to loopback must not become reachable from other hosts.
fn host_address(instance: &ContainerInstance) -> Option<Ipv4Addr> {
    let ingress = || instance.attribute(INGRESS_ADDRESS_ATTRIBUTE);
    let address: Ipv4Addr = instance.attribute(instance_attribute::ADDRESS).or_else(ingress)?.parse().ok()?;
    Some(if address.is_loopback() { Ipv4Addr::LOCALHOST } else { address })
}

/// Returns the address for a port that a task publishes. An instance reports no address if it reaches the masters
/// through loopback, as in an installation on one host.
fn task_address(instance: &ContainerInstance) -> Option<Ipv4Addr> {
    instance
        .attribute(instance_attribute::ADDRESS)
        .map_or(Some(Ipv4Addr::LOCALHOST), |address| address.parse().ok())
}

fn zone_of(instance: &ContainerInstance) -> Option<String> {
    instance.attribute(instance_attribute::AVAILABILITY_ZONE).map(str::to_owned)
}
