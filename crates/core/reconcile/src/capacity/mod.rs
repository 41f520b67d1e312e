//! Capacity: which provider a task goes to, what becomes of tasks that wait, and how large fleets should be.

mod provided;
mod scaling;
mod seat;
mod silent;
mod strategy;
mod waiting;

pub use provided::machine_to_come;
pub(crate) use provided::machines_to_come;
pub use scaling::size_for;
pub use seat::{Seat, Seating, Shares, seat};
pub use silent::silent_for_good;
pub use strategy::distribute;

use crate::plan::Plan;
use crate::view::Placer;
use barque_model::Timestamp;
use barque_state::{Event, State};

/// What is to be done about capacity: first tasks that wait find their places, and when none does, fleets get their sizes.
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

/// Whether capacity should be looked at after an event.
#[must_use]
pub const fn is_concerned(event: &Event) -> bool {
    matches!(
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
