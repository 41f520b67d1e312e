//! Delivers one log to its destination, retrying until messages are accepted.

use crate::access::Access;
use crate::awslogs::{Awslogs, CloudWatch, Stream};
use crate::buffer::Buffer;
use crate::destination::{Destination, Message};
use crate::error::{LogDriverError, redact};
use crate::fluentd::Fluentd;
use crate::gelf::Gelf;
use crate::joiner::Joiner;
use crate::options::{Buffering, Container, Options};
use crate::pattern;
use crate::store::{LogStore, Stored};
use crate::syslog::Syslog;
use barque_runtime::{LogLine, LogPosition};
use regex::Regex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// Timeout for sending a batch, after which it is retried.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of attempts to prepare the destination while a container is waiting to start.
const PREPARE_ATTEMPTS: u32 = 3;
/// The initial and maximum retry backoff. It doubles after each failure.
const RETRY_BACKOFF_INITIAL: Duration = Duration::from_millis(200);
const RETRY_BACKOFF_MAX: Duration = Duration::from_secs(30);

/// The progress of a delivery.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Progress {
    /// The position up to which all lines have been accepted or permanently dropped.
    pub delivered: LogPosition,
    /// Number of lines dropped because the destination rejected them permanently.
    pub dropped_lines: u64,
    /// The error that currently blocks delivery, or empty if there is none.
    pub error: String,
}

/// The delivery of one log.
pub struct Delivery {
    destination: Box<dyn Destination>,
    buffering: Buffering,
    multiline_start: Option<Regex>,
    secrets: Vec<String>,
}

impl Delivery {
    /// Creates a delivery from a container's log configuration, without contacting the destination.
    ///
    /// # Errors
    ///
    /// Returns [`LogDriverError::Options`] if the driver is unknown or its options are invalid.
    pub fn new(
        driver: &str,
        options: BTreeMap<String, String>,
        container: &Container,
        cloud_watch: Option<&CloudWatch>,
        access: &Access,
    ) -> Result<Self, LogDriverError> {
        let mut options = Options::new(driver, options);
        let mut buffering = options.take_buffering()?;
        let mut multiline_start = None;
        let destination: Box<dyn Destination> = match driver {
            "awslogs" => {
                multiline_start = pattern::take(&mut options)?;
                Box::new(Awslogs::new(&mut options, container, cloud_watch, access)?)
            }
            "fluentd" => {
                buffering.messages_max = options.take_count("fluentd-buffer-limit")?.unwrap_or(usize::MAX);
                Box::new(Fluentd::new(&mut options, container, access)?)
            }
            "gelf" => Box::new(Gelf::new(&mut options, container, access)?),
            "syslog" => Box::new(Syslog::new(&mut options, container, access)?),
            other => return Err(LogDriverError::Options(format!("unsupported log driver {other}"))),
        };
        options.finish()?;
        Ok(Self { destination, buffering, multiline_start, secrets: Vec::new() })
    }

    /// Like [`Delivery::new`], for an `awslogs` configuration whose log goes to the masters.
    ///
    /// # Errors
    ///
    /// Returns [`LogDriverError::Options`] if the options are invalid.
    pub fn to_store(
        options: BTreeMap<String, String>,
        container: &Container,
        store: Arc<dyn LogStore>,
    ) -> Result<Self, LogDriverError> {
        let mut options = Options::new("awslogs", options);
        let buffering = options.take_buffering()?;
        let multiline_start = pattern::take(&mut options)?;
        let destination = Box::new(Stored { store, stream: Stream::take(&mut options, container)? });
        // ECS requires a region, but an installation has only one. An empty endpoint counts as unset.
        options.take("awslogs-region");
        options.take("awslogs-endpoint");
        options.finish()?;
        Ok(Self { destination, buffering, multiline_start, secrets: Vec::new() })
    }

    /// Sets the values of secret options, which [`Delivery::run`] removes from the errors that it reports.
    #[must_use]
    pub fn with_secrets(self, secrets: Vec<String>) -> Self {
        Self { secrets, ..self }
    }

    /// Verifies that the destination is reachable and accepts logs.
    ///
    /// # Errors
    ///
    /// Returns the last error if all attempts fail.
    pub async fn prepare(&mut self) -> Result<(), LogDriverError> {
        let mut backoff = RETRY_BACKOFF_INITIAL;
        for _ in 1..PREPARE_ATTEMPTS {
            if prepare(self.destination.as_mut()).await.is_ok() {
                return Ok(());
            }
            tokio::time::sleep(backoff).await;
            backoff *= 2;
        }
        prepare(self.destination.as_mut()).await
    }

    /// Delivers lines until the input ends and all have been sent, publishing its state to `progress`.
    pub async fn run(self, lines: mpsc::Receiver<LogLine>, progress: &watch::Sender<Progress>) {
        let buffer = Buffer::new(self.buffering);
        let joiner = Joiner::new(self.multiline_start, self.destination.limits().text_bytes_max);
        tokio::join!(
            collect(lines, joiner, &buffer),
            ship(self.destination, &buffer, progress, &self.secrets)
        );
    }
}

async fn prepare(destination: &mut dyn Destination) -> Result<(), LogDriverError> {
    let prepared = tokio::time::timeout(SEND_TIMEOUT, destination.prepare()).await;
    prepared.unwrap_or_else(|_| Err(timed_out()))
}

async fn collect(mut lines: mpsc::Receiver<LogLine>, mut joiner: Joiner, buffer: &Buffer) {
    loop {
        let deadline = joiner.deadline();
        let messages = tokio::select! {
            line = lines.recv() => match line {
                Some(line) => joiner.push(line),
                None => break,
            },
            () = sleep_until(deadline) => joiner.flush(),
        };
        for message in messages {
            buffer.put(message).await;
        }
    }
    for message in joiner.flush() {
        buffer.put(message).await;
    }
    buffer.complete();
}

async fn sleep_until(deadline: Option<tokio::time::Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

async fn ship(
    mut destination: Box<dyn Destination>,
    buffer: &Buffer,
    progress: &watch::Sender<Progress>,
    secrets: &[String],
) {
    let limits = destination.limits();
    let mut dropped_lines = 0;
    // Prepare up front so that a container without output still gets an empty log stream. A failure here is
    // retried when sending.
    if progress.borrow().delivered == LogPosition::default()
        && let Err(error) = prepare(destination.as_mut()).await
    {
        progress.send_modify(|progress| progress.error = redact(error.to_string(), secrets));
    }
    loop {
        let batch = buffer.take(&limits).await;
        let Some(last) = batch.last() else { return };
        dropped_lines += send(destination.as_mut(), &batch, secrets, |error| {
            progress.send_modify(|progress| progress.error = error);
        })
        .await;
        buffer.release();
        progress.send_replace(Progress { delivered: last.resume_after, dropped_lines, error: String::new() });
    }
}

/// Sends a batch until it is accepted or permanently rejected, and returns the number of lines lost.
async fn send(
    destination: &mut dyn Destination,
    batch: &[Message],
    secrets: &[String],
    on_error: impl Fn(String),
) -> u64 {
    let mut backoff = RETRY_BACKOFF_INITIAL;
    loop {
        let sent = tokio::time::timeout(SEND_TIMEOUT, destination.send(batch)).await;
        let reason = match sent.unwrap_or_else(|_| Err(timed_out())) {
            Ok(0) => return 0,
            Ok(rejected) => {
                tracing::warn!(rejected, "the log destination permanently rejected some messages");
                return rejected;
            }
            Err(LogDriverError::Rejected(reason)) => {
                let reason = redact(reason, secrets);
                tracing::warn!(reason, messages = batch.len(), "the log destination rejected a batch");
                return batch.iter().map(|message| message.lines).sum();
            }
            Err(LogDriverError::Unavailable(reason) | LogDriverError::Options(reason)) => {
                redact(reason, secrets)
            }
        };
        if backoff == RETRY_BACKOFF_INITIAL {
            tracing::warn!(reason, "failed to deliver logs; retrying");
        }
        on_error(reason);
        tokio::time::sleep(backoff.mul_f64(0.5 + rand::random::<f64>() / 2.0)).await;
        backoff = (backoff * 2).min(RETRY_BACKOFF_MAX);
    }
}

fn timed_out() -> LogDriverError {
    LogDriverError::Unavailable(format!("no response within {} s", SEND_TIMEOUT.as_secs()))
}

#[cfg(test)]
mod tests;
