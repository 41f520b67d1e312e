//! Stopping tasks of a service.

use crate::census::{count, deployment_of};
use crate::message;
use crate::plan::{Note, Plan};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::task::FAILED_HEALTH_CHECKS_REASON;
use barque_model::{HealthStatus, Service, StopCode, Task, TaskId};
use barque_state::Command;
use barque_state::command::StopTasks;

/// Most tasks in one command, as for starting.
const BATCH_MAX: usize = 100;

/// Stops tasks, one command per reason.
pub(crate) fn command(plan: &mut Plan, service: &Service, tasks: &[&Task]) {
    command_saying(plan, service, tasks, |ids| message::stopped(&service.key, ids));
}

/// The same with this message about each batch.
pub(crate) fn command_saying(
    plan: &mut Plan,
    service: &Service,
    tasks: &[&Task],
    say: impl Fn(&[TaskId]) -> String,
) {
    let mut by_reason: BTreeMap<String, Vec<TaskId>> = BTreeMap::new();
    for task in tasks {
        by_reason.entry(reason(task)).or_default().push(task.id);
    }
    for (reason, ids) in by_reason {
        for batch in ids.chunks(BATCH_MAX) {
            plan.commands.push(Command::StopTasks(StopTasks {
                cluster: service.key.cluster.clone(),
                tasks: batch.to_vec(),
                stop_code: StopCode::ServiceSchedulerInitiated,
                reason: reason.clone(),
            }));
            plan.record(&service.key, Vec::from([say(batch)]));
        }
    }
    if !tasks.is_empty() {
        plan.note(Note::Stopping(count(tasks.iter())));
    }
}

/// In ECS's words.
fn reason(task: &Task) -> String {
    match deployment_of(task) {
        _ if task.health == HealthStatus::Unhealthy => FAILED_HEALTH_CHECKS_REASON.into(),
        Some(deployment) => format!("Scaling activity initiated by (deployment {deployment})"),
        None => "Scaling activity initiated by the service scheduler".into(),
    }
}
