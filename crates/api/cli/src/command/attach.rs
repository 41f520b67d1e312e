//! Connects this process to a task that it has started, for `barque run` and `barque compose run`.

use super::exec::{Exec, exit_code};
use super::logs::Logs;
use super::task;
use crate::connection::Target;
use crate::error::Error;
use crate::wait::{self, Progress};
use barque_client::Channel;
use barque_proto::control::v1::StopTaskRequest;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::types::v1::Task;
use std::process::ExitCode;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// The time to wait for a task: a year.
const TASK_TIMEOUT_S: u64 = 365 * 86_400;
/// The time to wait for an agent to report why a container did not start.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// A task that ends with this process.
pub(super) struct Attached {
    pub(super) channel: Channel,
    pub(super) target: Target,
    pub(super) cluster: String,
    pub(super) task: String,
}

impl Attached {
    /// Prints the task's output until it stops, and returns the exit code of the container at `index`.
    pub(super) async fn follow(&self, index: usize) -> Result<ExitCode, Error> {
        let finished = async {
            let started = self.until(&["RUNNING", "STOPPED"]).await?;
            if started.stop_code != "TaskFailedToStart"
                && let Err(error) = Logs::of_task(self.task.clone(), self.place()).run().await
            {
                eprintln!("barque: failed to read the output of the task {}: {error}", self.task);
            }
            self.until(&["STOPPED"]).await
        };

        let task = tokio::select! {
            task = finished => task?,
            Ok(code) = interruption() => return self.stop("The command was interrupted").await.map(|()| code),
        };

        let container = task.containers.get(index).cloned().unwrap_or_default();
        let code = container.exit_code.ok_or_else(|| self.stopped(&task))?;
        if !container.reason.is_empty() {
            eprintln!("barque: {}", container.reason);
        }
        Ok(exit_code(code))
    }

    /// Connects this process's streams to a container that waits for its client, and returns its exit code.
    pub(super) async fn interact(&self, has_tty: bool) -> Result<ExitCode, Error> {
        let task = tokio::select! {
            task = self.until(&["PENDING", "RUNNING", "STOPPED"]) => task?,
            Ok(code) = interruption() => return self.stop("The command was interrupted").await.map(|()| code),
        };
        if task.last_status == "STOPPED" {
            return Err(self.stopped(&task));
        }

        let outcome = Exec::in_task(self.task.clone(), self.place(), (true, has_tty), Vec::new()).run().await;

        // Only an error from the agent can mean that the container did not start.
        if matches!(outcome, Err(Error::NotReached(_)))
            && let Ok(Ok(task)) =
                tokio::time::timeout(REPORT_TIMEOUT, self.until(&["RUNNING", "STOPPED"])).await
            && task.stop_code == "TaskFailedToStart"
        {
            return Err(self.stopped(&task));
        }

        self.stop("The interactive command has ended").await?;
        outcome
    }

    fn place(&self) -> (String, Target) {
        (self.cluster.clone(), self.target.clone())
    }

    fn stopped(&self, task: &Task) -> Error {
        let failure = barque_client::TaskFailure::of(task);
        let reason = failure.map_or_else(|| task.stopped_reason.clone(), |failure| failure.to_string());
        Error::NotReached(format!("the task {} stopped: {reason}", self.task))
    }

    async fn until(&self, statuses: &[&str]) -> Result<Task, Error> {
        let mut client = TaskServiceClient::new(self.channel.clone());

        let reached = wait::until(TASK_TIMEOUT_S, true, async || {
            let view = task::get(&mut client, &self.cluster, &self.task).await?.task;
            let task = view.and_then(|view| view.task).unwrap_or_default();
            let is_reached = statuses.contains(&task.last_status.as_str());
            Ok(if is_reached { Progress::Reached(task) } else { Progress::NotYet(task.last_status) })
        });
        reached.await
    }

    async fn stop(&self, reason: &str) -> Result<(), Error> {
        let request = StopTaskRequest {
            cluster: self.cluster.clone(),
            task: self.task.clone(),
            reason: reason.into(),
            ..StopTaskRequest::default()
        };
        TaskServiceClient::new(self.channel.clone()).stop_task(request).await?;
        Ok(())
    }
}

/// Waits for `SIGINT` or `SIGTERM`, and returns the exit code of a process that the signal has ended.
async fn interruption() -> std::io::Result<ExitCode> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;

    let kind = tokio::select! {
        _ = interrupt.recv() => SignalKind::interrupt(),
        _ = terminate.recv() => SignalKind::terminate(),
    };
    Ok(exit_code(128 + kind.as_raw_value()))
}
