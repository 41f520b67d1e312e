//! State digests at checkpoints, used to compare masters.

use std::collections::VecDeque;

/// Entries between checkpoints: frequent enough to detect divergence within seconds, at negligible cost.
const CHECKPOINT_INTERVAL_ENTRIES: u64 = 64;
/// Number of checkpoints kept. A master can lag by this many times [`CHECKPOINT_INTERVAL_ENTRIES`] entries
/// and still be compared.
const CHECKPOINTS_MAX: usize = 256;

/// The state digest after an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checkpoint {
    /// Index of the entry.
    pub index: u64,
    /// The state digest.
    pub digest: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Digests {
    checkpoints: VecDeque<Checkpoint>,
}

impl Digests {
    pub(crate) fn record(&mut self, index: u64, digest: u64) {
        if !index.is_multiple_of(CHECKPOINT_INTERVAL_ENTRIES) {
            return;
        }
        if self.checkpoints.len() == CHECKPOINTS_MAX {
            self.checkpoints.pop_front();
        }
        self.checkpoints.push_back(Checkpoint { index, digest });
    }

    /// Discards all checkpoints, which no longer apply after a snapshot installation.
    pub(crate) fn reset(&mut self) {
        self.checkpoints.clear();
    }

    pub(crate) fn newest(&self) -> Option<Checkpoint> {
        self.checkpoints.back().copied()
    }

    pub(crate) fn at(&self, index: u64) -> Option<u64> {
        self.checkpoints
            .iter()
            .find(|checkpoint| checkpoint.index == index)
            .map(|checkpoint| checkpoint.digest)
    }
}
