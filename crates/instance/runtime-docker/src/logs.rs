//! Log lines: from the Engine while it has the container, from a file of ours afterwards.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use barque_runtime::{
    ContainerId, ContainerState, LogLine, LogPosition, LogQuery, LogSource, RuntimeError, RuntimeErrorKind,
};
use bollard::container::LogOutput;
use bollard::errors::Error;
use bollard::query_parameters::LogsOptionsBuilder;
use futures::{Stream, StreamExt};
use tokio::sync::mpsc;

use super::engine::Engine;
use super::failure::{failure, status, timed_out};
use super::{kept_log, observe};

/// How often a container whose log is followed is looked at until it starts, and until it has ended.
const START_LOOK_EVERY: Duration = Duration::from_millis(50);
/// An Engine lists a container that it is making up to so long before it knows anything else of it.
const KNOWN_AFTER_MAX: Duration = Duration::from_secs(2);
/// Lines that may wait for a slow reader.
const LINES_WAITING_MAX: usize = 256;

/// Opens the log of a container.
pub(super) async fn open(
    engine: &Arc<Engine>,
    id: &ContainerId,
    query: LogQuery,
) -> Result<mpsc::Receiver<LogLine>, RuntimeError> {
    let (sender, receiver) = mpsc::channel(LINES_WAITING_MAX);
    let runtime_id = match engine.runtime_id(id).await {
        Ok(runtime_id) => runtime_id,
        Err(error) if error.kind == RuntimeErrorKind::NotFound => {
            let lines = kept_log::read(&engine.config.log_dir, id).await.map_err(|_| error)?;
            engine.tasks.spawn(forward_kept(lines, query, sender));
            return Ok(receiver);
        }
        Err(error) => return Err(error),
    };
    let mut lines = Box::pin(lines(engine, &runtime_id, query));
    // The first line is awaited here: an unknown container is the caller's to know, not an empty log.
    let deadline = engine.config.deadlines.inspect;
    let first = match query.follow {
        true => None,
        false => Some(
            tokio::time::timeout(deadline, lines.next()).await.map_err(|_| timed_out("logged", deadline))?,
        ),
    };
    let first = match first {
        Some(None) => return Ok(receiver),
        Some(Some(Err(error))) if status(&error) == Some(404) => {
            engine.forget_id(id);
            return Err(super::engine::not_found(id));
        }
        Some(Some(Err(error))) => return Err(failure(RuntimeErrorKind::Unavailable, &error)),
        Some(Some(Ok(line))) => Some(line),
        None => None,
    };
    let (cancel, looking) = (engine.cancel.clone(), Arc::clone(engine));
    let engine_left = Arc::downgrade(engine);
    engine.tasks.spawn(async move {
        if query.follow {
            tokio::select! {
                () = cancel.cancelled() => return,
                () = sender.closed() => return,
                () = until_started(&looking, &runtime_id) => drop(looking),
            }
        }
        let mut lines = futures::stream::iter(first.map(Ok)).chain(lines);
        let mut read = 0;
        loop {
            let line = tokio::select! {
                () = cancel.cancelled() => return,
                () = sender.closed() => return,
                line = lines.next() => line,
            };
            read += 1;
            match line {
                Some(Ok(line)) if !is_wanted(&line, query) => {}
                Some(Ok(line)) => {
                    if sender.send(line).await.is_err() {
                        return;
                    }
                }
                Some(Err(error)) => {
                    tracing::warn!(%error, "a container's log ended before its container");
                    return;
                }
                None => break,
            }
        }
        if query.follow && query.tail == 0 {
            let rest = send_rest(&engine_left, &runtime_id, query, read - 1, &sender);
            cancel.run_until_cancelled(rest).await;
        }
    });
    Ok(receiver)
}

/// Sends what came after the first `read` lines. An Engine may end a log that is followed before it has written down the last
/// words of a container that ends; once it says that the container has ended, the log is whole.
async fn send_rest(
    engine: &Weak<Engine>,
    runtime_id: &str,
    query: LogQuery,
    read: usize,
    sender: &mpsc::Sender<LogLine>,
) {
    let Some(engine) = engine.upgrade() else { return };
    while let Ok(Some(container)) = engine.inspect_id(runtime_id).await {
        if matches!(observe::state(&container), ContainerState::Exited { .. }) {
            break;
        }
        tokio::time::sleep(START_LOOK_EVERY).await;
    }
    let mut rest = Box::pin(lines(&engine, runtime_id, LogQuery { follow: false, ..query }).skip(read));
    while let Some(Ok(line)) = rest.next().await {
        if is_wanted(&line, query) && sender.send(line).await.is_err() {
            return;
        }
    }
}

/// Waits until a container has been started: to the Engine the log of one that has not is complete, and not to be followed.
async fn until_started(engine: &Engine, runtime_id: &str) {
    let begun = Instant::now();
    loop {
        match engine.inspect_id(runtime_id).await {
            Ok(Some(container)) if observe::state(&container) != ContainerState::Created => return,
            Ok(Some(_)) => {}
            Ok(None) if begun.elapsed() < KNOWN_AFTER_MAX => {}
            Ok(None) | Err(_) => return,
        }
        tokio::time::sleep(START_LOOK_EVERY).await;
    }
}

/// Copies the log of a container that is about to be removed, as the Engine drops it with the container.
pub(super) async fn keep(engine: &Engine, id: &ContainerId, runtime_id: &str) -> Result<(), RuntimeError> {
    let lines = lines(engine, runtime_id, LogQuery::default());
    let kept = kept_log::write(&engine.config.log_dir, id, lines);
    let deadline = engine.config.deadlines.remove;
    let kept = tokio::time::timeout(deadline, kept).await.map_err(|_| timed_out("removed", deadline))?;
    kept.map_err(|error| {
        let message = format!("cannot keep the log of {id} in {}: {error}", engine.config.log_dir.display());
        RuntimeError::new(RuntimeErrorKind::Unavailable, message)
    })
}

/// The Engine takes whole seconds; the rest is sifted out here.
fn is_wanted(line: &LogLine, query: LogQuery) -> bool {
    line.at_ms >= query.since_ms && line.position > query.after
}

/// Lines with their positions: a time in nanoseconds, and how many lines of the same time came before. An Engine's files give no
/// other hold once the first of them is gone, so a clock that was set back hides lines from who goes on after one.
fn lines(
    engine: &Engine,
    runtime_id: &str,
    query: LogQuery,
) -> impl Stream<Item = Result<LogLine, Error>> + Send + use<> {
    let since_s = (query.since_ms / 1000).max(query.after.0 / 1_000_000_000);
    let since_s = i32::try_from(since_s).unwrap_or(i32::MAX);
    let tail = if query.tail == 0 { "all".to_owned() } else { query.tail.to_string() };
    let options = LogsOptionsBuilder::new()
        .stdout(true)
        .stderr(true)
        .timestamps(true)
        .follow(query.follow)
        .since(since_s)
        .tail(&tail)
        .build();
    let mut before = LogPosition::default();
    engine.client.logs(runtime_id, Some(options)).map(move |output| {
        let line = line(output?, before);
        before = line.position;
        Ok(line)
    })
}

/// A line from `2026-01-02T03:04:05.123456789Z text\n`, after another. Without its end it is a part of one.
fn line(output: LogOutput, before: LogPosition) -> LogLine {
    let source = match &output {
        LogOutput::StdErr { .. } => LogSource::Stderr,
        LogOutput::StdOut { .. } | LogOutput::StdIn { .. } | LogOutput::Console { .. } => LogSource::Stdout,
    };
    let message = output.into_bytes();
    let space = message.iter().position(|byte| *byte == b' ').unwrap_or(0);
    let at_ns = std::str::from_utf8(&message[..space]).map_or(0, observe::unix_ns);
    let text = message.get(space + 1..).unwrap_or_default();
    let whole = text.strip_suffix(b"\n");
    LogLine {
        at_ms: at_ns / 1_000_000,
        source,
        bytes: whole.unwrap_or(text).to_vec(),
        is_partial: whole.is_none(),
        position: LogPosition(at_ns, if before.0 == at_ns { before.1 + 1 } else { 0 }),
    }
}

/// Gives out the log of a removed container. It has ended, so there is nothing to follow.
async fn forward_kept(lines: Vec<LogLine>, query: LogQuery, sender: mpsc::Sender<LogLine>) {
    let wanted: Vec<_> = lines.into_iter().filter(|line| is_wanted(line, query)).collect();
    let skipped = if query.tail == 0 { 0 } else { wanted.len().saturating_sub(query.tail as usize) };
    for line in wanted.into_iter().skip(skipped) {
        if sender.send(line).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn a_line_loses_its_time_and_its_end() {
        let message = Bytes::from_static(b"1970-01-01T00:00:02.000000001Z two words\n");
        let expected = LogLine {
            at_ms: 2_000,
            source: LogSource::Stderr,
            bytes: b"two words".to_vec(),
            is_partial: false,
            position: LogPosition(2_000_000_001, 0),
        };
        assert_eq!(line(LogOutput::StdErr { message }, LogPosition(2_000_000_000, 7)), expected);
        let message = Bytes::from_static(b"1970-01-01T00:00:02.000000001Z ");
        let part = line(LogOutput::StdOut { message }, expected.position);
        assert_eq!((part.bytes.as_slice(), part.is_partial), (&b""[..], true));
        assert_eq!(part.position, LogPosition(2_000_000_001, 1), "two lines of one time are told apart");
    }
}
