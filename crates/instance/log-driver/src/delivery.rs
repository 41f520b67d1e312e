//! The delivery of one log: from its lines to a destination, again and again until they are taken.

use crate::awslogs::{Awslogs, CloudWatch};
use crate::buffer::Buffer;
use crate::destination::{Destination, Message};
use crate::error::LogDriverError;
use crate::fluentd::Fluentd;
use crate::gelf::Gelf;
use crate::joiner::Joiner;
use crate::options::{Buffering, Container, Options};
use crate::pattern;
use crate::syslog::Syslog;
use barque_runtime::{LogLine, LogPosition};
use regex::Regex;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// A batch that is not taken within this is sent again.
const SEND_TIME_MAX: Duration = Duration::from_secs(30);
/// How often a container that waits for its driver asks whether the driver is ready.
const PREPARE_TRIES: u32 = 3;
/// The pause after the first failure, and the longest; it doubles.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// How far a delivery has come.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Progress {
    /// Everything up to here was taken, or is lost for good.
    pub delivered: LogPosition,
    /// Lines that found no room, or that the destination will never take.
    pub dropped_lines: u64,
    /// Why nothing is taken at the moment; empty if all is well.
    pub trouble: String,
}

/// The delivery of one log.
pub struct Delivery {
    destination: Box<dyn Destination>,
    buffering: Buffering,
    begins: Option<Regex>,
}

impl Delivery {
    /// A delivery as a container's log configuration asks for it. Asks nobody yet.
    ///
    /// # Errors
    /// [`LogDriverError::Options`] if it asks for what cannot be.
    pub fn new(
        driver: &str,
        options: BTreeMap<String, String>,
        container: &Container,
        cloud_watch: Option<&CloudWatch>,
    ) -> Result<Self, LogDriverError> {
        let mut options = Options::new(driver, options);
        let mut buffering = options.take_buffering()?;
        let mut begins = None;
        let destination: Box<dyn Destination> = match driver {
            "awslogs" => {
                begins = pattern::take(&mut options)?;
                Box::new(Awslogs::new(&mut options, container, cloud_watch)?)
            }
            "fluentd" => {
                buffering.messages_max = options.take_count("fluentd-buffer-limit")?.unwrap_or(usize::MAX);
                Box::new(Fluentd::new(&mut options, container)?)
            }
            "gelf" => Box::new(Gelf::new(&mut options, container)?),
            "syslog" => Box::new(Syslog::new(&mut options, container)?),
            other => return Err(LogDriverError::Options(format!("there is no log driver {other} here"))),
        };
        options.finish()?;
        Ok(Self { destination, buffering, begins })
    }

    /// Makes sure that the destination is there and takes something from us.
    ///
    /// # Errors
    /// Why not.
    pub async fn prepare(&mut self) -> Result<(), LogDriverError> {
        let mut pause = PAUSE_MIN;
        for _ in 1..PREPARE_TRIES {
            if prepare(self.destination.as_mut()).await.is_ok() {
                return Ok(());
            }
            tokio::time::sleep(pause).await;
            pause *= 2;
        }
        prepare(self.destination.as_mut()).await
    }

    /// Delivers lines until no more come and all have been taken. Says in `progress` how far it is.
    pub async fn run(self, lines: mpsc::Receiver<LogLine>, progress: &watch::Sender<Progress>) {
        let buffer = Buffer::new(self.buffering);
        let joiner = Joiner::new(self.begins, self.destination.limits().text_bytes_max);
        tokio::join!(collect(lines, joiner, &buffer), ship(self.destination, &buffer, progress));
    }
}

async fn prepare(destination: &mut dyn Destination) -> Result<(), LogDriverError> {
    let prepared = tokio::time::timeout(SEND_TIME_MAX, destination.prepare()).await;
    prepared.unwrap_or_else(|_| Err(silent()))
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

async fn ship(mut destination: Box<dyn Destination>, buffer: &Buffer, progress: &watch::Sender<Progress>) {
    let limits = destination.limits();
    let mut refused_lines = 0;
    // Who looks for the log of a container that is silent finds an empty one. Sending makes up for what fails here.
    if progress.borrow().delivered == LogPosition::default()
        && let Err(error) = prepare(destination.as_mut()).await
    {
        progress.send_modify(|progress| progress.trouble = error.to_string());
    }
    loop {
        let batch = buffer.take(&limits).await;
        let Some(last) = batch.last() else { return };
        refused_lines += send(destination.as_mut(), &batch, |trouble| {
            let dropped_lines = buffer.dropped_lines() + refused_lines;
            progress.send_modify(|progress| *progress = Progress { dropped_lines, trouble, ..*progress });
        })
        .await;
        buffer.release();
        let dropped_lines = buffer.dropped_lines() + refused_lines;
        progress.send_replace(Progress {
            delivered: last.resume_after,
            dropped_lines,
            trouble: String::new(),
        });
    }
}

/// Sends a batch until it is taken or refused for good. Says how many lines are lost.
async fn send(destination: &mut dyn Destination, batch: &[Message], failed: impl Fn(String)) -> u64 {
    let mut pause = PAUSE_MIN;
    loop {
        let sent = tokio::time::timeout(SEND_TIME_MAX, destination.send(batch)).await;
        let why = match sent.unwrap_or_else(|_| Err(silent())) {
            Ok(0) => return 0,
            Ok(refused) => {
                tracing::warn!(refused, "a log destination will never take some messages");
                return refused;
            }
            Err(LogDriverError::Refused(why)) => {
                tracing::warn!(why, messages = batch.len(), "a log destination refuses messages");
                return batch.iter().map(|message| message.lines).sum();
            }
            Err(LogDriverError::Unavailable(why) | LogDriverError::Options(why)) => why,
        };
        if pause == PAUSE_MIN {
            tracing::warn!(why, "a log cannot be delivered now and is tried again");
        }
        failed(why);
        tokio::time::sleep(pause.mul_f64(0.5 + rand::random::<f64>() / 2.0)).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

fn silent() -> LogDriverError {
    LogDriverError::Unavailable(format!("no answer within {} s", SEND_TIME_MAX.as_secs()))
}

#[cfg(test)]
mod tests;
