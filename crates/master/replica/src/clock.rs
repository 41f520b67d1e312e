//! The one place where the control plane reads the wall clock.

use barque_model::Timestamp;
use barque_state::clock::{MasterClock, WallClock};
use nix::time::{ClockId, clock_gettime};
use parking_lot::Mutex;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The wall clock. A clock before 1970 counts as 1970: the state's clock never goes back anyway.
#[must_use]
pub fn wall_clock() -> Timestamp {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
}

/// A clock that never leaps, and runs while the machine sleeps.
fn steady_ms() -> u64 {
    let since_boot = clock_gettime(ClockId::CLOCK_BOOTTIME).map(Duration::from).unwrap_or_default();
    u64::try_from(since_boot.as_millis()).unwrap_or(u64::MAX)
}

/// The time by which this master proposes and plans: see [`barque_state::clock`].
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

    /// The state's clock has come to this.
    pub(crate) fn follow(&self, state: Timestamp) {
        let steady_ms = steady_ms();
        let (wall, master) = &mut *self.0.lock();
        master.follow(state, wall.now(wall_clock(), steady_ms), steady_ms);
    }
}

/// The time by which records have become old. A clock that leaps ahead costs nobody his history: no more time has passed than this process
/// has seen pass.
#[derive(Debug)]
pub(crate) struct Ageing {
    from: Timestamp,
    from_steady_ms: u64,
}

impl Default for Ageing {
    fn default() -> Self {
        Self { from: wall_clock(), from_steady_ms: steady_ms() }
    }
}

impl Ageing {
    pub(crate) fn now(&self) -> Timestamp {
        self.until(wall_clock())
    }

    fn until(&self, wall: Timestamp) -> Timestamp {
        wall.min(self.from.plus_ms(steady_ms().saturating_sub(self.from_steady_ms)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_grows_old_by_a_leap() {
        let ageing = Ageing::default();
        let in_ten_years = ageing.from.plus_ms(10 * 365 * 24 * 3600 * 1000);
        assert!(ageing.until(in_ten_years).since_ms(ageing.from) < 3600 * 1000);
        assert_eq!(ageing.until(Timestamp(5)), Timestamp(5), "a clock that goes back is followed");
    }
}
