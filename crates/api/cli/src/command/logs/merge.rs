//! Merges the current logs of several tasks by timestamp.

use super::join::WholeLines;
use super::{Log, Printer};
use crate::error::Error;
use barque_proto::agent::v1::LogLine;
use barque_proto::control::v1::tasks_client::TasksClient;
use tonic::transport::Channel;

/// A log that is being read, with its next line.
struct Head {
    task: String,
    lines: WholeLines,
    next: Option<LogLine>,
}

impl Head {
    async fn advance(&mut self) -> Result<(), Error> {
        self.next = self.lines.next().await?;
        Ok(())
    }
}

/// Prints all lines. With `ignore_missing`, used for services, a task without a log produces a warning
/// instead of an error.
pub(super) async fn run(
    mut client: TasksClient<Channel>,
    logs: Vec<Log>,
    mut printer: Printer,
    ignore_missing: bool,
) -> Result<(), Error> {
    let mut heads = Vec::new();
    for log in logs {
        let opened = async {
            let lines = WholeLines::new(client.logs(log.request).await?.into_inner());
            let mut head = Head { task: log.task.clone(), lines, next: None };
            head.advance().await.map(|()| head)
        };
        match opened.await {
            Ok(head) => heads.push(head),
            Err(error) if ignore_missing => eprintln!("barque: {}: {error}", log.task),
            Err(error) => return Err(error),
        }
    }
    // Print the earliest pending line first.
    while let Some(head) = heads
        .iter_mut()
        .filter(|head| head.next.is_some())
        .min_by_key(|head| head.next.as_ref().map(|line| line.at_ms))
    {
        if let Some(line) = head.next.take()
            && !printer.print(&head.task, &line)?
        {
            return Ok(());
        }
        head.advance().await?;
    }
    Ok(())
}
