//! Whom an event concerns.

use crate::drain::should_leave;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{InstanceId, ServiceKey};
use barque_model::security_group::groups_of;
use barque_model::{SecurityGroupId, Service, ServiceStatus, Tagged, Task};
use barque_state::{Event, State};

/// The services that should be planned again after an event, each once. `state` is the state after it.
///
/// Capacity that other services' or standalone tasks set free is not announced here: a service that waits for room
/// looks again by itself ([`Plan::wake_at`](crate::Plan::wake_at)).
#[must_use]
pub fn affected(event: &Event, state: &State) -> Vec<ServiceKey> {
    match event {
        Event::InstanceRegistered(id) | Event::InstanceUpdated(id) | Event::InstanceDeregistered(id) => {
            of_instance(*id, state)
        }
        Event::TaskQueued(task)
        | Event::TaskStarted(task)
        | Event::TaskStopRequested(task)
        | Event::TaskCameToRun(task)
        | Event::TaskUpdated(task) => task.service.iter().cloned().collect(),
        Event::TaskStopped(task) => {
            let mut services: BTreeSet<ServiceKey> = task.service.iter().cloned().collect();
            // The daemons of a DRAINING instance wait for the others there to leave.
            if let Some(instance) =
                task.instance.and_then(|id| state.instance(id)).filter(|it| should_leave(it))
            {
                let staying = state.tasks_on(instance.id).filter(|task| !task.is_stopped());
                services.extend(staying.filter_map(|task| service_of(task)));
            }
            services.into_iter().collect()
        }
        // A tag says what becomes of tasks whose agents are silent.
        Event::ServiceCreated(key)
        | Event::ServiceUpdated(key)
        | Event::TagsChanged(Tagged::Service(key)) => Vec::from([key.clone()]),
        Event::AlarmChanged(name) => guarded_by(name, state),
        Event::SecurityGroupChanged(id) => in_group(*id, state),
        Event::ServiceDeleted(_)
        | Event::TagsChanged(_)
        | Event::TaskForgotten(_)
        | Event::ClusterCreated(_)
        | Event::ClusterUpdated(_)
        | Event::CapacityProviderUpdated(_)
        | Event::ClusterDeleted(_)
        | Event::TaskDefinitionRegistered(_)
        | Event::TaskDefinitionDeregistered(_)
        | Event::TaskDefinitionDeleted(_)
        | Event::AccountSettingChanged(_)
        | Event::NetworkChanged
        | Event::AccessChanged(_)
        | Event::MasterChanged(_)
        | Event::FeatureLevelRaised(_) => Vec::new(),
    }
}

/// Services with tasks on the instance, and if it takes tasks, all of its cluster: any of them may wait for room.
fn of_instance(id: InstanceId, state: &State) -> Vec<ServiceKey> {
    if let Some(instance) = state.instance(id).filter(|instance| instance.takes_tasks()) {
        let services = state.services_of(&instance.cluster);
        return services
            .filter(|service| service.status != ServiceStatus::Inactive)
            .map(|service| service.key.clone())
            .collect();
    }
    let services = state.tasks_on(id).filter_map(|task| service_of(task));
    services.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Services with a deployment under way that this alarm guards.
fn guarded_by(alarm: &String, state: &State) -> Vec<ServiceKey> {
    let is_guarded = |service: &&Arc<Service>| {
        let guard = &service.deployment_configuration.rollout.alarms;
        guard.enable && guard.names.contains(alarm) && service.under_way().is_some()
    };
    state.services().filter(is_guarded).map(|service| service.key.clone()).collect()
}

/// Services whose tasks are in a security group: other instances may do for them now.
fn in_group(group: SecurityGroupId, state: &State) -> Vec<ServiceKey> {
    let is_in = |service: &&Arc<Service>| {
        service.status == ServiceStatus::Active && groups_of(service.network.as_ref()).contains(&group)
    };
    state.services().filter(is_in).map(|service| service.key.clone()).collect()
}

fn service_of(task: &Task) -> Option<ServiceKey> {
    let (name, _) = task.service.as_ref()?;
    Some(ServiceKey { cluster: task.cluster.clone(), name: name.clone() })
}
