//! The only place where the control plane reads the wall clock.

use barque_model::Timestamp;
use barque_state::clock::{MasterClock, WallClock};
use nix::time::{ClockId, clock_gettime};
use parking_lot::Mutex;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Returns the wall clock time. A time before 1970 is clamped to 1970; the state's clock never goes backwards
/// anyway.
#[must_use]
pub fn wall_clock() -> Timestamp {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
}

/// Returns a monotonic time that includes host suspension.
fn steady_ms() -> u64 {
    let since_boot = clock_gettime(ClockId::CLOCK_BOOTTIME).map(Duration::from).unwrap_or_default();
    u64::try_from(since_boot.as_millis()).unwrap_or(u64::MAX)
}

/// The clock that this master uses for proposals and planning; see [`barque_state::clock`].
#[derive(Debug)]
pub(crate) struct Clock(Mutex<(WallClock, MasterClock)>);

impl Clock {
    pub(crate) fn start() -> Self {
        Self(Mutex::new((WallClock::start(wall_clock(), steady_ms()), MasterClock::default())))
    }

    pub(crate) fn now(&self) -> Timestamp {
        let steady_ms = steady_ms();
        let (wall, master) = &mut *self.0.lock();
        master.now(wall.now(wall_clock(), steady_ms), steady_ms)
    }

    /// Records the current time of the state's clock.
    pub(crate) fn follow(&self, state: Timestamp) {
        let steady_ms = steady_ms();
        let (wall, master) = &mut *self.0.lock();
        master.observe(state, wall.now(wall_clock(), steady_ms), steady_ms);
    }
}

/// The clock used to expire records. It never advances faster than monotonic time, so a forward jump of the
/// wall clock does not delete history.
#[derive(Debug)]
pub(crate) struct RetentionClock {
    started_at: Timestamp,
    started_steady_ms: u64,
}

impl Default for RetentionClock {
    fn default() -> Self {
        Self { started_at: wall_clock(), started_steady_ms: steady_ms() }
    }
}

impl RetentionClock {
    pub(crate) fn now(&self) -> Timestamp {
        self.clamp(wall_clock())
    }

    fn clamp(&self, wall: Timestamp) -> Timestamp {
        wall.min(self.started_at.plus_ms(steady_ms().saturating_sub(self.started_steady_ms)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forward_jump_does_not_age_records() {
        let clock = RetentionClock::default();
        let in_ten_years = clock.started_at.plus_ms(10 * 365 * 24 * 3600 * 1000);
        assert!(clock.clamp(in_ten_years).since_ms(clock.started_at) < 3600 * 1000);
        assert_eq!(clock.clamp(Timestamp(5)), Timestamp(5), "a backward jump should be followed");
    }
}
