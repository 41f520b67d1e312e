//! Services whose deployments somebody else steers. Each task set is kept at its part of the count as if it were a service
//! of its own, under the same bounds.

use crate::census::Census;
use crate::deployment::apart::alone;
use crate::deployment::settle;
use crate::draw::Draw;
use crate::message;
use crate::plan::{Note, Plan};
use crate::service::keep;
use crate::stop;
use crate::view::Placer;
use alloc::vec::Vec;
use barque_model::{Deployment, DeploymentStatus, Service, StabilityStatus, Timestamp};
use barque_state::State;
use barque_state::command::DeploymentStep;

/// Plans for an ACTIVE service whose controller is EXTERNAL.
pub(crate) fn plan(placer: &dyn Placer, state: &State, service: &Service, now: Timestamp, seed: u64) -> Plan {
    let mut plan = Plan::default();
    let mut messages = Vec::new();
    let mut draw = Draw::new(seed, now, state.last_applied());
    let mut is_steady = !service.deployments.is_empty();
    for task_set in &service.deployments {
        let alone = alone(service, task_set);
        let census = Census::take_apart(state, &alone, now);
        let (mut part, said) = keep(placer, state, &alone, &census, (now, draw.number()));
        messages.extend(said);
        is_steady &= part.is_empty() && part.report.notes.is_empty();
        is_steady &= census.is_whole(alone.desired_count);
        if task_set.status == DeploymentStatus::Draining {
            // Nobody waits for them any more.
            stop::command(&mut part, &alone, &census.lost);
            let is_gone = census.members.is_empty() && census.going.is_empty();
            is_steady &= is_gone;
            if is_gone {
                part.commands.push(settle::advance_to(service, task_set, DeploymentStep::Retire, Vec::new()));
                part.note(Note::Retired);
            }
        }
        plan.append(part);
    }
    message::retain_news(service, &mut messages, now);
    let steady = message::steady(&service.key);
    if is_steady && !message::is_last(service, &steady) {
        messages.push(steady);
    }
    plan.record(&service.key, messages);
    plan
}

/// `stabilityStatus` of a task set.
#[must_use]
pub fn stability(state: &State, service: &Service, task_set: &Deployment, now: Timestamp) -> StabilityStatus {
    let alone = alone(service, task_set);
    let census = Census::take_apart(state, &alone, now);
    if census.is_whole(alone.desired_count) && census.lost.is_empty() {
        StabilityStatus::SteadyState
    } else {
        StabilityStatus::Stabilizing
    }
}
