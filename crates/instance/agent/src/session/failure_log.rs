//! Limits the log lines about masters that the agent cannot connect to.

use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Time between reminders about a failure that persists.
const REMINDER_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// Maximum number of remembered failures. A reason comes from the master and may differ each time.
const FAILURES_MAX: usize = 64;

/// The failures that have been logged, by master and reason.
#[derive(Debug, Default)]
pub struct FailureLog(BTreeMap<(String, String), Instant>);

impl FailureLog {
    /// Returns whether a failure should be logged: it is new, or a reminder is due. `master` is empty for a request that
    /// was sent to all masters.
    pub fn is_due(&mut self, master: &str, reason: &str, now: Instant) -> bool {
        self.0.retain(|_, logged_at| now.duration_since(*logged_at) < REMINDER_INTERVAL);
        let key = (master.to_owned(), reason.to_owned());
        let is_due = self.0.len() < FAILURES_MAX && !self.0.contains_key(&key);
        if is_due {
            self.0.insert(key, now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_failure_is_logged_only_as_a_reminder() {
        let mut log = FailureLog::default();
        let start = Instant::now();
        assert!(log.is_due("a", "refused", start) && log.is_due("b", "refused", start));
        assert!(log.is_due("a", "timed out", start));
        assert!(!log.is_due("a", "refused", start + REMINDER_INTERVAL / 2));
        assert!(log.is_due("a", "refused", start + REMINDER_INTERVAL));
    }
}
