//! The only place where the control plane reads the wall clock.

use crate::replica::Replica;
use barque_model::Timestamp;
use barque_proto::raft::v1::ClockReading;
use barque_state::clock::{MasterClock, WallClock, majority_time};
use nix::time::{ClockId, clock_gettime};
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Interval at which a master that has just started checks whether it knows the other masters' clocks.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns this host's wall clock time, clamped to 1970. Decisions use [`Replica::wall_clock`] instead.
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
pub(crate) struct Clock {
    wall: WallClock,
    master: MasterClock,
    /// The majority's time at monotonic time zero, as last computed.
    majority_origin: Timestamp,
}

impl Clock {
    pub(crate) fn start() -> Self {
        let wall = WallClock::start(wall_clock(), steady_ms());
        Self { wall, master: MasterClock::default(), majority_origin: Timestamp::default() }
    }

    pub(crate) fn read(&mut self) -> ClockReading {
        let wall = wall_clock();
        ClockReading { wall_ms: wall.0, settled_ms: self.wall.now(wall, steady_ms()).0 }
    }

    /// Records the current time of the state's clock.
    pub(crate) fn follow(&mut self, state: Timestamp) {
        let steady_ms = steady_ms();
        self.master.observe(state, self.majority_origin.plus_ms(steady_ms), steady_ms);
    }
}

impl Replica {
    /// Returns the time used for proposals and planning: that of the majority of the voters without recent jumps,
    /// unless the state's clock is ahead of it.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        let majority = self.majority_time(|reading| reading.settled_ms);
        let steady_ms = steady_ms();

        let mut clock = self.shared.clock.lock();
        clock.majority_origin = Timestamp(majority.0.saturating_sub(steady_ms));
        clock.master.now(majority, steady_ms)
    }

    /// Returns the wall clock time of the majority of the voters, for comparisons with the times of other hosts,
    /// such as that of a signature. Unlike [`Replica::now`], it follows corrections immediately.
    #[must_use]
    pub fn wall_clock(&self) -> Timestamp {
        self.majority_time(|reading| reading.wall_ms)
    }

    fn majority_time(&self, select: fn(&ClockReading) -> u64) -> Timestamp {
        let own = self.shared.clock.lock().read();
        let clocks = self.consensus().clocks(own);

        let readings = clocks.voters.iter().map(select).map(Timestamp).collect();
        majority_time(Timestamp(select(&own)), readings, clocks.majority)
    }

    /// Returns by node ID how many milliseconds each clock that disagrees with the majority is ahead of it.
    pub(crate) fn clock_skews_ms(&self) -> BTreeMap<u64, i128> {
        let own = self.shared.clock.lock().read();
        let clocks = self.consensus().clocks(own);

        let readings: Vec<_> = clocks.voters.iter().map(|reading| Timestamp(reading.wall_ms)).collect();
        let skews = clocks.members.into_iter().map(|(id, reading)| {
            let majority = majority_time(Timestamp(reading.wall_ms), readings.clone(), clocks.majority);
            (id, i128::from(reading.wall_ms) - i128::from(majority.0))
        });
        skews.filter(|(_, skew_ms)| *skew_ms != 0).collect()
    }

    /// Waits until this master can check its clock against the others, or has halted. Returns what remains of
    /// `timeout`, or `None` if it expires.
    pub(crate) async fn wait_for_clocks(&self, mut timeout: Duration) -> Option<Duration> {
        while !self.consensus().clocks(ClockReading::default()).is_representative {
            timeout = timeout.checked_sub(POLL_INTERVAL)?;
            if tokio::time::timeout(POLL_INTERVAL, Box::pin(self.halted())).await.is_ok() {
                break;
            }
        }

        Some(timeout)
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
