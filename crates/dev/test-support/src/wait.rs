//! Polls for conditions.
//!
//! A wait expires by the real clock. If tokio's clock is paused, each poll advances it, and a condition that
//! awaits I/O is cancelled and polled again.

use std::fmt::Display;
use std::net::TcpListener;
use std::time::{Duration, Instant};

/// The interval between polls doubles from the minimum to the maximum, because most in-process conditions hold
/// within milliseconds.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(2);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(20);
/// Default timeout. Only a stuck operation takes this long, even on a host that is also compiling.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Paces a polling loop. Prefer [`until`], except in a future that must be `Send`, which the compiler cannot prove
/// for an async closure that borrows.
pub struct Retries<'a> {
    description: &'a str,
    timeout: Duration,
    started: Instant,
    interval: Duration,
}

impl<'a> Retries<'a> {
    /// Starts the timeout.
    pub fn new(description: &'a str, timeout: Duration) -> Self {
        Self { description, timeout, started: Instant::now(), interval: POLL_INTERVAL_MIN }
    }

    /// Waits until the next poll is due.
    ///
    /// # Panics
    ///
    /// Panics after the timeout, with the description and `observed`.
    pub async fn pause(&mut self, observed: &str) {
        let Self { description, timeout, started, interval } = *self;
        assert!(
            started.elapsed() < timeout,
            "timed out after {timeout:?} waiting until: {description}; last observed: {observed}"
        );

        // polls: the caller's condition.
        tokio::time::sleep(interval).await;
        self.interval = POLL_INTERVAL_MAX.min(2 * interval);
    }
}

/// Polls `poll` until it returns a value. Its errors describe the state observed instead.
///
/// # Panics
///
/// Panics after `timeout`, with `description` and the last observed state.
pub async fn until<T, E: Display>(
    description: &str,
    timeout: Duration,
    mut poll: impl AsyncFnMut() -> Result<T, E>,
) -> T {
    let mut retries = Retries::new(description, timeout);
    loop {
        let observed = match tokio::time::timeout(timeout, poll()).await {
            Ok(Ok(value)) => return value,
            Ok(Err(observed)) => format!("{observed:#}"),
            Err(_) => "no response".to_owned(),
        };
        retries.pause(&observed).await;
    }
}

/// Polls `condition` until it holds.
///
/// # Panics
///
/// Panics after [`TIMEOUT`].
pub async fn until_true(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    until(description, TIMEOUT, async move || condition().await.then_some(()).ok_or(false)).await;
}

/// Polls `find` until it returns a value.
///
/// # Panics
///
/// Panics after [`TIMEOUT`].
pub async fn until_some<T>(description: &str, mut find: impl FnMut() -> Option<T>) -> T {
    until(description, TIMEOUT, async move || find().ok_or("none")).await
}

/// Binds `address` as soon as its previous owner, such as a stopping server, has released it.
///
/// # Panics
///
/// Panics after [`TIMEOUT`].
pub async fn until_bound(address: &str) -> TcpListener {
    until(&format!("{address} is free"), TIMEOUT, async || TcpListener::bind(address)).await
}

/// Blocking variant of [`until`], for destructors and other synchronous code. Returns whether the condition
/// became true.
pub fn blocking(timeout: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let started = Instant::now();
    while !condition() {
        if started.elapsed() > timeout {
            return false;
        }
        // polls: the caller's condition.
        std::thread::sleep(POLL_INTERVAL_MAX);
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[should_panic(expected = "waiting until: the task runs; last observed: PENDING")]
    async fn timeout_reports_last_observation() {
        until("the task runs", Duration::ZERO, async || Err::<(), _>("PENDING")).await;
    }

    #[tokio::test(start_paused = true)]
    async fn paused_clock_does_not_expire_wait() {
        let started = tokio::time::Instant::now();
        until_true("tokio's clock has passed the timeout", async || started.elapsed() > 2 * TIMEOUT).await;
    }
}
