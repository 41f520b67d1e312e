//! Callers who say nothing: a connection has to begin to speak soon, or it ends.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Sleep;

/// How long a caller may take until it is known what he speaks.
pub(crate) const GREETING_TIME_MAX: Duration = Duration::from_secs(10);

/// Bytes of the preface of HTTP/2. As long as there are fewer, a server cannot tell what is spoken, and waits for more of them without an end.
const GREETING_BYTES: usize = 24;

/// The beginning of a connection.
#[derive(Debug)]
pub(crate) struct Greeting {
    missing_bytes: usize,
    time_max: Duration,
    /// Made at the first wait: most callers speak at once.
    end: Option<Pin<Box<Sleep>>>,
}

impl Greeting {
    pub(crate) const fn within(time_max: Duration) -> Self {
        Self { missing_bytes: GREETING_BYTES, time_max, end: None }
    }

    /// Looks at what came of reading, `count` being how many bytes.
    pub(crate) fn check(
        &mut self,
        cx: &mut Context<'_>,
        read: Poll<io::Result<()>>,
        count: usize,
    ) -> Poll<io::Result<()>> {
        self.missing_bytes = self.missing_bytes.saturating_sub(count);
        if self.missing_bytes == 0 {
            self.end = None;
            return read;
        }
        let end = self.end.get_or_insert_with(|| Box::pin(tokio::time::sleep(self.time_max)));
        if read.is_pending() && end.as_mut().poll(cx).is_ready() {
            let error = io::Error::new(io::ErrorKind::TimedOut, "the caller does not speak");
            return Poll::Ready(Err(error));
        }
        read
    }
}
