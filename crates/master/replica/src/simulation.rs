//! The change history for `barque-testkit`'s simulation: the same code as in a master, without Raft.

use crate::history::{Change, CursorExpired, History};
use barque_state::Event;

/// The changes that a simulated master can still serve to watchers.
#[derive(Debug, Default)]
pub struct ChangeHistory {
    history: History,
}

impl ChangeHistory {
    /// Creates a history that starts after `index` and keeps at most `entries_max` changes.
    #[must_use]
    pub fn after_snapshot(index: u64, entries_max: usize) -> Self {
        let mut history = History::default();
        history.entries_max = entries_max;
        history.reset(index);
        Self { history }
    }

    /// Records the events of an applied entry.
    pub fn push(&mut self, index: u64, events: &[Event]) {
        if !events.is_empty() {
            self.history.push(Change { index, events: events.into() });
        }
    }

    /// Returns the next changes after `cursor`.
    ///
    /// # Errors
    ///
    /// Returns [`CursorExpired`] if some of them have been evicted.
    pub fn after(&self, cursor: u64, count_max: usize) -> Result<Vec<Change>, CursorExpired> {
        self.history.after(cursor, count_max)
    }
}
