//! What a driver has to be able to do.

use crate::error::LogDriverError;
use barque_runtime::{LogPosition, LogSource};
use std::time::Duration;

/// Something that a container has said: a line, or several that belong together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Message {
    /// When it began: Unix time in milliseconds.
    pub(crate) at_ms: u64,
    pub(crate) source: LogSource,
    /// Without the last line end; never empty.
    pub(crate) text: String,
    /// How many lines it is.
    pub(crate) lines: u64,
    /// After this the log goes on once the message is delivered.
    pub(crate) resume_after: LogPosition,
}

/// What a destination takes at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Limits {
    pub(crate) messages_max: usize,
    /// Bytes of a batch: the texts, and `overhead_bytes` for each of them.
    pub(crate) batch_bytes_max: usize,
    pub(crate) overhead_bytes: usize,
    /// Longer texts become several.
    pub(crate) text_bytes_max: usize,
    /// Between the earliest and the latest message of a batch.
    pub(crate) span_ms_max: u64,
    /// How long a message waits for others at most.
    pub(crate) gather: Duration,
}

/// Where messages go.
#[async_trait::async_trait]
pub(crate) trait Destination: Send {
    fn limits(&self) -> Limits;

    /// Makes what has to be there before the first message: a connection, a log stream.
    async fn prepare(&mut self) -> Result<(), LogDriverError>;

    /// Sends messages, never none. `Ok` when they were taken, with the number of those that will never be.
    async fn send(&mut self, batch: &[Message]) -> Result<u64, LogDriverError>;
}
