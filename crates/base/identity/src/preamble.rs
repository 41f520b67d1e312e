//! Closes connections that do not send their first bytes in time.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Sleep;

/// How long a client may take to send enough bytes to identify its protocol.
pub(crate) const PREAMBLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Length of the HTTP/2 connection preface. With fewer bytes a server cannot detect the protocol and would
/// wait indefinitely.
const PREAMBLE_BYTES: usize = 24;

/// Tracks the first bytes of a connection.
#[derive(Debug)]
pub(crate) struct Preamble {
    missing_bytes: usize,
    timeout: Duration,
    /// Created on the first incomplete read, because most clients send immediately.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl Preamble {
    pub(crate) const fn with_timeout(timeout: Duration) -> Self {
        Self { missing_bytes: PREAMBLE_BYTES, timeout, deadline: None }
    }

    /// Passes through the result of a read of `count` bytes, or fails if the timeout has expired.
    pub(crate) fn check(
        &mut self,
        cx: &mut Context<'_>,
        read: Poll<io::Result<()>>,
        count: usize,
    ) -> Poll<io::Result<()>> {
        self.missing_bytes = self.missing_bytes.saturating_sub(count);
        if self.missing_bytes == 0 {
            self.deadline = None;
            return read;
        }
        let deadline = self.deadline.get_or_insert_with(|| Box::pin(tokio::time::sleep(self.timeout)));
        if read.is_pending() && deadline.as_mut().poll(cx).is_ready() {
            let error =
                io::Error::new(io::ErrorKind::TimedOut, "timed out waiting for the client's first bytes");
            return Poll::Ready(Err(error));
        }
        read
    }
}
