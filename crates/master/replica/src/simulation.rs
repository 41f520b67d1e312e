//! What this crate remembers for watchers, for the simulated world of `barque-testkit`: the same code as in a master, without Raft.

use crate::history::{Change, CursorExpired, History};
use barque_state::Event;

/// The changes that a master can still tell of.
#[derive(Debug, Default)]
pub struct Memory {
    history: History,
}

impl Memory {
    /// One that keeps so many changes at the most, and knows none up to `index`.
    #[must_use]
    pub fn after_snapshot(index: u64, entries_max: usize) -> Self {
        let mut history = History::default();
        history.entries_max = entries_max;
        history.reset(index);
        Self { history }
    }

    /// An entry was applied, and this happened.
    pub fn push(&mut self, index: u64, events: &[Event]) {
        if !events.is_empty() {
            self.history.push(Change { index, events: events.into() });
        }
    }

    /// The next changes after a cursor.
    ///
    /// # Errors
    /// [`CursorExpired`] if some of them are forgotten.
    pub fn after(&self, cursor: u64, count_max: usize) -> Result<Vec<Change>, CursorExpired> {
        self.history.after(cursor, count_max)
    }
}
