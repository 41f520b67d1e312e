//! Builds the commands that stop the tasks of a service.

use crate::message;
use crate::plan::{Note, Plan};
use crate::service_tasks::{count, deployment_of};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::task::{FAILED_ELB_HEALTH_CHECKS_REASON, FAILED_HEALTH_CHECKS_REASON};
use barque_model::{HealthStatus, Service, StopCode, TargetHealth, Task, TaskId};
use barque_state::Command;
use barque_state::command::StopTasks;

/// Maximum number of tasks in one command, as for starting tasks.
const BATCH_MAX: usize = 100;

/// Adds the commands that stop the tasks, grouped by stop reason.
pub(crate) fn emit(plan: &mut Plan, service: &Service, tasks: &[&Task]) {
    emit_with_message(plan, service, tasks, |ids| message::stopped(&service.key, ids));
}

/// Adds the commands that stop the tasks, with a custom event message for each batch.
pub(crate) fn emit_with_message(
    plan: &mut Plan,
    service: &Service,
    tasks: &[&Task],
    format_message: impl Fn(&[TaskId]) -> String,
) {
    let unhealthy = tasks.iter().filter_map(|task| message::unhealthy_target(&service.key, task));
    plan.record(&service.key, unhealthy.collect());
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
            plan.record(&service.key, Vec::from([format_message(batch)]));
        }
    }
    if !tasks.is_empty() {
        plan.note(Note::Stopping(count(tasks.iter())));
    }
}

/// Returns the stop reason in ECS's wording.
fn reason(task: &Task) -> String {
    match (&task.target_health, deployment_of(task)) {
        _ if task.health == HealthStatus::Unhealthy => FAILED_HEALTH_CHECKS_REASON.into(),
        (TargetHealth::Unhealthy(failure), _) => {
            format!("{FAILED_ELB_HEALTH_CHECKS_REASON} {}", failure.group)
        }
        (_, Some(deployment)) => format!("Scaling activity initiated by (deployment {deployment})"),
        (_, None) => "Scaling activity initiated by the service scheduler".into(),
    }
}
