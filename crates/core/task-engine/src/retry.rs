//! Trying again: pauses that double, with a jitter that follows from the task, so that a step can be repeated.

use barque_model::{TaskId, Timestamp};

/// First pause.
const PAUSE_MIN_MS: u64 = 500;
/// Longest pause.
const PAUSE_MAX_MS: u64 = 60_000;

/// An action that failed and is to be tried again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Retry {
    /// How often it was tried.
    pub(crate) tries: u32,
    /// Not before this.
    pub(crate) at: Timestamp,
}

/// How long to wait after the `tries`-th failure: doubling, of which up to half is jitter.
pub(crate) fn pause_ms(task: TaskId, tries: u32) -> u64 {
    let full = PAUSE_MIN_MS.saturating_mul(1 << tries.saturating_sub(1).min(16)).min(PAUSE_MAX_MS);
    let mixed = (task.0 as u64 ^ (task.0 >> 64) as u64)
        .wrapping_add(u64::from(tries))
        .wrapping_mul(0x9E37_79B9_7F4A_7C15);
    full / 2 + (mixed >> 32) % (full / 2 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_a_minute_and_stay_within_their_jitter() {
        for (tries, full) in [(1, 500), (2, 1000), (3, 2000), (8, 60_000), (u32::MAX, 60_000)] {
            for task in 0..200 {
                let pause = pause_ms(TaskId(task << 60 | task), tries);
                assert!((full / 2..=full).contains(&pause), "{tries} {pause}");
            }
        }
    }

    #[test]
    fn tasks_do_not_try_again_all_at_once() {
        let pauses: alloc::collections::BTreeSet<u64> =
            (0..100).map(|task| pause_ms(TaskId(task), 4)).collect();
        assert!(pauses.len() > 50, "{}", pauses.len());
    }
}
