//! Log lines of a task: those of all its containers in the order of time, then, if wanted, new ones as they come.

use super::error::StreamError;
use super::frames::{Outcome, ToCaller, gone};
use crate::engine::{Shared, container_id};
use barque_log_driver::Progress;
use barque_model::TaskId;
use barque_proto::agent::v1::{LogsWanted, StreamFrame, stream_frame::Frame};
use barque_runtime::{LogLine, LogQuery, LogSource, RuntimeErrorKind};
use futures::StreamExt;
use futures::stream::{BoxStream, SelectAll};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

/// How often a container that is yet to start is looked for.
const LOOK_EVERY: Duration = Duration::from_millis(200);

pub(super) async fn serve(
    shared: &Shared,
    wanted: LogsWanted,
    input: &mut Streaming<StreamFrame>,
    caller: &ToCaller,
) -> Outcome {
    let reads = read(shared, wanted, caller);
    tokio::select! {
        outcome = reads => outcome,
        () = gone(input) => Err(StreamError::CallerDisconnected),
        () = caller.gone() => Err(StreamError::CallerDisconnected),
    }
}

async fn read(shared: &Shared, wanted: LogsWanted, caller: &ToCaller) -> Outcome {
    let task: TaskId = wanted.task.parse().map_err(|_| StreamError::InvalidTaskId(wanted.task.clone()))?;
    let containers = containers(shared, task, &wanted.container)?;
    for note in notes(shared, task, &containers) {
        caller.send(note).await?;
    }
    let query = LogQuery { since_ms: wanted.since_ms, tail: wanted.tail, ..LogQuery::default() };
    if wanted.follow {
        return follow(shared, task, containers, LogQuery { follow: true, ..query }, caller).await;
    }
    let mut heads = Vec::new();
    for name in containers {
        match shared.runtime.logs(&container_id(task, &name), query).await {
            Ok(lines) => heads.push(Head { name, line: None, lines }),
            // A container that never came to be has said nothing.
            Err(error) if error.kind == RuntimeErrorKind::NotFound => {}
            Err(error) => return Err(error.into()),
        }
    }
    for head in &mut heads {
        head.line = head.lines.recv().await;
    }
    // The earliest of all first; equal times keep the order of the definition.
    while let Some(head) = heads
        .iter_mut()
        .filter(|head| head.line.is_some())
        .min_by_key(|head| head.line.as_ref().map(|line| line.at_ms))
    {
        if let Some(line) = head.line.take() {
            caller.send(frame(&head.name, line)).await?;
        }
        head.line = head.lines.recv().await;
    }
    Ok(0)
}

/// The log of one container that is being read.
struct Head {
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
    caller: &ToCaller,
) -> Outcome {
    let mut lines: SelectAll<BoxStream<'static, (String, LogLine)>> = SelectAll::new();
    let mut looks = tokio::time::interval(LOOK_EVERY);
    loop {
        tokio::select! {
            Some((name, line)) = lines.next() => caller.send(frame(&name, line)).await?,
            _ = looks.tick(), if !waiting.is_empty() => {
                let mut still: Vec<String> = Vec::new();
                for name in waiting {
                    match shared.runtime.logs(&container_id(task, &name), query).await {
                        Ok(log) => {
                            let of = name.clone();
                            lines.push(ReceiverStream::new(log).map(move |line| (of.clone(), line)).boxed());
                        }
                        Err(error) if error.kind == RuntimeErrorKind::NotFound => {
                            // One that has not ended may come yet.
                            still.extend(Some(name).filter(|name| !shared.views.has_ended(task, name)));
                        }
                        Err(error) => return Err(error.into()),
                    }
                }
                waiting = still;
            }
            else => return Ok(0),
        }
    }
}

fn frame(container: &str, line: LogLine) -> Frame {
    Frame::LogLine(barque_proto::agent::v1::LogLine {
        container: container.to_owned(),
        at_ms: line.at_ms,
        stderr: line.source == LogSource::Stderr,
        line: line.bytes.into(),
        is_note: false,
    })
}

/// What keeps the logs of containers from where they should go: who looks for lines there looks here next.
fn notes(shared: &Shared, task: TaskId, containers: &[String]) -> Vec<Frame> {
    let note = |container: &String| {
        let Progress { dropped_lines, trouble, .. } = shared.log_deliveries.progress(task, container)?;
        let dropped = (dropped_lines > 0).then(|| format!("its log driver has lost {dropped_lines} lines"));
        let stuck = (!trouble.is_empty()).then(|| format!("its log driver does not get on: {trouble}"));
        let said: Vec<String> = dropped.into_iter().chain(stuck).collect();
        (!said.is_empty()).then(|| {
            Frame::LogLine(barque_proto::agent::v1::LogLine {
                container: container.clone(),
                at_ms: shared.clock.now().0,
                stderr: true,
                line: said.join("; ").into(),
                is_note: true,
            })
        })
    };
    containers.iter().filter_map(note).collect()
}
