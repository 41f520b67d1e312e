//! Counts the failures of each key, and reports a loop's state and alarm.

use crate::error::{Panic, ProviderError};
use crate::skip::Skipped;
use barque_model::Timestamp;
use barque_replica::Replica;
use barque_state::store::Key;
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
    /// The skipped rows, each with the log index at which its pass started, and its failure.
    skipped: BTreeMap<Key, (u64, String)>,
}

impl<K: Clone + Ord + Display> Status<K> {
    pub(super) const fn new(replica: Replica, name: &'static str) -> Self {
        Self { replica, name, streaks: BTreeMap::new(), alarming: BTreeMap::new(), skipped: BTreeMap::new() }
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
            report.failing_count = self.failing_count();

            if let Some(message) = failure {
                report.last_error_at_ms = now.0;
                report.last_error = message;
            } else {
                report.last_success_at_ms = now.0;
            }
        });
    }

    pub(super) fn has_skipped(&self) -> bool {
        !self.skipped.is_empty()
    }

    pub(super) fn record_skipped(&mut self, rows: Skipped, index: u64) {
        for (key, cause) in rows {
            if self.skipped.insert(key.clone(), (index, describe(&key, &cause))).is_none() {
                tracing::warn!(control_loop = self.name, %key, %cause, "skipping a resource");
                self.update_alarm();
            }
        }
    }

    /// Forgets the skipped rows that have been replaced or deleted.
    pub(super) fn review_skipped(&mut self) {
        let count = self.skipped.len();
        if count == 0 {
            return;
        }

        let store = self.replica.with_state(|state| state.store().clone());
        self.skipped.retain(|key, (index, _)| store.get(key).is_some_and(|found| found.version <= *index));

        if self.skipped.len() < count {
            self.replica
                .control_loops()
                .update(self.name, |report| report.failing_count = self.failing_count());
            self.update_alarm();
        }
    }

    fn failing_count(&self) -> u64 {
        (self.streaks.len() + self.skipped.len()) as u64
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

        let message = describe(key, error);
        if error.is::<Panic>() || now.since_ms(*since) >= ALARM_AFTER_MS {
            self.alarming.insert(key.clone(), message.clone());
            self.update_alarm();
        }
        message
    }

    fn update_alarm(&self) {
        let mut failures = self.alarming.values().chain(self.skipped.values().map(|(_, message)| message));
        let message = failures.next().map(|first| match self.alarming.len() + self.skipped.len() {
            1 => format!("the control loop {} fails for {first}", self.name),
            count => format!("the control loop {} fails for {count} resources, such as {first}", self.name),
        });
        self.replica.control_loops().set_alarm(self.name, message);
    }
}

fn describe(key: &impl Display, cause: &impl Display) -> String {
    // The cause may quote a user's input, and ends up on an operator's terminal.
    let message = format!("{key}: {cause}").replace(char::is_control, " ");
    message.chars().take(MESSAGE_CHARS_MAX).collect()
}

impl<K> Drop for Status<K> {
    fn drop(&mut self) {
        self.replica.control_loops().remove(self.name);
    }
}
