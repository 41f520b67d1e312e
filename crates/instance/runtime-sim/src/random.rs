//! Deterministic randomness that depends on a seed and a subject, never on the order of calls.

use std::time::Duration;

use sha2::{Digest, Sha256};

use super::config::LatencyRange;

/// A pseudo-random value. The same seed, instance, subject and purpose always produce the same value.
#[derive(Debug, Clone, Copy)]
pub(super) struct Draw(u64);

impl Draw {
    /// Creates a draw. `purpose` makes different draws for one subject independent, and `nth` does the same
    /// for repeated draws.
    pub(super) fn new(seed: u64, instance: &str, subject: &str, purpose: &str, nth: u64) -> Self {
        let mut hash = Sha256::new();
        hash.update(seed.to_be_bytes());
        hash.update(nth.to_be_bytes());
        for text in [instance, subject, purpose] {
            // The length prefix keeps different lists of strings from producing the same input.
            hash.update((text.len() as u64).to_be_bytes());
            hash.update(text);
        }
        let digest = hash.finalize();
        let (first, _) = digest.split_first_chunk::<8>().expect("a SHA-256 digest has 32 bytes");
        Self(u64::from_be_bytes(*first))
    }

    /// Returns `true` with a probability of `permille` in 1000.
    pub(super) fn happens(self, permille: u32) -> bool {
        self.0 % 1000 < u64::from(permille)
    }

    /// Returns a duration within `range`.
    pub(super) fn within(self, range: LatencyRange) -> Duration {
        let width = range.max.saturating_sub(range.min).saturating_add(1);
        Duration::from_millis(range.min.saturating_add(self.0 % width))
    }
}

/// Returns the SHA-256 digest of `subject` as 64 hexadecimal digits.
pub(super) fn digest(subject: &str) -> String {
    hex::encode(Sha256::digest(subject))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_depend_only_on_their_inputs() {
        let draw = |instance: &str, purpose: &str, nth| Draw::new(7, instance, "task/app", purpose, nth).0;
        assert_eq!(draw("i-1", "start", 0), draw("i-1", "start", 0));
        let others = [draw("i-2", "start", 0), draw("i-1", "stop", 0), draw("i-1", "start", 1)];
        assert!(others.iter().all(|other| *other != draw("i-1", "start", 0)));
    }

    #[test]
    fn draws_respect_rates_and_ranges() {
        let draws = |purpose: &'static str| (0..10_000).map(move |nth| Draw::new(1, "i", "t", purpose, nth));
        let failures = draws("fail").filter(|draw| draw.happens(100)).count();
        assert!((850..1150).contains(&failures), "{failures} of 10000 at 100 permille");
        let range = LatencyRange { min: 5, max: 9 };
        assert!(draws("wait").all(|draw| (5..=9).contains(&(draw.within(range).as_millis() as u64))));
        assert!(draws("none").all(|draw| !draw.happens(0) && draw.happens(1000)));
    }
}
