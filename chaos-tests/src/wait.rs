//! Polls for conditions.

use std::fmt::Display;
use std::time::{Duration, Instant};

/// Interval between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Default timeout. Only a stuck operation takes this long, even on a host that is also compiling.
pub const TIMEOUT: Duration = Duration::from_secs(60);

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
    let started = Instant::now();
    loop {
        let observed = match tokio::time::timeout(timeout, poll()).await {
            Ok(Ok(value)) => return value,
            Ok(Err(observed)) => format!("{observed:#}"),
            Err(_) => "no response".to_owned(),
        };
        assert!(
            started.elapsed() < timeout,
            "timed out after {timeout:?} waiting until: {description}; last observed: {observed}"
        );
        // polls: the caller's condition.
        tokio::time::sleep(POLL_INTERVAL).await;
    }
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
        std::thread::sleep(POLL_INTERVAL);
    }
    true
}
