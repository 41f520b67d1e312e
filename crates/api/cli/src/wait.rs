//! Polls for a condition while showing a progress line.

use crate::error::Error;
use indicatif::{ProgressBar, ProgressStyle};
use std::time::Duration;

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The result of one poll.
pub(crate) enum Progress<T> {
    /// The condition holds.
    Reached(T),
    /// The condition does not hold yet. Carries a progress message.
    NotYet(String),
}

/// Polls until the condition holds, for at most `timeout_s` seconds. Polling outlasts an election or a master's restart.
pub(crate) async fn until<T>(
    timeout_s: u64,
    quiet: bool,
    mut poll: impl AsyncFnMut() -> Result<Progress<T>, Error>,
) -> Result<T, Error> {
    let spinner = if quiet { ProgressBar::hidden() } else { ProgressBar::new_spinner() };
    if let Ok(style) = ProgressStyle::with_template("{spinner} {msg} ({elapsed})") {
        spinner.set_style(style);
    }
    spinner.enable_steady_tick(Duration::from_millis(100));
    let deadline = tokio::time::Instant::now() + Duration::from_secs(timeout_s);
    loop {
        let last = match poll().await {
            Ok(Progress::Reached(reached)) => {
                spinner.finish_and_clear();
                return Ok(reached);
            }
            Ok(Progress::NotYet(message)) => message,
            Err(Error::Rpc { status }) if is_transient(&status) => status.message().to_owned(),
            Err(error) => return Err(error),
        };
        if tokio::time::Instant::now() >= deadline {
            spinner.finish_and_clear();
            return Err(Error::NotReached(format!("timed out after {timeout_s} seconds: {last}")));
        }
        spinner.set_message(last);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn is_transient(status: &tonic::Status) -> bool {
    // Only a status that tonic has made from a broken connection has a source.
    status.code() == tonic::Code::Unavailable || std::error::Error::source(status).is_some()
}
