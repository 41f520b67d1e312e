//! Idle timers that cost one store per event.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep_until};

/// Measures idle time by sampling a flag, so that data in transit neither reads the clock nor moves a timer.
///
/// A timeout never expires early. It is late by at most a quarter of its length or two seconds, whichever is less.
pub(crate) struct IdleTimer {
    sleep: Pin<Box<Sleep>>,
    last_active: Instant,
}

impl IdleTimer {
    pub(crate) fn new(now: Instant, timeout: Duration) -> Self {
        Self { sleep: Box::pin(sleep_until(now + period(timeout))), last_active: now }
    }

    /// Waits for the next sample, and returns whether `was_active` has been false for the whole timeout.
    pub(crate) fn poll_sample(
        &mut self,
        context: &mut Context<'_>,
        timeout: Duration,
        was_active: impl FnOnce() -> bool,
    ) -> Poll<bool> {
        ready!(self.sleep.as_mut().poll(context));
        let now = Instant::now();
        self.sleep.as_mut().reset(now + period(timeout));
        if was_active() {
            self.last_active = now;
        }
        Poll::Ready(now - self.last_active >= timeout)
    }
}

fn period(timeout: Duration) -> Duration {
    (timeout / 8).clamp(Duration::from_millis(10), Duration::from_secs(1))
}
