//! Decides which parts of the model a change affects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use barque_model::{ContainerInstance, InstanceId, SecurityGroupId, Service, attribute, routing};
use barque_proxy_api::INGRESS_ADDRESS_ATTRIBUTE;
use barque_routing::cloud_map::Namespace;
use barque_routing::elb::{self, LoadBalancer, TargetGroup};
use barque_service_kit::{Key, Resource};
use barque_state::{Event, State};

use super::{has_routed_tasks, ingress};
use crate::challenges;
use crate::model::{Group, Model};

/// The prefixes of the resource kinds from which load balancers are compiled.
const SERVICES: [&str; 2] = ["elb:", "acm:"];

/// The instances as of the changes that have been examined.
pub(super) type Instances = BTreeMap<InstanceId, Arc<ContainerInstance>>;

/// The parts of the model that changes have invalidated.
#[derive(Debug, Default)]
pub(super) struct Invalidated {
    pub(super) is_everything: bool,
    pub(super) is_service_connect: bool,
    /// The target groups of changed tasks.
    task_groups: BTreeSet<routing::TargetGroup>,
    /// The IDs of changed target and health rows, which start with the ID of their group.
    rows: BTreeSet<String>,
    has_routed_tasks: bool,
    /// Changed instances and security groups, until [`Invalidated::narrow`] has decided whether they matter.
    instances: BTreeSet<InstanceId>,
    security_groups: BTreeSet<SecurityGroupId>,
    /// Whether an instance changed while anything in the model could refer to it.
    uses_instances: bool,
}

impl Invalidated {
    /// Records what an event may affect. It does not consult the model, which may be about to change.
    pub(super) fn record(&mut self, state: &State, event: &Event) {
        if let Event::TaskStarted(changed)
        | Event::TaskStopRequested(changed)
        | Event::TaskReachedRunning(changed)
        | Event::TaskUpdated(changed)
        | Event::TaskStopped(changed) = event
        {
            match state.task(changed.task) {
                Some(task) => {
                    self.has_routed_tasks |= task.routing.is_some();
                    self.is_service_connect |= task.service_connect().is_some();
                    self.task_groups.extend(task.targets().map(|target| target.group));

                    // The task takes the port of ACME's challenges, or releases it.
                    self.is_everything |= task.ports.contains(&challenges::PORT)
                        && state.store().count(elb::CertificateRequest::KIND) > 0;
                }
                None => self.is_everything = true,
            }
        } else if let Event::ServiceCreated(key) | Event::ServiceUpdated(key) | Event::ServiceDeleted(key) =
            event
        {
            // An update may have removed the configuration, so any that the service has had counts.
            let has_had = |service: &Arc<Service>| {
                let revisions = service.revisions.iter().map(|revision| &revision.routing);
                revisions.chain([&service.routing]).any(|routing| routing.service_connect.is_some())
            };
            self.is_service_connect |= state.service(key).is_none_or(has_had);
        } else if let Event::ResourceChanged(Key { kind, id }) = event {
            if [elb::Target::KIND, elb::TargetHealth::KIND].contains(&kind.as_str()) {
                self.rows.insert(id.clone());
            } else if kind == Namespace::KIND {
                self.is_service_connect |= state.routed_tasks().any(|task| task.service_connect().is_some());
            } else if kind != elb::Route::KIND {
                self.is_everything |= SERVICES.iter().any(|service| kind.starts_with(service));
            }
        } else if let Event::InstanceRegistered(id)
        | Event::InstanceUpdated(id)
        | Event::InstanceDeregistered(id) = event
        {
            // A compilation visits every service, so it is avoided while nothing in the model refers to instances.
            let kinds = [LoadBalancer::KIND, TargetGroup::KIND, elb::CertificateRequest::KIND];
            let has_rows = kinds.iter().any(|kind| state.store().count(kind) > 0);
            self.uses_instances |= has_rows || has_routed_tasks(state);

            // A compilation reads the live state, so it may have seen a version between two that are alike.
            let is_repeated = !self.instances.insert(*id);
            self.is_everything |= is_repeated && self.uses_instances;
        } else if let Event::SecurityGroupChanged(id) = event {
            self.security_groups.extend((state.store().count(LoadBalancer::KIND) > 0).then_some(*id));
        } else {
            self.is_everything |= matches!(event, Event::NetworkChanged);
        }
    }

    /// Discards the changes of instances and security groups on which `model` does not depend, and updates `known`.
    pub(super) fn narrow(&mut self, state: &State, model: &Model, known: &mut Instances) {
        let uses_instances = std::mem::take(&mut self.uses_instances);
        for id in std::mem::take(&mut self.instances) {
            let previous = known.remove(&id);
            let current = state.instance(id);
            known.extend(current.map(|instance| (id, Arc::clone(instance))));

            let is_same = previous.zip(current).is_some_and(|(old, new)| routes_alike(&old, new));
            self.is_everything |= uses_instances && !is_same;
        }

        let changed = std::mem::take(&mut self.security_groups);
        let is_changed = |id: &String| id.parse().is_ok_and(|id| changed.contains(&id));
        let mut used = model.balancers.values().flat_map(|balancer| &balancer.row.security_groups);
        self.is_everything |= !changed.is_empty() && used.any(is_changed);
    }

    pub(super) fn is_empty(&self) -> bool {
        let is_undecided = self.uses_instances || !self.security_groups.is_empty();
        let has_parts = self.has_routed_tasks || self.is_service_connect || !self.rows.is_empty();
        !self.is_everything && !has_parts && !is_undecided
    }

    pub(super) fn affects(&self, group: &Group) -> bool {
        // The name is a prefix of the group's ID, and also of the targets that a Classic load balancer's groups share.
        let prefix = format!("{}/", group.row.name);
        let first_row = self.rows.range(prefix.clone()..).next();
        self.task_groups.contains(&group.ecs_name) || first_row.is_some_and(|id| id.starts_with(&prefix))
    }
}

/// Returns whether two versions of an instance agree in everything that the model derives from an instance.
fn routes_alike(old: &ContainerInstance, new: &ContainerInstance) -> bool {
    let attributes = [attribute::ADDRESS, attribute::AVAILABILITY_ZONE, INGRESS_ADDRESS_ATTRIBUTE];

    (&old.name, old.connected, &old.runtime_version) == (&new.name, new.connected, &new.runtime_version)
        && attributes.iter().all(|name| old.attribute(name) == new.attribute(name))
        && ingress(old) == ingress(new)
}

#[cfg(test)]
mod tests {
    use barque_model::InstanceStatus;
    use barque_state::builder::Builder;

    use super::*;

    #[test]
    fn registration_causes_no_compilation_while_nothing_is_routed() {
        let mut world = Builder::new("default");
        let mut invalidated = Invalidated::default();
        let event = Event::InstanceRegistered(world.instance(1, "a", 1024, 1024));
        invalidated.record(world.state(), &event);
        assert!(invalidated.is_empty());
    }

    #[test]
    fn instance_invalidates_the_model_only_if_its_routing_changes() {
        let mut world = Builder::new("default");
        let id = world.instance(1, "a", 1024, 1024);
        let mut known = Instances::new();
        let mut invalidates = |world: &Builder| {
            let mut invalidated = Invalidated { uses_instances: true, ..Invalidated::default() };
            invalidated.record(world.state(), &Event::InstanceUpdated(id));
            invalidated.narrow(world.state(), &Model::default(), &mut known);
            !invalidated.is_empty()
        };

        assert!(invalidates(&world), "the instance is new");
        assert!(!invalidates(world.set_instance_status(id, InstanceStatus::Draining)), "it hosts no node");
        assert!(invalidates(world.set_connected(id, false)));
    }

    #[test]
    fn instance_that_has_changed_back_invalidates_the_model() {
        let mut world = Builder::new("default");
        let id = world.instance(1, "a", 1024, 1024);
        let mut known = world.state().instances().map(|it| (it.id, Arc::clone(it))).collect();

        let mut invalidated = Invalidated { uses_instances: true, ..Invalidated::default() };
        for is_connected in [false, true] {
            invalidated.record(world.set_connected(id, is_connected).state(), &Event::InstanceUpdated(id));
        }

        invalidated.narrow(world.state(), &Model::default(), &mut known);
        assert!(invalidated.is_everything);
    }
}
