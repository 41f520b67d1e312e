//! Reads the log of a container from a place to its end, also across restarts of the container.

use crate::engine::{Shared, container_id};
use barque_model::TaskId;
use barque_runtime::{LogLine, LogPosition, LogQuery, RuntimeErrorKind};
use std::time::Duration;
use tokio::sync::mpsc;

/// How often it is looked whether a container has been started, or has ended for good.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// The runtime's id of a container, once it has been started; `None` if it never was.
pub(super) async fn runtime_id(shared: &Shared, task: TaskId, container: &str) -> Option<String> {
    loop {
        // Asked first: what ended in the meantime has its id by now.
        let never_runs = shared.views.never_runs(task, container);
        let found = shared.views.runtime_id(task, container);
        if found.is_some() || never_runs {
            return found;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Gives all lines after a place until the container has ended for good.
pub(super) async fn to_end(
    shared: &Shared,
    task: TaskId,
    container: &str,
    mut after: LogPosition,
    lines: mpsc::Sender<LogLine>,
) {
    let id = container_id(task, container);
    loop {
        // Asked before reading: what was written before its end is read below.
        let has_ended = shared.views.has_ended(task, container);
        let query = LogQuery { follow: !has_ended, after, ..LogQuery::default() };
        let ended = async {
            while !shared.views.has_ended(task, container) {
                tokio::time::sleep(LOOK_EVERY).await;
            }
        };
        match shared.runtime.logs(&id, query).await {
            Ok(log) if has_ended => {
                forward(log, &mut after, &lines).await;
                return;
            }
            // To an Engine a container that was never started has a log that goes on.
            Ok(log) => tokio::select! {
                () = forward(log, &mut after, &lines) => {}
                () = ended => {}
            },
            Err(error) if error.kind == RuntimeErrorKind::NotFound && has_ended => return,
            Err(error) => tracing::debug!(%id, %error, "a log cannot be read now"),
        }
        tokio::time::sleep(LOOK_EVERY).await;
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
