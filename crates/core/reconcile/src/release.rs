//! Ends the drains that only wait for time to pass: those of tasks that clients find by a built-in DNS name,
//! and those that the proxies have failed to release within the longest deregistration delay.

use crate::plan::Plan;
use alloc::vec::Vec;
use barque_model::Timestamp;
use barque_state::command::ReleaseDrain;
use barque_state::{Command, Event, State};

/// Maximum number of tasks released per plan; the next plan continues.
const BATCH_MAX: usize = 1000;

/// Delay before the next plan after a release, in case the state's clock had not reached the deadline.
const RECHECK_INTERVAL_MS: u64 = 100;

/// Plans the release of the drains that have reached their deadline.
#[must_use]
pub fn plan_drains(state: &State, now: Timestamp) -> Plan {
    let mut plan = Plan::default();
    let mut tasks = Vec::new();
    for (id, drain) in state.draining_tasks().filter_map(|task| Some((task.id, task.drain?))) {
        if now < drain.deadline() {
            plan.wake_by(drain.deadline());
        } else if tasks.len() < BATCH_MAX {
            tasks.push(id);
        }
    }
    if !tasks.is_empty() {
        plan.commands.push(Command::ReleaseDrain(ReleaseDrain { tasks }));
        plan.wake_by(now.plus_ms(RECHECK_INTERVAL_MS));
    }
    plan
}

/// Returns whether [`plan_drains`] must run after an event. `state` is the state after the event.
#[must_use]
pub fn affects_drains(event: &Event, state: &State) -> bool {
    let (Event::TaskStopRequested(task) | Event::TaskUpdated(task)) = event else { return false };
    state.task(task.task).is_some_and(|task| task.drain.is_some())
}
