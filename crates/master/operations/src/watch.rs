//! Changes, as watchers get them.

use crate::Operations;
use barque_replica::{Change, CursorExpired};
use tokio::sync::watch;

/// Changes handed over at once at most.
const BATCH: usize = 256;

/// A cursor over the changes of the state, in the order of the log, without gaps.
#[derive(Debug)]
pub struct Watch {
    operations: Operations,
    applied: watch::Receiver<u64>,
    after: u64,
}

impl Operations {
    /// Changes after a log index; `None` means from now on.
    #[must_use]
    pub fn watch(&self, after: Option<u64>) -> Watch {
        let applied = self.replica().applied();
        let after = after.unwrap_or_else(|| *applied.borrow());
        Watch { operations: self.clone(), applied, after }
    }
}

impl Watch {
    /// Index up to which everything was handed over.
    #[must_use]
    pub fn cursor(&self) -> u64 {
        self.after
    }

    /// The next changes: at least one entry's, as soon as there are any. `None` when this master stops.
    ///
    /// # Errors
    /// [`CursorExpired`] when the history after the cursor is gone.
    pub async fn next(&mut self) -> Result<Option<Vec<Change>>, CursorExpired> {
        loop {
            let applied = *self.applied.borrow_and_update();
            let changes = self.operations.replica().changes_after(self.after, BATCH)?;
            if let Some(last) = changes.last() {
                self.after = last.index;
                return Ok(Some(changes));
            }
            // Entries without events leave no change; the cursor may still pass them.
            self.after = self.after.max(applied);
            tokio::select! {
                changed = self.applied.changed() => if changed.is_err() { return Ok(None) },
                _ = self.operations.replica().halted() => return Ok(None),
            }
        }
    }
}
