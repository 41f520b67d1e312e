//! Capacity planning: distributes tasks over providers, places waiting tasks and sizes fleets.

mod assignment;
mod disconnected;
mod fargate;
mod launchable;
mod scaling;
mod strategy;
mod waiting;

pub use assignment::{BatchAssignment, ProviderShares, TaskAssignment, assign};
pub use disconnected::instances_to_deregister;
pub use fargate::prospective_instance;
pub(crate) use fargate::prospective_instances;
pub use launchable::new_machine_failure;
pub use scaling::{FleetSize, SCALING_GROUP_KIND, fleet_size, has_scaling_group, size_for};
pub use strategy::distribute;

use crate::plan::Plan;
use crate::view::Placer;
use barque_model::Timestamp;
use barque_state::{Event, State};

/// Plans capacity: places waiting tasks or, if there is nothing to place, resizes the fleets.
#[must_use]
pub fn plan_capacity(placer: &dyn Placer, state: &State, now: Timestamp, seed: u64) -> Plan {
    let mut plan = waiting::plan(placer, state, now, seed);
    if plan.is_empty() {
        let fleets = scaling::plan(state, now);
        plan.commands = fleets.commands;
        if let Some(at) = fleets.wake_at {
            plan.wake_by(at);
        }
    }
    plan
}

/// Returns whether capacity must be replanned after `event`.
#[must_use]
pub fn is_affected_by(event: &Event) -> bool {
    event.is_fargate_pool_change()
        || matches!(
            event,
            Event::TaskQueued(_)
                | Event::TaskStarted(_)
                | Event::TaskStopped(_)
                | Event::InstanceRegistered(_)
                | Event::InstanceUpdated(_)
                | Event::InstanceDeregistered(_)
                | Event::ClusterUpdated(_)
                | Event::CapacityProviderUpdated(_)
        )
}
