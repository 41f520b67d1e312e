//! The logs of many tasks as they grow, and of those that a service starts meanwhile.

use super::{Log, Logs, Printer};
use crate::error::Error;
use barque_proto::agent::v1::LogLine;
use barque_proto::control::v1::tasks_client::TasksClient;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tonic::transport::Channel;

/// Lines that may wait to be printed.
const LINES_WAITING_MAX: usize = 256;
/// How often it is looked whether a service has further tasks.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Prints lines until the tasks end; those of a service until somebody ends it.
pub(super) async fn run(
    options: &Logs,
    client: TasksClient<Channel>,
    logs: Vec<Log>,
    mut printer: Printer,
) -> Result<(), Error> {
    let (sender, mut lines) = mpsc::channel(LINES_WAITING_MAX);
    let mut readers = JoinSet::new();
    let is_one = logs.len() == 1 && options.service.is_none();
    // Of a service, what has stopped before is not followed.
    let mut known: BTreeSet<String> =
        logs.iter().filter(|log| has_begun(log)).map(|log| log.request.task.clone()).collect();
    for log in logs.into_iter().filter(|log| options.service.is_none() || runs(log)) {
        readers.spawn(read(client.clone(), log, sender.clone()));
    }
    let mut looks = tokio::time::interval(LOOK_EVERY);
    loop {
        tokio::select! {
            // Lines first: a reader ends after its last one.
            biased;
            Some((task, line)) = lines.recv() => {
                if !printer.print(&task, &line)? {
                    return Ok(());
                }
            }
            Some(ended) = readers.join_next() => match ended {
                Ok((_, Err(error))) if is_one => return Err(error),
                Ok((task, Err(error))) => eprintln!("barque: {task}: {error}"),
                Ok((_, Ok(()))) => {}
                Err(error) => return Err(Error::NotReached(format!("a log is not read any more: {error}"))),
            },
            _ = looks.tick(), if options.service.is_some() => {
                let service = options.service.as_deref().unwrap_or_default();
                for mut log in options.of_service(&mut client.clone(), service).await? {
                    if has_begun(&log) && known.insert(log.request.task.clone()) {
                        printer.meet(&log);
                        // All of it is new.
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

/// Whether its agent knows the task by now.
fn has_begun(log: &Log) -> bool {
    !matches!(log.last_status.as_str(), "PROVISIONING" | "PENDING" | "ACTIVATING")
}

fn runs(log: &Log) -> bool {
    has_begun(log) && log.last_status != "STOPPED"
}

async fn read(
    mut client: TasksClient<Channel>,
    log: Log,
    sender: mpsc::Sender<(String, LogLine)>,
) -> (String, Result<(), Error>) {
    let lines = async {
        let mut lines = client.logs(log.request).await?.into_inner();
        while let Some(response) = lines.message().await? {
            // Nobody prints any more.
            if sender.send((log.task.clone(), response.line.unwrap_or_default())).await.is_err() {
                break;
            }
        }
        Ok(())
    };
    let ended = lines.await;
    (log.task, ended)
}
