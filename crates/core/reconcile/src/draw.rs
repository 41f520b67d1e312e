//! Ids and seeds drawn from one seed.

use barque_model::{TaskId, Timestamp};
use barque_rng::Random;

/// A deterministic source (SplitMix64). The driver passes fresh entropy with every plan; time and log index are mixed
/// in, so that even a driver that repeats a seed draws other ids for another state.
pub(crate) struct Draw {
    rng: Random,
}

impl Draw {
    pub(crate) fn new(seed: u64, now: Timestamp, last_applied: u64) -> Self {
        Self { rng: Random::from_state(seed ^ now.0.rotate_left(24) ^ last_applied.rotate_left(48)) }
    }

    pub(crate) fn number(&mut self) -> u64 {
        self.rng.next_u64()
    }

    pub(crate) fn task_id(&mut self) -> TaskId {
        TaskId(self.rng.next_u128())
    }
}
