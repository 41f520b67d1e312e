//! Waiting until something is so, with a line that says how far it is.

use crate::error::Error;
use indicatif::{ProgressBar, ProgressStyle};
use std::time::Duration;

/// How often to look.
const LOOK: Duration = Duration::from_millis(200);

/// Where something stands.
pub(crate) enum Progress<T> {
    /// It is so.
    Reached(T),
    /// Not yet; in words how far it is.
    NotYet(String),
}

/// Looks until it is so, for at most `timeout_s` seconds.
pub(crate) async fn until<T>(
    timeout_s: u64,
    quiet: bool,
    mut look: impl AsyncFnMut() -> Result<Progress<T>, Error>,
) -> Result<T, Error> {
    let line = if quiet { ProgressBar::hidden() } else { ProgressBar::new_spinner() };
    if let Ok(style) = ProgressStyle::with_template("{spinner} {msg} ({elapsed})") {
        line.set_style(style);
    }
    line.enable_steady_tick(Duration::from_millis(100));
    let deadline = tokio::time::Instant::now() + Duration::from_secs(timeout_s);
    loop {
        let last = match look().await? {
            Progress::Reached(reached) => {
                line.finish_and_clear();
                return Ok(reached);
            }
            Progress::NotYet(words) => words,
        };
        if tokio::time::Instant::now() >= deadline {
            line.finish_and_clear();
            return Err(Error::NotReached(format!("not reached within {timeout_s} seconds: {last}")));
        }
        line.set_message(last);
        tokio::time::sleep(LOOK).await;
    }
}
