//! Digests of the state at checkpoints, to compare masters.

use std::collections::VecDeque;

/// A checkpoint each so many entries: often enough to notice a difference within seconds, rare enough to cost nothing.
const EVERY_ENTRIES: u64 = 64;
/// Checkpoints kept: a master may lag by so many times [`EVERY_ENTRIES`] and still be compared.
const KEPT: usize = 256;

/// The digest of the state after an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checkpoint {
    /// Index of the entry.
    pub index: u64,
    /// The digest.
    pub digest: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Digests {
    kept: VecDeque<Checkpoint>,
}

impl Digests {
    pub(crate) fn note(&mut self, index: u64, digest: u64) {
        if !index.is_multiple_of(EVERY_ENTRIES) {
            return;
        }
        if self.kept.len() == KEPT {
            self.kept.pop_front();
        }
        self.kept.push_back(Checkpoint { index, digest });
    }

    /// After a snapshot was installed, what was noted before speaks of a state that is no more.
    pub(crate) fn reset(&mut self) {
        self.kept.clear();
    }

    pub(crate) fn newest(&self) -> Option<Checkpoint> {
        self.kept.back().copied()
    }

    pub(crate) fn at(&self, index: u64) -> Option<u64> {
        self.kept.iter().find(|checkpoint| checkpoint.index == index).map(|checkpoint| checkpoint.digest)
    }
}
