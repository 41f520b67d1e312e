//! Explains a wait that has failed with the state and the last log lines of a task.

use crate::error::Error;
use crate::output::short;
use barque_client::Channel;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{LogsRequest, TaskView};
use barque_proto::types::v1::Task;
use std::time::Duration;

/// Number of lines that are shown of each container.
const LOG_LINES: u32 = 10;
/// Timeout for reading the tasks and a log, whose agent may be unreachable.
const TIMEOUT: Duration = Duration::from_secs(10);

/// If `outcome` is [`Error::NotReached`], describes the one of the `tasks` that best shows why.
pub(crate) async fn explain<T>(
    mut outcome: Result<T, Error>,
    channel: &Channel,
    tasks: impl Future<Output = Result<Vec<TaskView>, Error>>,
) -> Result<T, Error> {
    if let Err(Error::NotReached(reason)) = &mut outcome {
        // The reason stands on its own if the caller may not read tasks or logs.
        let _ = tokio::time::timeout(TIMEOUT, async { append(reason, channel, tasks.await?).await }).await;
    }
    outcome
}

async fn append(text: &mut String, channel: &Channel, tasks: Vec<TaskView>) -> Result<(), Error> {
    let tasks = tasks.into_iter().filter_map(|view| view.task);
    let Some(task) = tasks.max_by_key(|task| (failure(task).is_some(), task.created_at_ms)) else {
        return Ok(());
    };
    *text +=
        format!("\nTask {} is {}. {}", short(&task.id), task.last_status, failure(&task).unwrap_or_default())
            .trim_end();

    let request =
        LogsRequest { cluster: task.cluster, task: task.id, tail: LOG_LINES, ..LogsRequest::default() };
    let mut lines = TaskServiceClient::new(channel.clone()).logs(request).await?.into_inner();
    while let Some(response) = lines.message().await? {
        let line = response.line.unwrap_or_default();
        *text += &format!("\n  {} | {}", line.container, String::from_utf8_lossy(&line.line));
    }
    Ok(())
}

/// Describes what is wrong with a task. A stop by the scheduler is not a failure.
fn failure(task: &Task) -> Option<String> {
    if matches!(task.stop_code.as_str(), "EssentialContainerExited" | "TaskFailedToStart") {
        return Some(task.stopped_reason.clone());
    }

    match task.target_health.as_ref().and_then(|health| health.failure.as_ref()) {
        Some(check) => Some(format!("The health check of port {} fails: {}", check.port, check.reason)),
        None => (task.health == "UNHEALTHY").then(|| "A container's health check fails.".to_owned()),
    }
}
