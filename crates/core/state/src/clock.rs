//! A master's time source.
//!
//! The state's clock is monotonic and any master may advance it. A master whose clock was a minute ahead
//! would leave a minute in which delays measured by the state do not elapse. A master whose clock is behind
//! the state's therefore continues from the state's time at half speed until its own clock catches up: delays
//! take at most twice as long and never stall.
//!
//! A master uses its own wall clock only while that agrees with the [`majority_time`], so a minority cannot move
//! the state's clock.

use alloc::vec::Vec;
use barque_model::Timestamp;

/// Two clocks agree if they differ by at most this much. It exceeds the error of a reading over any supported link.
pub const SKEW_MS_MAX: u64 = 5000;

/// Returns the latest time that a `majority` of the voters' clocks has reached, or `own` if it agrees with that.
///
/// With fewer `readings`, the earliest one counts, because only a clock that is ahead does lasting harm.
#[must_use]
pub fn majority_time(own: Timestamp, mut readings: Vec<Timestamp>, majority: usize) -> Timestamp {
    readings.sort_unstable();
    let reached = readings.get(readings.len().saturating_sub(majority)).copied();

    reached.filter(|reached| reached.0.abs_diff(own.0) > SKEW_MS_MAX).unwrap_or(own)
}

/// Combines a master's wall clock with the state's clock. Callers pass both local readings: `wall` is the
/// wall-clock time, and `monotonic_ms` is a monotonic time with an arbitrary origin.
#[derive(Debug, Clone, Copy, Default)]
pub struct MasterClock {
    state_time: Timestamp,
    observed_at_ms: u64,
}

impl MasterClock {
    /// Returns the current time.
    #[must_use]
    pub fn now(self, wall: Timestamp, monotonic_ms: u64) -> Timestamp {
        wall.max(self.state_time.plus_ms(monotonic_ms.saturating_sub(self.observed_at_ms) / 2))
    }

    /// Records the state's current time.
    pub fn observe(&mut self, state: Timestamp, wall: Timestamp, monotonic_ms: u64) {
        if state > self.now(wall, monotonic_ms) {
            *self = Self { state_time: state, observed_at_ms: monotonic_ms };
        }
    }
}

/// A wall-clock change larger than this is a jump rather than drift.
const JUMP_THRESHOLD_MS: u64 = 60_000;
/// How long a jump must persist before it is accepted. A deliberate correction can wait that long, and a
/// shorter error does no harm.
const JUMP_CONFIRMATION_MS: u64 = 10 * 60 * 1000;

/// A wall clock that ignores jumps until they persist. The state's clock never goes back, so a reading ten
/// years ahead would be permanent and would expire everything with a retention period.
#[derive(Debug, Clone, Copy)]
pub struct WallClock {
    /// The accepted wall-clock time at monotonic time zero.
    origin: Timestamp,
    /// Monotonic time at which an unconfirmed jump was first seen.
    jumped_at_ms: Option<u64>,
}

impl WallClock {
    /// Creates the clock when a master starts. The initial reading is accepted as it is.
    #[must_use]
    pub const fn start(wall: Timestamp, monotonic_ms: u64) -> Self {
        Self { origin: Timestamp(wall.0.saturating_sub(monotonic_ms)), jumped_at_ms: None }
    }

    /// Returns the current time, given the wall-clock reading `wall`.
    pub fn now(&mut self, wall: Timestamp, monotonic_ms: u64) -> Timestamp {
        let observed = Self::start(wall, monotonic_ms);
        if observed.origin.0.abs_diff(self.origin.0) > JUMP_THRESHOLD_MS {
            let since_ms = *self.jumped_at_ms.get_or_insert(monotonic_ms);
            if monotonic_ms.saturating_sub(since_ms) < JUMP_CONFIRMATION_MS {
                return self.origin.plus_ms(monotonic_ms);
            }
        }
        *self = observed;
        wall
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minority_cannot_set_the_time() {
        let time = |own_s: u64, readings_s: &[u64], majority| {
            let readings = readings_s.iter().map(|second| Timestamp(second * 1000)).collect();
            majority_time(Timestamp(own_s * 1000), readings, majority).0 / 1000
        };

        assert_eq!(time(102, &[102, 100, 101], 2), 102, "a clock that agrees is used");
        assert_eq!(time(900, &[900, 100, 101], 2), 101);
        assert_eq!(time(1, &[1, 100, 101], 2), 100);
        assert_eq!(time(100, &[100, 900], 2), 100);
        assert_eq!(time(900, &[900, 900, 100, 100, 100], 3), 100);
        assert_eq!(time(900, &[900, 100], 3), 100);
        assert_eq!(time(100, &[100, 900, 900], 2), 900);
    }

    #[test]
    fn wall_clock_accepts_jump_after_confirmation_period() {
        let year = 365 * 24 * 3600;
        let at = |second: u64| Timestamp((50 * year + second) * 1000);
        let mut clock = WallClock::start(at(0), 0);
        let mut read =
            |wall: u64, monotonic: u64| clock.now(at(wall), monotonic * 1000).since_ms(at(0)) / 1000;
        assert_eq!(
            [read(0, 0), read(10, 10), read(50, 20)],
            [0, 10, 50],
            "small corrections apply immediately"
        );
        // A temporary jump of ten years has no effect.
        assert_eq!([read(10 * year, 30), read(10 * year + 500, 530), read(570, 540)], [60, 560, 570]);
        assert_eq!([read(10 * year, 550), read(10 * year + 600, 1150)], [580, 10 * year + 600]);
    }

    #[test]
    fn wall_clock_ignores_jump_before_first_read() {
        let start = Timestamp(1_000_000_000);
        let mut clock = WallClock::start(start, 7000);
        assert_eq!(clock.now(start.plus_ms(10 * JUMP_THRESHOLD_MS), 8000), start.plus_ms(1000));
    }

    #[test]
    fn master_clock_advances_at_half_speed_while_state_is_ahead() {
        let mut clock = MasterClock::default();
        let wall = |second: u64| Timestamp(1_000_000 + second * 1000);
        assert_eq!(clock.now(wall(0), 5000), wall(0));
        clock.observe(wall(60), wall(0), 5000);
        let after = |seconds: u64| clock.now(wall(seconds), 5000 + seconds * 1000).since_ms(wall(0)) / 1000;
        assert_eq!([0, 2, 60, 120, 121].map(after), [60, 61, 90, 120, 121]);
    }
}
