//! Maps state events to the services that need replanning.

use crate::drain::is_being_drained;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{InstanceId, ServiceKey};
use barque_model::security_group::groups_of;
use barque_model::{LaunchType, SecurityGroupId, Service, ServiceStatus, TaggedResource, Task};
use barque_state::{Event, State};

/// Returns the services that an event affects directly, without duplicates. `state` is the state after the event.
pub(crate) fn affected(event: &Event, state: &State) -> Vec<ServiceKey> {
    match event {
        Event::InstanceRegistered(id) | Event::InstanceUpdated(id) | Event::InstanceDeregistered(id) => {
            affected_by_instance(*id, state)
        }
        Event::TaskQueued(task)
        | Event::TaskStarted(task)
        | Event::TaskStopRequested(task)
        | Event::TaskReachedRunning(task)
        | Event::TaskUpdated(task) => task.service.iter().cloned().collect(),
        Event::TaskStopped(task) => {
            let mut services: BTreeSet<ServiceKey> = task.service.iter().cloned().collect();
            // Daemons on a DRAINING instance wait for its other tasks to stop.
            if let Some(instance) =
                task.instance.and_then(|id| state.instance(id)).filter(|instance| is_being_drained(instance))
            {
                let staying = state.tasks_on(instance.id).filter(|task| !task.is_stopped());
                services.extend(staying.filter_map(|task| service_of(task)));
            }
            services.into_iter().collect()
        }
        // A tag sets the policy for tasks on disconnected instances.
        Event::ServiceCreated(key)
        | Event::ServiceUpdated(key)
        | Event::TagsChanged(TaggedResource::Service(key)) => Vec::from([key.clone()]),
        Event::AlarmChanged(name) => affected_by_alarm(name, state),
        Event::SecurityGroupChanged(id) => affected_by_security_group(*id, state),
        Event::NetworkChanged => affected_by_network(state),
        Event::ResourceChanged(_) if event.is_fargate_pool_change() => affected_by_network(state),
        Event::ServiceDeleted(_)
        | Event::TagsChanged(_)
        | Event::TaskPurged(_)
        | Event::ClusterCreated(_)
        | Event::ClusterUpdated(_)
        | Event::CapacityProviderUpdated(_)
        | Event::ClusterDeleted(_)
        | Event::TaskDefinitionRegistered(_)
        | Event::TaskDefinitionDeregistered(_)
        | Event::TaskDefinitionDeleted(_)
        | Event::AccountSettingChanged(_)
        | Event::AccessChanged(_)
        | Event::ResourceChanged(_)
        | Event::MasterChanged(_)
        | Event::FeatureLevelRaised(_) => Vec::new(),
    }
}

/// Returns the services with tasks on the instance.
fn affected_by_instance(id: InstanceId, state: &State) -> Vec<ServiceKey> {
    let services = state.tasks_on(id).filter_map(|task| service_of(task));
    services.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Returns the services that have a deployment in progress and monitor this alarm.
fn affected_by_alarm(alarm: &String, state: &State) -> Vec<ServiceKey> {
    let is_guarded = |service: &&Arc<Service>| {
        let alarms = &service.deployment_configuration.rollout.alarms;
        alarms.enable && alarms.names.contains(alarm) && service.active_deployment().is_some()
    };
    state.services().filter(is_guarded).map(|service| service.key.clone()).collect()
}

/// Returns the services that use a security group, because their eligible instances may have changed.
fn affected_by_security_group(group: SecurityGroupId, state: &State) -> Vec<ServiceKey> {
    let uses_group = |service: &&Arc<Service>| {
        let network = service.network.as_ref();
        service.status == ServiceStatus::Active
            && groups_of(state.network().vpc_of(network), network).contains(&group)
    };
    state.services().filter(uses_group).map(|service| service.key.clone()).collect()
}

/// Returns the services whose zones depend on the subnets ([`State::available_zones_of`]). All clusters share the
/// subnets, so an instance of one cluster can open a zone for the `FARGATE` services of another.
fn affected_by_network(state: &State) -> Vec<ServiceKey> {
    let uses_subnets = |service: &&Arc<Service>| {
        service.status == ServiceStatus::Active
            && (service.launch_type == LaunchType::Fargate || service.network.is_some())
    };
    state.services().filter(uses_subnets).map(|service| service.key.clone()).collect()
}

fn service_of(task: &Task) -> Option<ServiceKey> {
    let (name, _) = task.service.as_ref()?;
    Some(ServiceKey { cluster: task.cluster.clone(), name: name.clone() })
}
