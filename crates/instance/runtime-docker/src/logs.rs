//! Container logs, read from the Docker Engine while the container exists and from a retained file
//! afterwards.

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
use super::{observe, retained_log};

/// Interval for polling a followed container until it starts, and later until it exits.
const STATE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long the Docker Engine may list a container that is being created before it can be inspected.
const INSPECTABLE_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of lines buffered for a slow reader.
const CHANNEL_CAPACITY: usize = 256;

/// Opens the log of a container.
pub(super) async fn open(
    engine: &Arc<Engine>,
    id: &ContainerId,
    query: LogQuery,
) -> Result<mpsc::Receiver<LogLine>, RuntimeError> {
    let (sender, receiver) = mpsc::channel(CHANNEL_CAPACITY);
    let runtime_id = match engine.runtime_id(id).await {
        Ok(runtime_id) => runtime_id,
        Err(error) if error.kind == RuntimeErrorKind::NotFound => {
            let lines = retained_log::read(&engine.config.log_dir, id).await.map_err(|_| error)?;
            engine.tasks.spawn(send_retained(lines, query, sender));
            return Ok(receiver);
        }
        Err(error) => return Err(error),
    };
    let mut lines = Box::pin(lines(engine, &runtime_id, query));
    // Await the first line here so that an unknown container is reported as an error, not as an empty log.
    let timeout = engine.config.timeouts.inspect;
    let first = match query.follow {
        true => None,
        false => Some(
            tokio::time::timeout(timeout, lines.next()).await.map_err(|_| timed_out("logged", timeout))?,
        ),
    };
    let first = match first {
        Some(None) => return Ok(receiver),
        Some(Some(Err(error))) if status(&error) == Some(404) => {
            engine.release_id(id);
            return Err(super::engine::not_found(id));
        }
        Some(Some(Err(error))) => return Err(failure(RuntimeErrorKind::Unavailable, &error)),
        Some(Some(Ok(line))) => Some(line),
        None => None,
    };
    let cancel = engine.cancel.clone();
    let poll_engine = Arc::clone(engine);
    let weak_engine = Arc::downgrade(engine);
    engine.tasks.spawn(async move {
        if query.follow {
            tokio::select! {
                () = cancel.cancelled() => return,
                () = sender.closed() => return,
                () = wait_until_started(&poll_engine, &runtime_id) => drop(poll_engine),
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
                Some(Ok(line)) if !matches_query(&line, query) => {}
                Some(Ok(line)) => {
                    if sender.send(line).await.is_err() {
                        return;
                    }
                }
                Some(Err(error)) => {
                    tracing::warn!(%error, "failed to read the container log");
                    return;
                }
                None => break,
            }
        }
        if query.follow && query.tail == 0 {
            let rest = send_rest(&weak_engine, &runtime_id, query, read - 1, &sender);
            cancel.run_until_cancelled(rest).await;
        }
    });
    Ok(receiver)
}

/// Sends the lines that follow the first `read` lines. The Docker Engine may close a followed log before it
/// has written the final output of an exiting container. The log is complete once the container is reported
/// as exited.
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
        tokio::time::sleep(STATE_POLL_INTERVAL).await;
    }
    let mut rest = Box::pin(lines(&engine, runtime_id, LogQuery { follow: false, ..query }).skip(read));
    while let Some(Ok(line)) = rest.next().await {
        if matches_query(&line, query) && sender.send(line).await.is_err() {
            return;
        }
    }
}

/// Waits until a container has started. Before that, the Docker Engine considers its log complete and does
/// not follow it.
async fn wait_until_started(engine: &Engine, runtime_id: &str) {
    let start = Instant::now();
    loop {
        match engine.inspect_id(runtime_id).await {
            Ok(Some(container)) if observe::state(&container) != ContainerState::Created => return,
            Ok(Some(_)) => {}
            Ok(None) if start.elapsed() < INSPECTABLE_TIMEOUT => {}
            Ok(None) | Err(_) => return,
        }
        tokio::time::sleep(STATE_POLL_INTERVAL).await;
    }
}

/// Copies the log of a container that is about to be removed, because the Docker Engine deletes the log with
/// the container.
pub(super) async fn retain(engine: &Engine, id: &ContainerId, runtime_id: &str) -> Result<(), RuntimeError> {
    let lines = lines(engine, runtime_id, LogQuery::default());
    let result = retained_log::write(&engine.config.log_dir, id, lines);
    let timeout = engine.config.timeouts.remove;
    let result = tokio::time::timeout(timeout, result).await.map_err(|_| timed_out("removed", timeout))?;
    result.map_err(|error| {
        let message =
            format!("failed to retain the log of {id} in {}: {error}", engine.config.log_dir.display());
        RuntimeError::new(RuntimeErrorKind::Unavailable, message)
    })
}

/// Applies the query precisely, because the Docker Engine filters only by whole seconds.
fn matches_query(line: &LogLine, query: LogQuery) -> bool {
    line.at_ms >= query.since_ms && line.position > query.after
}

/// Streams log lines with their positions: the timestamp in nanoseconds and the number of earlier lines with
/// the same timestamp. Docker logs offer no other stable position after rotation, so a reader that resumes
/// misses lines if the clock was set back.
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
    let mut previous = LogPosition::default();
    engine.client.logs(runtime_id, Some(options)).map(move |output| {
        let line = line(output?, previous);
        previous = line.position;
        Ok(line)
    })
}

/// Parses `2026-01-02T03:04:05.123456789Z text\n`, given the position of the previous line. A line without a
/// trailing newline is partial.
fn line(output: LogOutput, previous: LogPosition) -> LogLine {
    let source = match &output {
        LogOutput::StdErr { .. } => LogSource::Stderr,
        LogOutput::StdOut { .. } | LogOutput::StdIn { .. } | LogOutput::Console { .. } => LogSource::Stdout,
    };
    let message = output.into_bytes();
    let space = message.iter().position(|byte| *byte == b' ').unwrap_or(0);
    let at_ns = std::str::from_utf8(&message[..space]).map_or(0, observe::unix_ns);
    let text = message.get(space + 1..).unwrap_or_default();
    let complete = text.strip_suffix(b"\n");
    LogLine {
        at_ms: at_ns / 1_000_000,
        source,
        bytes: complete.unwrap_or(text).to_vec(),
        is_partial: complete.is_none(),
        position: LogPosition(at_ns, if previous.0 == at_ns { previous.1 + 1 } else { 0 }),
    }
}

/// Sends the retained log of a removed container. The container has exited, so there is nothing to follow.
async fn send_retained(lines: Vec<LogLine>, query: LogQuery, sender: mpsc::Sender<LogLine>) {
    let matching: Vec<_> = lines.into_iter().filter(|line| matches_query(line, query)).collect();
    let skipped = if query.tail == 0 { 0 } else { matching.len().saturating_sub(query.tail as usize) };
    for line in matching.into_iter().skip(skipped) {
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
    fn strips_timestamp_and_newline() {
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
        assert_eq!(
            part.position,
            LogPosition(2_000_000_001, 1),
            "lines with the same timestamp have distinct positions"
        );
    }
}
