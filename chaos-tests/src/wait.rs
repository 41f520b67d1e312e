//! Waiting until something is so.

use std::fmt::Display;
use std::time::{Duration, Instant};

/// How often a condition is looked at.
const LOOK: Duration = Duration::from_millis(20);
/// Nothing here takes so long unless it is stuck, even on a machine that compiles at the same time.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Looks until `look` gives a value; its errors say what is there instead.
///
/// # Panics
/// After `patience`, with what was waited for and what was there instead.
pub async fn until<T, E: Display>(
    what: &str,
    patience: Duration,
    mut look: impl AsyncFnMut() -> Result<T, E>,
) -> T {
    let begun = Instant::now();
    loop {
        let instead = match tokio::time::timeout(patience, look()).await {
            Ok(Ok(value)) => return value,
            Ok(Err(instead)) => format!("{instead:#}"),
            Err(_) => "no answer at all".to_owned(),
        };
        assert!(begun.elapsed() < patience, "not within {patience:?}: {what}; instead: {instead}");
        // polls: the condition of the caller.
        tokio::time::sleep(LOOK).await;
    }
}

/// The same outside of async code, such as in destructors; tells whether it came true.
pub fn blocking(patience: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let begun = Instant::now();
    while !holds() {
        if begun.elapsed() > patience {
            return false;
        }
        // polls: the condition of the caller.
        std::thread::sleep(LOOK);
    }
    true
}
