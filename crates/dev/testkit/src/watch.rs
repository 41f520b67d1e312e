//! People who follow what happens: each with a cursor, at whichever master answers.

use crate::world::{Event, World};

/// How many there are.
pub(crate) const WATCHERS: usize = 2;
/// So few changes are kept by masters here that some watchers come too late.
pub(crate) const CHANGES_KEPT: usize = 40;

impl World {
    /// A watcher asks what is new, and will ask again.
    pub(crate) fn watch(&mut self, watcher: usize) {
        let wait = self.random.within(50..3000);
        self.after(wait, Event::Watch(watcher));
        let (master, count_max) = (self.any_master(), 1 + watcher * 20);
        let Some(mut cursor) = self.cursors.get(watcher).copied().filter(|_| self.masters[master].is_up())
        else {
            return;
        };
        match self.masters[master].memory.after(cursor, count_max) {
            Ok(changes) => {
                for change in changes {
                    self.check_told(cursor, change.index, change.events.len());
                    cursor = change.index;
                }
            }
            // Whoever comes too late looks at everything, and goes on from there.
            Err(_) => cursor = self.masters[master].state.last_applied(),
        }
        self.cursors[watcher] = cursor;
    }
}
