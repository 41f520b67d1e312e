//! Ids and seeds drawn from one seed.

use barque_model::{TaskId, Timestamp};

/// A deterministic source (SplitMix64). The driver passes fresh entropy with every plan; time and log index are mixed
/// in, so that even a driver that repeats a seed draws other ids for another state.
pub(crate) struct Draw {
    word: u64,
}

impl Draw {
    pub(crate) fn new(seed: u64, now: Timestamp, last_applied: u64) -> Self {
        Self { word: seed ^ now.0.rotate_left(24) ^ last_applied.rotate_left(48) }
    }

    pub(crate) fn number(&mut self) -> u64 {
        self.word = self.word.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.word ^ (self.word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub(crate) fn task_id(&mut self) -> TaskId {
        TaskId(u128::from(self.number()) << 64 | u128::from(self.number()))
    }
}
