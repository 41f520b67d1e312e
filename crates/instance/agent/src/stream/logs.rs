//! Streams the logs of a task's containers in timestamp order, optionally following new lines.

use super::error::StreamError;
use super::frames::{CallerSender, Outcome, wait_for_disconnect};
use crate::engine::{Shared, container_id};
use barque_log_driver::Progress;
use barque_model::TaskId;
use barque_proto::agent::v1::{ContainerLogsRequest, StreamFrame, stream_frame::Frame};
use barque_runtime::{LogLine, LogQuery, LogSource, RuntimeErrorKind};
use futures::StreamExt;
use futures::stream::{BoxStream, SelectAll};
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::Streaming;

/// Poll interval for containers that have not started yet.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn serve(
    shared: &Shared,
    request: ContainerLogsRequest,
    input: &mut Streaming<StreamFrame>,
    caller: &CallerSender,
) -> Outcome {
    let reads = read(shared, request, caller);
    tokio::select! {
        outcome = reads => outcome,
        () = wait_for_disconnect(input) => Err(StreamError::CallerDisconnected),
        () = caller.closed() => Err(StreamError::CallerDisconnected),
    }
}

async fn read(shared: &Shared, request: ContainerLogsRequest, caller: &CallerSender) -> Outcome {
    let task: TaskId = request.task.parse().map_err(|_| StreamError::InvalidTaskId(request.task.clone()))?;
    let containers = containers(shared, task, &request.container)?;
    for note in delivery_notes(shared, task, &containers) {
        caller.send(note).await?;
    }
    let query = LogQuery { since_ms: request.since_ms, tail: request.tail, ..LogQuery::default() };
    if request.follow {
        return follow(shared, task, containers, LogQuery { follow: true, ..query }, caller).await;
    }
    let mut cursors = Vec::new();
    for name in containers {
        match shared.runtime.logs(&container_id(task, &name), query).await {
            Ok(lines) => cursors.push(LogCursor { name, line: None, lines }),
            // A container that was never created has no logs.
            Err(error) if error.kind == RuntimeErrorKind::NotFound => {}
            Err(error) => return Err(error.into()),
        }
    }
    for cursor in &mut cursors {
        cursor.line = cursor.lines.recv().await;
    }
    // Merge by timestamp; ties keep the order of the task definition.
    while let Some(cursor) = cursors
        .iter_mut()
        .filter(|cursor| cursor.line.is_some())
        .min_by_key(|cursor| cursor.line.as_ref().map(|line| line.at_ms))
    {
        if let Some(line) = cursor.line.take() {
            caller.send(frame(&cursor.name, line)).await?;
        }
        cursor.line = cursor.lines.recv().await;
    }
    Ok(0)
}

/// Read position in the log of one container.
struct LogCursor {
    name: String,
    line: Option<LogLine>,
    lines: mpsc::Receiver<LogLine>,
}

fn containers(shared: &Shared, task: TaskId, container: &str) -> Result<Vec<String>, StreamError> {
    let view = shared.views.get(task).ok_or(StreamError::TaskNotFound(task))?;
    let names: Vec<String> = view.containers.iter().map(|container| container.name.clone()).collect();
    match container {
        "" => Ok(names),
        name if names.iter().any(|known| known == name) => Ok(vec![name.to_owned()]),
        name => Err(StreamError::ContainerNotFound { name: name.to_owned(), known: names }),
    }
}

async fn follow(
    shared: &Shared,
    task: TaskId,
    mut waiting: Vec<String>,
    query: LogQuery,
    caller: &CallerSender,
) -> Outcome {
    let mut lines: SelectAll<BoxStream<'static, Frame>> = SelectAll::new();
    let mut ticker = tokio::time::interval(POLL_INTERVAL);
    loop {
        tokio::select! {
            Some(frame) = lines.next() => caller.send(frame).await?,
            _ = ticker.tick(), if !waiting.is_empty() => {
                let mut still_waiting: Vec<String> = Vec::new();
                for name in waiting {
                    match shared.runtime.logs(&container_id(task, &name), query).await {
                        Ok(log) => lines.push(frames(name, log)),
                        Err(error) if error.kind == RuntimeErrorKind::NotFound => {
                            // A container that has not exited may still start.
                            still_waiting.extend(Some(name).filter(|name| !shared.views.has_ended(task, name)));
                        }
                        Err(error) => return Err(error.into()),
                    }
                }
                waiting = still_waiting;
            }
            else => return Ok(0),
        }
    }
}

/// Converts a followed log to frames. Docker reports an unterminated last line as partial, so such a line is
/// completed when the log ends. Otherwise the client would hold it back until all containers have exited.
fn frames(container: String, log: mpsc::Receiver<LogLine>) -> BoxStream<'static, Frame> {
    let lines = futures::stream::unfold((log, Vec::<LogLine>::new()), |(mut log, mut endings)| async move {
        let line = log.recv().await.or_else(|| endings.pop())?;
        endings.retain(|ending| ending.source != line.source);
        if line.is_partial {
            endings.push(LogLine { bytes: Vec::new(), is_partial: false, ..line });
        }
        Some((line, (log, endings)))
    });
    lines.map(move |line| frame(&container, line)).boxed()
}

fn frame(container: &str, line: LogLine) -> Frame {
    Frame::LogLine(barque_proto::agent::v1::LogLine {
        container: container.to_owned(),
        at_ms: line.at_ms,
        stderr: line.source == LogSource::Stderr,
        line: line.bytes.into(),
        is_partial: line.is_partial,
        is_agent_message: false,
    })
}

/// Returns notes about log driver failures, for users who check here after missing lines at the driver's
/// destination.
fn delivery_notes(shared: &Shared, task: TaskId, containers: &[String]) -> Vec<Frame> {
    let note = |container: &String| {
        let Progress { dropped_lines, error: trouble, .. } =
            shared.log_deliveries.progress(task, container)?;
        let dropped = (dropped_lines > 0).then(|| format!("the log driver dropped {dropped_lines} lines"));
        let stuck = (!trouble.is_empty()).then(|| format!("the log driver is stalled: {trouble}"));
        let messages: Vec<String> = dropped.into_iter().chain(stuck).collect();
        (!messages.is_empty()).then(|| {
            Frame::LogLine(barque_proto::agent::v1::LogLine {
                container: container.clone(),
                at_ms: shared.clock.now().0,
                stderr: true,
                line: messages.join("; ").into(),
                is_partial: false,
                is_agent_message: true,
            })
        })
    };
    containers.iter().filter_map(note).collect()
}
