//! Chance that follows from a seed and from whom it concerns, never from the order of calls.

use std::time::Duration;

use sha2::{Digest, Sha256};

use super::config::Span;

/// One draw: the same seed, machine, subject and purpose always give the same.
#[derive(Debug, Clone, Copy)]
pub(super) struct Draw(u64);

impl Draw {
    /// `purpose` keeps the draws of one subject independent of each other; `nth` those of its repetitions.
    pub(super) fn new(seed: u64, instance: &str, subject: &str, purpose: &str, nth: u64) -> Self {
        let mut hash = Sha256::new();
        hash.update(seed.to_be_bytes());
        hash.update(nth.to_be_bytes());
        for text in [instance, subject, purpose] {
            // With its length first, no two different lists of texts are hashed alike.
            hash.update((text.len() as u64).to_be_bytes());
            hash.update(text);
        }
        let digest = hash.finalize();
        let (first, _) = digest.split_first_chunk::<8>().expect("a SHA-256 has 32 bytes");
        Self(u64::from_be_bytes(*first))
    }

    /// True for `permille` of 1000 draws.
    pub(super) fn happens(self, permille: u32) -> bool {
        self.0 % 1000 < u64::from(permille)
    }

    /// A duration of `span`.
    pub(super) fn within(self, span: Span) -> Duration {
        let width = span.max.saturating_sub(span.min).saturating_add(1);
        Duration::from_millis(span.min.saturating_add(self.0 % width))
    }
}

/// 64 hexadecimal digits that follow from `subject`.
pub(super) fn digest(subject: &str) -> String {
    hex::encode(Sha256::digest(subject))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_depend_on_whom_they_concern_and_on_nothing_else() {
        let draw = |instance: &str, purpose: &str, nth| Draw::new(7, instance, "task/app", purpose, nth).0;
        assert_eq!(draw("i-1", "start", 0), draw("i-1", "start", 0));
        let others = [draw("i-2", "start", 0), draw("i-1", "stop", 0), draw("i-1", "start", 1)];
        assert!(others.iter().all(|other| *other != draw("i-1", "start", 0)));
    }

    #[test]
    fn rates_and_spans_are_kept() {
        let draws = |purpose: &'static str| (0..10_000).map(move |nth| Draw::new(1, "i", "t", purpose, nth));
        let failures = draws("fail").filter(|draw| draw.happens(100)).count();
        assert!((850..1150).contains(&failures), "{failures} of 10000 at 100 permille");
        let span = Span { min: 5, max: 9 };
        assert!(draws("wait").all(|draw| (5..=9).contains(&(draw.within(span).as_millis() as u64))));
        assert!(draws("none").all(|draw| !draw.happens(0) && draw.happens(1000)));
    }
}
