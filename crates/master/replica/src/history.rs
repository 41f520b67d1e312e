//! Recently applied changes, for watchers that resume from an index.

use barque_buggify::buggify;
use barque_state::Event;
use std::collections::VecDeque;
use std::sync::Arc;
use thiserror::Error;

/// Maximum number of entries whose events are kept. A watcher that falls further behind must list again. At
/// 5,000 entries per second this covers several seconds.
pub(crate) const ENTRIES_MAX: usize = 32_768;
/// Maximum number of events across all entries; one report batch from a large instance produces thousands. At
/// about 200 bytes each, this limits memory to about 50 MB.
const EVENTS_MAX: usize = 262_144;

/// The events produced by one entry.
#[derive(Debug, Clone)]
pub struct Change {
    /// Index of the entry.
    pub index: u64,
    /// The events, in order. May be empty.
    pub events: Arc<[Event]>,
}

/// The changes after the cursor have been evicted. List again, then watch from the list's index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "cursor {after} has expired: the oldest retained change follows {oldest}; list again and watch \
     from there"
)]
pub struct CursorExpired {
    /// The requested cursor.
    pub after: u64,
    /// The oldest cursor that can still be served.
    pub oldest: u64,
}

/// A bounded list of changes. `complete_after` is the oldest cursor that it can serve.
#[derive(Debug)]
pub(crate) struct History {
    pub(crate) entries_max: usize,
    changes: VecDeque<Change>,
    /// Total number of events in `changes`.
    event_count: usize,
    complete_after: u64,
}

impl Default for History {
    fn default() -> Self {
        Self { entries_max: ENTRIES_MAX, changes: VecDeque::new(), event_count: 0, complete_after: 0 }
    }
}

impl History {
    /// Appends a change and evicts the oldest ones beyond the limits. The newest is always kept.
    pub(crate) fn push(&mut self, change: Change) {
        self.event_count += change.events.len();
        self.changes.push_back(change);
        while self.changes.len() > 1
            && (self.changes.len() > self.entries_max || self.event_count > EVENTS_MAX)
            && let Some(oldest) = self.changes.pop_front()
        {
            self.event_count -= oldest.events.len();
            self.complete_after = oldest.index;
        }
    }

    /// Discards all changes after a snapshot installation at `index`.
    pub(crate) fn reset(&mut self, index: u64) {
        self.changes.clear();
        self.event_count = 0;
        self.complete_after = index;
    }

    pub(crate) fn after(&self, after: u64, count_max: usize) -> Result<Vec<Change>, CursorExpired> {
        // A cursor at the newest change cannot have expired.
        let is_behind = self.changes.back().is_some_and(|newest| newest.index > after);
        if is_behind && buggify!(DropsChangeHistory) {
            return Err(CursorExpired { after, oldest: after + 1 });
        }
        Ok(self.since(after)?.take(count_max).cloned().collect())
    }

    pub(crate) fn since(&self, after: u64) -> Result<impl Iterator<Item = &Change> + Clone, CursorExpired> {
        if after < self.complete_after {
            return Err(CursorExpired { after, oldest: self.complete_after });
        }
        let start = self.changes.partition_point(|change| change.index <= after);
        Ok(self.changes.range(start..))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(index: u64) -> Change {
        Change { index, events: Arc::new([]) }
    }

    fn indexes(history: &History, after: u64, count_max: usize) -> Result<Vec<u64>, CursorExpired> {
        history.after(after, count_max).map(|changes| changes.iter().map(|change| change.index).collect())
    }

    #[test]
    fn returns_changes_in_order_without_gaps() {
        let mut history = History::default();
        for index in 1..=5 {
            history.push(change(index));
        }
        assert_eq!(indexes(&history, 0, 10), Ok(vec![1, 2, 3, 4, 5]));
        assert_eq!(indexes(&history, 3, 10), Ok(vec![4, 5]));
        assert_eq!(indexes(&history, 1, 2), Ok(vec![2, 3]));
        assert_eq!(indexes(&history, 5, 2), Ok(vec![]));
    }

    #[test]
    fn cursor_before_history_expires() {
        let mut history = History::default();
        for index in 1..=ENTRIES_MAX as u64 + 2 {
            history.push(change(index));
        }
        assert_eq!(indexes(&history, 1, 1), Err(CursorExpired { after: 1, oldest: 2 }));
        assert_eq!(indexes(&history, 2, 1), Ok(vec![3]));
    }

    #[test]
    fn bounds_total_event_count() {
        let events: Arc<[Event]> = vec![Event::FeatureLevelRaised(1); EVENTS_MAX / 2].into();
        let mut history = History::default();
        for index in 1..=3 {
            history.push(Change { index, events: Arc::clone(&events) });
        }
        assert_eq!(indexes(&history, 0, 9), Err(CursorExpired { after: 0, oldest: 1 }));
        assert_eq!(indexes(&history, 1, 9), Ok(vec![2, 3]));
        let huge: Arc<[Event]> = vec![Event::FeatureLevelRaised(1); EVENTS_MAX + 1].into();
        history.push(Change { index: 4, events: huge });
        assert_eq!(
            indexes(&history, 3, 9),
            Ok(vec![4]),
            "the newest change should be kept regardless of its size"
        );
    }

    #[test]
    fn snapshot_expires_earlier_cursors() {
        let mut history = History::default();
        history.push(change(1));
        history.reset(100);
        assert_eq!(indexes(&history, 99, 1), Err(CursorExpired { after: 99, oldest: 100 }));
        assert_eq!(indexes(&history, 100, 1), Ok(vec![]));
    }
}
