//! Follows the logs of several tasks, including tasks that a service starts later.

use super::join::WholeLines;
use super::{Log, Logs, Printer};
use crate::error::Error;
use barque_client::Channel;
use barque_proto::agent::v1::LogLine;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// Maximum number of lines queued for printing.
const QUEUED_LINES_MAX: usize = 256;
/// Interval at which a service is polled for new tasks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Prints lines until the tasks exit or, for a service, until interrupted.
pub(super) async fn run(
    options: &Logs,
    channel: &Channel,
    logs: Vec<Log>,
    mut printer: Printer,
) -> Result<(), Error> {
    let client = TaskServiceClient::new(channel.clone());
    let (sender, mut lines) = mpsc::channel(QUEUED_LINES_MAX);
    let mut readers = JoinSet::new();
    let is_single_task = logs.len() == 1 && options.service.is_none();
    // A service's tasks that have already stopped are not followed.
    let mut seen: BTreeSet<String> =
        logs.iter().filter(|log| has_started(log)).map(|log| log.request.task.clone()).collect();
    for log in logs.into_iter().filter(|log| options.service.is_none() || is_running(log)) {
        readers.spawn(read(client.clone(), log, sender.clone()));
    }
    let mut poll = tokio::time::interval(POLL_INTERVAL);
    loop {
        tokio::select! {
            // Drain the lines first, because a reader finishes right after queueing its last line.
            biased;
            Some((task, line)) = lines.recv() => {
                if !printer.print(&task, &line)? {
                    return Ok(());
                }
            }
            Some(result) = readers.join_next() => match result {
                Ok((_, Err(error))) if is_single_task => return Err(error),
                Ok((task, Err(error))) => eprintln!("barque: {task}: {error}"),
                Ok((_, Ok(()))) => {}
                Err(error) => return Err(Error::NotReached(format!("a log reader failed: {error}"))),
            },
            _ = poll.tick(), if options.service.is_some() => {
                let service = options.service.as_deref().unwrap_or_default();
                for mut log in options.service_logs(channel, service).await? {
                    if has_started(&log) && seen.insert(log.request.task.clone()) {
                        printer.register(&log);
                        // The task is new, so print its whole log.
                        log.request.tail = 0;
                        readers.spawn(read(client.clone(), log, sender.clone()));
                    }
                }
            }
            else => return Ok(()),
        }
        if readers.is_empty() && lines.is_empty() && options.service.is_none() {
            return Ok(());
        }
    }
}

/// Returns whether the task has started, so that its agent can serve its log.
fn has_started(log: &Log) -> bool {
    !matches!(log.state.last_status.as_str(), "PROVISIONING" | "PENDING" | "ACTIVATING")
}

fn is_running(log: &Log) -> bool {
    has_started(log) && log.state.last_status != "STOPPED"
}

async fn read(
    mut client: TaskServiceClient<Channel>,
    log: Log,
    sender: mpsc::Sender<(String, LogLine)>,
) -> (String, Result<(), Error>) {
    let lines = async {
        let mut lines = WholeLines::new(client.logs(log.request).await?.into_inner());
        while let Some(line) = lines.next().await? {
            // The printer has stopped.
            if sender.send((log.task.clone(), line)).await.is_err() {
                break;
            }
        }
        Ok(())
    };
    let result = lines.await;
    (log.task, result)
}
