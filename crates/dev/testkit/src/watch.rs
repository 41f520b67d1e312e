//! Simulated watchers, each of which polls random masters with its own cursor.

use crate::world::{Event, World};

/// Number of watchers.
pub(crate) const WATCHERS: usize = 2;
/// Number of changes that masters retain. Small, so that some cursors expire.
pub(crate) const CHANGES_KEPT: usize = 40;

impl World {
    /// Polls for new changes and schedules the next poll.
    pub(crate) fn watch(&mut self, watcher: usize) {
        let wait = self.random.within(50..3000);
        self.schedule(wait, Event::Watch(watcher));
        let master = self.any_master();
        let count_max = 1 + watcher * 20;
        let Some(mut cursor) = self.cursors.get(watcher).copied().filter(|_| self.masters[master].is_up())
        else {
            return;
        };
        match self.masters[master].changes.after(cursor, count_max) {
            Ok(changes) => {
                for change in changes {
                    self.check_watch(cursor, change.index, change.events.len());
                    cursor = change.index;
                }
            }
            // The cursor has expired, so the watcher relists and resumes from the current index.
            Err(_) => cursor = self.masters[master].state.last_applied(),
        }
        self.cursors[watcher] = cursor;
    }
}
