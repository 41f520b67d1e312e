//! Generates IDs and seeds from one seed.

use barque_model::{TaskId, Timestamp};
use barque_rng::Random;

/// A deterministic RNG (SplitMix64). The driver passes fresh entropy with every plan. The time and log index
/// are mixed in, so that a repeated seed still generates different IDs for a different state.
pub(crate) struct Rng {
    rng: Random,
}

impl Rng {
    pub(crate) fn new(seed: u64, now: Timestamp, last_applied: u64) -> Self {
        Self { rng: Random::from_state(seed ^ now.0.rotate_left(24) ^ last_applied.rotate_left(48)) }
    }

    pub(crate) fn next_u64(&mut self) -> u64 {
        self.rng.next_u64()
    }

    pub(crate) fn task_id(&mut self) -> TaskId {
        TaskId(self.rng.next_u128())
    }
}
