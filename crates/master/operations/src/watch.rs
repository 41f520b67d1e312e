//! Streams state changes to watchers.

use crate::Operations;
use barque_replica::{Change, CursorExpired};
use tokio::sync::watch;

/// Maximum number of changes returned at once.
const BATCH_MAX: usize = 256;

/// A cursor over state changes, in log order and without gaps.
#[derive(Debug)]
pub struct Watch {
    operations: Operations,
    applied: watch::Receiver<u64>,
    after: u64,
}

impl Operations {
    /// Watches the changes after a log index. `None` starts at the current index.
    #[must_use]
    pub fn watch(&self, after: Option<u64>) -> Watch {
        let applied = self.replica().applied();
        let after = after.unwrap_or_else(|| *applied.borrow());
        Watch { operations: self.clone(), applied, after }
    }
}

impl Watch {
    /// Returns the log index up to which all changes have been delivered.
    #[must_use]
    pub fn cursor(&self) -> u64 {
        self.after
    }

    /// Waits for the changes of at least one log entry. Returns `None` when this master stops.
    ///
    /// # Errors
    ///
    /// Returns [`CursorExpired`] if the changes after the cursor are no longer retained.
    pub async fn next(&mut self) -> Result<Option<Vec<Change>>, CursorExpired> {
        loop {
            let applied = *self.applied.borrow_and_update();
            let changes = self.operations.replica().changes_after(self.after, BATCH_MAX)?;
            if let Some(last) = changes.last() {
                self.after = last.index;
                return Ok(Some(changes));
            }
            // Entries without events produce no change, but the cursor can still advance past them.
            self.after = self.after.max(applied);
            tokio::select! {
                changed = self.applied.changed() => if changed.is_err() { return Ok(None) },
                _ = self.operations.replica().halted() => return Ok(None),
            }
        }
    }
}
