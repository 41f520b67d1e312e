//! Raises the alarms for failed and overdue backups.

use crate::error::BackupError;
use crate::name::StoredBackup;
use barque_model::Timestamp;
use barque_replica::{AlarmKind, Alarms};
use std::time::Duration;
use tokio::time::Instant;

/// A backup is overdue one interval after it became due, within these bounds.
const GRACE_MIN: Duration = Duration::from_secs(60);
const GRACE_MAX: Duration = Duration::from_secs(60 * 60);

/// The backup attempts of this master that have not succeeded.
#[derive(Debug, Clone, Default)]
pub(crate) struct Attempts {
    failure: Option<Failure>,
    /// Since when this leader has been unable to confirm that the store has a current backup.
    due_since: Option<Instant>,
    /// When this follower first and last saw that the leader owes a backup.
    leader_due: Option<(Instant, Instant)>,
}

#[derive(Debug, Clone)]
struct Failure {
    at: Timestamp,
    cause: String,
    is_scheduled: bool,
}

impl Attempts {
    /// Records the start of a schedule check. A store that hangs makes the backup overdue.
    pub(crate) fn begin_check(&mut self, now: Instant) {
        self.due_since.get_or_insert(now);
    }

    /// Records that this master owes no scheduled backup: the store has a current one, or another master leads.
    pub(crate) fn clear_scheduled(&mut self) {
        self.due_since = None;
        self.failure.take_if(|failure| failure.is_scheduled);
    }

    /// Records whether a backup is due while another master leads.
    pub(crate) fn observe_leader(&mut self, is_due: bool, now: Instant) {
        self.leader_due = is_due.then(|| (self.leader_due.map_or(now, |(first, _)| first), now));
    }

    /// Records a failed attempt. Returns whether its cause is new.
    pub(crate) fn record_failure(&mut self, error: &BackupError, is_scheduled: bool, at: Timestamp) -> bool {
        // A missing quorum has an alarm of its own.
        if matches!(error, BackupError::NotReady(_)) {
            return true;
        }
        let cause = error.to_string();
        let previous = self.failure.replace(Failure { at, cause: cause.clone(), is_scheduled });
        previous.is_none_or(|previous| previous.cause != cause)
    }

    /// Returns whether a requested backup has failed. Any master's later backup ends that alarm.
    pub(crate) fn has_failed_request(&self) -> bool {
        self.failure.as_ref().is_some_and(|failure| !failure.is_scheduled)
    }

    /// Clears the failure if a complete backup was created between it and `now`.
    pub(crate) fn observe(&mut self, stored: &[StoredBackup], now: Timestamp) {
        let mut complete = stored.iter().filter(|backup| backup.is_complete());
        self.failure
            .take_if(|failure| complete.any(|backup| (failure.at..=now).contains(&backup.created_at)));
    }

    /// Raises or clears both alarms.
    pub(crate) fn publish(&self, alarms: &Alarms, master: &str, interval: Option<Duration>) {
        let failed =
            |failure: &Failure| format!("the last backup on master {master} failed: {}", failure.cause);
        alarms.set(AlarmKind::BackupFailed, self.failure.as_ref().map(failed));
        let overdue = |late: Duration| {
            format!("the scheduled backup on master {master} is overdue by {} min", late.as_secs() / 60)
        };
        let late = interval.and_then(|interval| self.overdue_by(interval, Instant::now()));
        let missing = interval.is_some_and(|interval| self.is_leader_overdue(interval)).then(|| {
            format!(
                "master {master} finds no current backup: check that all masters have the same [backup] table"
            )
        });
        alarms.set(AlarmKind::BackupOverdue, late.map(overdue).or(missing));
    }

    fn is_leader_overdue(&self, interval: Duration) -> bool {
        self.leader_due.is_some_and(|(first, last)| last - first >= interval.clamp(GRACE_MIN, GRACE_MAX))
    }

    fn overdue_by(&self, interval: Duration, now: Instant) -> Option<Duration> {
        let late = now.duration_since(self.due_since?);
        (late >= interval.clamp(GRACE_MIN, GRACE_MAX)).then_some(late)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_is_overdue_after_the_grace_period() {
        let mut attempts = Attempts::default();
        let start = Instant::now();
        let day = 24 * GRACE_MAX;
        attempts.begin_check(start);
        attempts.begin_check(start + GRACE_MIN);
        assert_eq!(attempts.overdue_by(day, start + GRACE_MIN), None);
        assert_eq!(attempts.overdue_by(day, start + GRACE_MAX), Some(GRACE_MAX));
        attempts.clear_scheduled();
        assert_eq!(attempts.overdue_by(day, start + day), None);
    }

    #[test]
    fn follower_notices_a_leader_without_a_schedule() {
        let mut attempts = Attempts::default();
        let start = Instant::now();
        for (is_due, graces, is_overdue) in
            [(true, 0, false), (true, 1, true), (false, 2, false), (true, 3, false)]
        {
            attempts.observe_leader(is_due, start + GRACE_MAX * graces);
            attempts.clear_scheduled();
            assert_eq!(attempts.is_leader_overdue(24 * GRACE_MAX), is_overdue, "{graces}");
        }
    }

    #[test]
    fn failed_request_ends_only_with_a_later_backup() {
        let stored =
            |at| [StoredBackup { name: String::new(), created_at: Timestamp(at), index: 1, size_bytes: 1 }];
        let mut attempts = Attempts::default();
        assert!(attempts.record_failure(&BackupError::WrongSecret, false, Timestamp(10)));
        attempts.clear_scheduled();
        attempts.observe(&stored(5), Timestamp(20));
        attempts.observe(&stored(99), Timestamp(20));
        assert!(attempts.has_failed_request());
        attempts.observe(&stored(15), Timestamp(20));
        assert!(!attempts.has_failed_request());
    }
}
