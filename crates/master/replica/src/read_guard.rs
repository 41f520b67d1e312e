//! Detects nested reads of the state on one thread. They deadlock if apply requests the lock in between,
//! which is rare, so debug builds panic on every nested read instead.

use std::cell::Cell;

thread_local! {
    static IS_READING: Cell<bool> = const { Cell::new(false) };
}

/// Marks the current thread as reading the state until dropped.
pub(crate) struct ReadGuard(());

impl ReadGuard {
    pub(crate) fn begin() -> Self {
        let was_reading = IS_READING.replace(true);
        debug_assert!(!was_reading, "nested read of the state");
        Self(())
    }
}

impl Drop for ReadGuard {
    fn drop(&mut self) {
        IS_READING.set(false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "nested read")]
    fn nested_read_panics() {
        drop(ReadGuard::begin());
        let _outer = ReadGuard::begin();
        let _inner = ReadGuard::begin();
    }
}
