//! Counts the failures of each key, and reports a loop's state and alarm.

use crate::error::{Panic, ProviderError};
use barque_model::Timestamp;
use barque_replica::Replica;
use std::collections::BTreeMap;
use std::fmt::Display;

/// How long a key must keep failing to raise the alarm. Shorter streaks come from races and elections.
pub(super) const ALARM_AFTER_MS: u64 = 60_000;
/// Maximum length of a reported failure, which every follower receives with each heartbeat.
const MESSAGE_CHARS_MAX: usize = 400;

/// The reported state of one loop. Dropping it withdraws the report.
pub(super) struct Status<K> {
    replica: Replica,
    name: &'static str,
    /// The number of consecutive failures of each key, and the time of the first.
    streaks: BTreeMap<K, (u32, Timestamp)>,
    /// The last failure of each key that needs an operator.
    alarming: BTreeMap<K, String>,
}

impl<K: Clone + Ord + Display> Status<K> {
    pub(super) const fn new(replica: Replica, name: &'static str) -> Self {
        Self { replica, name, streaks: BTreeMap::new(), alarming: BTreeMap::new() }
    }

    pub(super) fn failures(&self, key: &K) -> u32 {
        self.streaks.get(key).map_or(0, |(count, _)| *count)
    }

    pub(super) fn set_queue_depth(&self, depth: usize) {
        self.replica.control_loops().update(self.name, |report| report.queue_depth = depth as u64);
    }

    pub(super) fn record(&mut self, key: &K, error: Option<&ProviderError>, now: Timestamp) {
        let failure = error.map(|error| self.record_failure(key, error, now));
        if failure.is_none() && self.streaks.remove(key).is_some() && self.alarming.remove(key).is_some() {
            self.update_alarm();
        }

        self.replica.control_loops().update(self.name, |report| {
            report.pass_count += 1;
            report.failing_count = self.streaks.len() as u64;

            if let Some(message) = failure {
                report.last_error_at_ms = now.0;
                report.last_error = message;
            } else {
                report.last_success_at_ms = now.0;
            }
        });
    }

    fn record_failure(&mut self, key: &K, error: &ProviderError, now: Timestamp) -> String {
        let (failures, since) = self.streaks.entry(key.clone()).or_insert((0, now));
        *failures = failures.saturating_add(1);

        // A single failure is usually a race with another change, and a long streak must not fill the log.
        if *failures > 1 && failures.is_power_of_two() {
            tracing::warn!(control_loop = self.name, %key, failures, %error, "a pass failed; retrying");
        } else {
            tracing::debug!(control_loop = self.name, %key, failures, %error, "a pass failed; retrying");
        }

        // The cause may quote a user's input, and ends up on an operator's terminal.
        let message = format!("{key}: {error}").replace(char::is_control, " ");
        let message: String = message.chars().take(MESSAGE_CHARS_MAX).collect();

        if error.is::<Panic>() || now.since_ms(*since) >= ALARM_AFTER_MS {
            self.alarming.insert(key.clone(), message.clone());
            self.update_alarm();
        }
        message
    }

    fn update_alarm(&self) {
        let message = self.alarming.values().next().map(|first| match self.alarming.len() {
            1 => format!("the control loop {} fails for {first}", self.name),
            count => format!("the control loop {} fails for {count} resources, such as {first}", self.name),
        });
        self.replica.control_loops().set_alarm(self.name, message);
    }
}

impl<K> Drop for Status<K> {
    fn drop(&mut self) {
        self.replica.control_loops().remove(self.name);
    }
}
