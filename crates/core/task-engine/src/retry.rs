//! Exponential retry backoff. The jitter is derived from the task ID, so steps are deterministic.

use barque_model::{TaskId, Timestamp};

/// Initial backoff.
const BACKOFF_MIN_MS: u64 = 500;
/// Maximum backoff.
const BACKOFF_MAX_MS: u64 = 60_000;

/// A failed action that is scheduled for a retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Retry {
    /// Number of attempts so far.
    pub(crate) attempts: u32,
    /// Earliest time of the next attempt.
    pub(crate) at: Timestamp,
}

/// Returns the retry backoff after the given number of failures. It doubles each time, and up to half of it
/// is jitter.
pub(crate) fn backoff_ms(task: TaskId, attempts: u32) -> u64 {
    let full = BACKOFF_MIN_MS.saturating_mul(1 << attempts.saturating_sub(1).min(16)).min(BACKOFF_MAX_MS);
    let mixed = (task.0 as u64 ^ (task.0 >> 64) as u64)
        .wrapping_add(u64::from(attempts))
        .wrapping_mul(0x9E37_79B9_7F4A_7C15);
    full / 2 + (mixed >> 32) % (full / 2 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_to_one_minute_within_jitter() {
        for (attempts, full) in [(1, 500), (2, 1000), (3, 2000), (8, 60_000), (u32::MAX, 60_000)] {
            for task in 0..200 {
                let backoff = backoff_ms(TaskId(task << 60 | task), attempts);
                assert!((full / 2..=full).contains(&backoff), "{attempts} {backoff}");
            }
        }
    }

    #[test]
    fn jitter_differs_between_tasks() {
        let backoffs: alloc::collections::BTreeSet<u64> =
            (0..100).map(|task| backoff_ms(TaskId(task), 4)).collect();
        assert!(backoffs.len() > 50, "{}", backoffs.len());
    }
}
