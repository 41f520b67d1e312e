//! Plans services with an external deployment controller. Each task set is maintained at its share of the
//! desired count as if it were a separate service, under the same bounds.

use crate::deployment::settle;
use crate::deployment::side_by_side::isolated;
use crate::message;
use crate::plan::{Note, Plan};
use crate::rng::Rng;
use crate::service::maintain_count;
use crate::service_tasks::ServiceTasks;
use crate::stop;
use crate::view::Placer;
use alloc::vec::Vec;
use barque_model::{Deployment, DeploymentStatus, Service, StabilityStatus, Timestamp};
use barque_state::State;
use barque_state::command::DeploymentStep;

/// Plans an ACTIVE service whose controller is EXTERNAL.
pub(crate) fn plan(placer: &dyn Placer, state: &State, service: &Service, now: Timestamp, seed: u64) -> Plan {
    let mut plan = Plan::default();
    let mut messages = Vec::new();
    let mut rng = Rng::new(seed, now, state.last_applied());
    let mut is_steady = !service.deployments.is_empty();
    for task_set in &service.deployments {
        let isolated = isolated(service, task_set);
        let service_tasks = ServiceTasks::for_primary(state, &isolated, now);
        let (mut part, part_messages) =
            maintain_count(placer, state, &isolated, &service_tasks, (now, rng.next_u64()));
        messages.extend(part_messages);
        is_steady &= part.is_empty() && part.report.notes.is_empty();
        is_steady &= service_tasks.is_converged(isolated.desired_count);
        if task_set.status == DeploymentStatus::Draining {
            // A draining task set does not wait for its lost tasks.
            stop::emit(&mut part, &isolated, &service_tasks.lost);
            let is_gone = service_tasks.members.is_empty() && service_tasks.stopping.is_empty();
            is_steady &= is_gone;
            if is_gone {
                part.commands.push(settle::advance_to(service, task_set, DeploymentStep::Retire, Vec::new()));
                part.note(Note::Retired);
            }
        }
        plan.append(part);
    }
    message::retain_new(service, &mut messages, now);
    let steady = message::steady(&service.key);
    if is_steady && !message::is_latest(service, &steady) {
        messages.push(steady);
    }
    plan.record(&service.key, messages);
    plan
}

/// Returns the `stabilityStatus` of a task set.
#[must_use]
pub fn stability(state: &State, service: &Service, task_set: &Deployment, now: Timestamp) -> StabilityStatus {
    let isolated = isolated(service, task_set);
    let service_tasks = ServiceTasks::for_primary(state, &isolated, now);
    if service_tasks.is_converged(isolated.desired_count) && service_tasks.lost.is_empty() {
        StabilityStatus::SteadyState
    } else {
        StabilityStatus::Stabilizing
    }
}
