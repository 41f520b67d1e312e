//! Explains why tasks fail or are not placed.

use crate::error::Error;
use crate::output::short;
use barque_client::{Channel, DeploymentFailures, TaskFailure};
use barque_model::capability;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{LogsRequest, TaskView};
use barque_proto::types::v1::Task;
use std::time::Duration;

/// Number of lines that are shown of each container.
const LOG_LINES: u32 = 10;
/// Timeout for reading the tasks, and for reading a log, whose agent may be unreachable.
const TIMEOUT: Duration = Duration::from_secs(5);

/// If `outcome` is [`Error::NotReached`], describes the one of the `tasks` that best shows why.
pub(crate) async fn explain<T>(
    mut outcome: Result<T, Error>,
    channel: &Channel,
    tasks: impl Future<Output = Result<Vec<TaskView>, Error>>,
) -> Result<T, Error> {
    // The reason stands on its own if the caller may not read the tasks.
    if let Err(Error::NotReached(reason)) = &mut outcome
        && let Ok(Ok(views)) = tokio::time::timeout(TIMEOUT, tasks).await
    {
        let tasks = views.iter().filter_map(|view| view.task.as_ref());
        let count = tasks.clone().filter_map(TaskFailure::of).count();
        let rank = |task: &&Task| {
            (TaskFailure::of(task).is_some(), health_problem(task).is_some(), task.created_at_ms)
        };

        if let Some(task) = tasks.max_by_key(rank) {
            let summary = match TaskFailure::of(task) {
                Some(failure) => summarize(&DeploymentFailures { count, task, failure, is_primary: true }),
                None => {
                    let problem = health_problem(task).unwrap_or_default();
                    format!("Task {} is {}. {problem}", short(&task.id), task.last_status)
                }
            };
            *reason += &format!("\n{}{}", summary.trim_end(), last_lines(channel, task).await);
        }
    }
    outcome
}

/// Returns one line with the number of failures and the cause of the last one.
pub(crate) fn summarize(
    DeploymentFailures { count, task, failure, is_primary }: &DeploymentFailures<'_>,
) -> String {
    let noun = if *count == 1 { "task" } else { "tasks" };
    let rollback = if *is_primary { "" } else { ", and the deployment was rolled back" };

    let Task { id, family, revision, .. } = task;
    format!("{count} {noun} of {family}:{revision} failed{rollback}. Task {}: {failure}", short(id))
}

/// Returns the end of a task's log, with a line break before each line. It is empty if the log cannot be read.
pub(crate) async fn last_lines(channel: &Channel, task: &Task) -> String {
    let mut text = String::new();
    let request = LogsRequest {
        cluster: task.cluster.clone(),
        task: task.id.clone(),
        tail: LOG_LINES,
        ..LogsRequest::default()
    };

    let read = async {
        let mut lines = TaskServiceClient::new(channel.clone()).logs(request).await?.into_inner();
        while let Some(response) = lines.message().await? {
            let line = response.line.unwrap_or_default();
            text += &format!("\n  {} | {}", line.container, String::from_utf8_lossy(&line.line));
        }
        Ok::<_, Error>(())
    };
    let _ = tokio::time::timeout(TIMEOUT, read).await;
    text
}

/// Describes the failing health check of a task that has not been stopped for it.
fn health_problem(task: &Task) -> Option<String> {
    match task.target_health.as_ref().and_then(|health| health.failure.as_ref()) {
        Some(check) => Some(format!("The health check of port {} fails: {}", check.port, check.reason)),
        None => (task.health == "UNHEALTHY").then(|| "A container's health check fails.".to_owned()),
    }
}

/// Appends to the reason for a failed placement how an instance gets the capability that it names.
pub(crate) fn with_remedy(reason: &str) -> String {
    let remedy =
        reason.split([' ', ',']).find_map(capability::remedy).filter(|remedy| !reason.contains(remedy));
    remedy.map_or_else(|| reason.to_owned(), |remedy| format!("{reason}. To run the task, {remedy}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_task_interface_needs_root() {
        let explained =
            with_remedy("attribute ecs.capability.task-eni is missing: the task definition requires it");
        assert!(explained.contains("run an agent as root"), "{explained}");
        assert_eq!(with_remedy(&explained), explained);
        assert_eq!(with_remedy("3 instances: 3 memory"), "3 instances: 3 memory");
    }
}
