//! Notices a read of the state within another one of the same thread. If applying asks for the lock between the two, both wait for each
//! other for ever: that may happen once in a million times, so every nested read of a debug build panics instead.

use std::cell::Cell;

thread_local! {
    static READS: Cell<bool> = const { Cell::new(false) };
}

/// While this lives, its thread reads the state.
pub(crate) struct SingleRead(());

impl SingleRead {
    pub(crate) fn begin() -> Self {
        let reads_already = READS.replace(true);
        debug_assert!(!reads_already, "the state is read within a read of it");
        Self(())
    }
}

impl Drop for SingleRead {
    fn drop(&mut self) {
        READS.set(false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "within a read")]
    fn a_read_within_a_read_is_noticed() {
        drop(SingleRead::begin());
        let _outer = SingleRead::begin();
        let _inner = SingleRead::begin();
    }
}
