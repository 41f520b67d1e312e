//! The clock that a master tells time by.
//!
//! The state's clock only goes forward, and any master may have pushed it: one whose own clock was a minute ahead leaves a minute
//! in which delays that are measured by the state would not pass. So a master whose clock is behind the state's runs on from
//! there, at half speed until its own clock has caught up: delays then take twice as long at worst, and never stand still.

use barque_model::Timestamp;

/// What a master knows beside its own clock. Both are asked for as arguments: `wall` is what its own clock shows, `steady_ms` counts
/// from any beginning and never jumps.
#[derive(Debug, Clone, Copy, Default)]
pub struct MasterClock {
    seen: Timestamp,
    seen_at_ms: u64,
}

impl MasterClock {
    /// Now.
    #[must_use]
    pub fn now(self, wall: Timestamp, steady_ms: u64) -> Timestamp {
        wall.max(self.seen.plus_ms(steady_ms.saturating_sub(self.seen_at_ms) / 2))
    }

    /// The state's clock has come to this.
    pub fn follow(&mut self, state: Timestamp, wall: Timestamp, steady_ms: u64) {
        if state > self.now(wall, steady_ms) {
            *self = Self { seen: state, seen_at_ms: steady_ms };
        }
    }
}

/// Further than this no wall clock goes astray by itself: it has leapt.
const LEAP_MS: u64 = 60_000;
/// A leap is believed after this time. Who sets a clock right can wait for that, and one that was wrong for less has done no harm.
const DOUBTED_MS: u64 = 10 * 60 * 1000;

/// A wall clock that is not believed at once when it leaps. The state's clock never goes back: a moment ten years ahead would be for good,
/// and whatever is kept for some hours would be gone.
#[derive(Debug, Clone, Copy)]
pub struct WallClock {
    /// What it showed when the steady clock began, as far as it is believed.
    begun: Timestamp,
    /// Since when it shows something else.
    doubted_since_ms: Option<u64>,
}

impl WallClock {
    /// A clock that shows `wall` now, when its master starts. That is believed: there is nothing else to go by.
    #[must_use]
    pub const fn start(wall: Timestamp, steady_ms: u64) -> Self {
        Self { begun: Timestamp(wall.0.saturating_sub(steady_ms)), doubted_since_ms: None }
    }

    /// The time, where the clock shows `wall`.
    pub fn now(&mut self, wall: Timestamp, steady_ms: u64) -> Timestamp {
        let shown = Self::start(wall, steady_ms);
        if shown.begun.0.abs_diff(self.begun.0) > LEAP_MS {
            let since_ms = *self.doubted_since_ms.get_or_insert(steady_ms);
            if steady_ms.saturating_sub(since_ms) < DOUBTED_MS {
                return self.begun.plus_ms(steady_ms);
            }
        }
        *self = shown;
        wall
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leap_is_believed_when_it_has_lasted() {
        let year = 365 * 24 * 3600;
        let at = |second: u64| Timestamp((50 * year + second) * 1000);
        let mut clock = WallClock::start(at(0), 0);
        let mut shows = |wall: u64, steady: u64| clock.now(at(wall), steady * 1000).since_ms(at(0)) / 1000;
        assert_eq!(
            [shows(0, 0), shows(10, 10), shows(50, 20)],
            [0, 10, 50],
            "small corrections count at once"
        );
        // Ten years ahead for a while, and back: nothing has happened.
        assert_eq!([shows(10 * year, 30), shows(10 * year + 500, 530), shows(570, 540)], [60, 560, 570]);
        assert_eq!([shows(10 * year, 550), shows(10 * year + 600, 1150)], [580, 10 * year + 600]);
    }

    #[test]
    fn a_leap_between_the_start_and_the_first_look_is_doubted_too() {
        let start = Timestamp(1_000_000_000);
        let mut clock = WallClock::start(start, 7000);
        assert_eq!(clock.now(start.plus_ms(10 * LEAP_MS), 8000), start.plus_ms(1000));
    }

    #[test]
    fn it_runs_on_from_a_state_that_is_ahead_until_the_wall_clock_has_caught_up() {
        let mut clock = MasterClock::default();
        let wall = |second: u64| Timestamp(1_000_000 + second * 1000);
        assert_eq!(clock.now(wall(0), 5000), wall(0));
        clock.follow(wall(60), wall(0), 5000);
        let after = |seconds: u64| clock.now(wall(seconds), 5000 + seconds * 1000).since_ms(wall(0)) / 1000;
        assert_eq!([0, 2, 60, 120, 121].map(after), [60, 61, 90, 120, 121]);
    }
}
