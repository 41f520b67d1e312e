//! Reads a container's log from a position to its end, including across container restarts.

use crate::engine::{Shared, container_id};
use barque_model::TaskId;
use barque_runtime::{LogLine, LogPosition, LogQuery, RuntimeErrorKind};
use std::time::Duration;
use tokio::sync::mpsc;

/// Interval for polling whether a container has started or has exited permanently.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Waits for a container to start and returns its runtime ID, or `None` if it never starts.
pub(super) async fn runtime_id(shared: &Shared, task: TaskId, container: &str) -> Option<String> {
    loop {
        // Check this first, so that a container that exits in between already has its ID below.
        let never_runs = shared.views.never_runs(task, container);
        let found = shared.views.runtime_id(task, container);
        if found.is_some() || never_runs {
            return found;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Sends all lines after a position until the container has exited permanently.
pub(super) async fn to_end(
    shared: &Shared,
    task: TaskId,
    container: &str,
    mut after: LogPosition,
    lines: mpsc::Sender<LogLine>,
) {
    let id = container_id(task, container);
    loop {
        // Check before reading, so that the read below includes everything written before the exit.
        let has_ended = shared.views.has_ended(task, container);
        let query = LogQuery { follow: !has_ended, after, ..LogQuery::default() };
        let ended = async {
            while !shared.views.has_ended(task, container) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        match shared.runtime.logs(&id, query).await {
            Ok(log) if has_ended => {
                forward(log, &mut after, &lines).await;
                return;
            }
            // Docker Engine never ends the log stream of a container that was never started.
            Ok(log) => tokio::select! {
                () = forward(log, &mut after, &lines) => {}
                () = ended => {}
            },
            Err(error) if error.kind == RuntimeErrorKind::NotFound && has_ended => return,
            Err(error) => tracing::debug!(%id, %error, "failed to read the container log; will retry"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn forward(mut log: mpsc::Receiver<LogLine>, after: &mut LogPosition, lines: &mpsc::Sender<LogLine>) {
    while let Some(line) = log.recv().await {
        let position = line.position;
        if lines.send(line).await.is_err() {
            return;
        }
        *after = position;
    }
}
