//! The agent's clocks.
//!
//! Deadlines and leases must not stall or jump with the wall clock. The engine's time starts at the wall
//! clock and advances with tokio's monotonic clock. The lease uses the boot clock, which also advances while
//! the host is suspended.

use barque_model::Timestamp;
use nix::libc::{STA_UNSYNC, TIME_ERROR, adjtimex, timex};
use nix::time::{ClockId, clock_gettime};
use parking_lot::Mutex;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::Instant;

/// A monotonic clock in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    origin: Instant,
    origin_ms: u64,
}

impl Clock {
    /// Starts the clock at the current wall clock time.
    pub(crate) fn start() -> Self {
        Self { origin: Instant::now(), origin_ms: wall_ms() }
    }

    /// Returns the current time.
    pub(crate) fn now(&self) -> Timestamp {
        let elapsed = u64::try_from(self.origin.elapsed().as_millis()).unwrap_or(u64::MAX);
        Timestamp(self.origin_ms.saturating_add(elapsed))
    }

    /// Converts a timestamp to tokio's clock.
    pub(crate) fn instant(&self, at: Timestamp) -> Instant {
        self.origin + Duration::from_millis(at.0.saturating_sub(self.origin_ms))
    }
}

/// Returns the wall clock time in milliseconds since the Unix epoch.
pub(crate) fn wall_ms() -> u64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
}

/// The accuracy of the wall clock, as the time daemon has reported it to the kernel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClockState {
    /// Maximum error in microseconds.
    pub(crate) error_max_us: u64,
    /// Whether a time daemon synchronizes the clock.
    pub(crate) is_synchronized: bool,
}

impl ClockState {
    /// Reads the current state, or returns `None` if the kernel call fails.
    #[expect(unsafe_code, reason = "no crate has a safe wrapper for adjtimex")]
    pub(crate) fn read() -> Option<Self> {
        // SAFETY: `timex` consists of integers, and all zeros request no change.
        let mut state: timex = unsafe { std::mem::zeroed() };
        // SAFETY: the pointer is valid for the kernel to write to.
        let result = unsafe { adjtimex(&raw mut state) };
        let is_synchronized = result != TIME_ERROR && state.status & STA_UNSYNC == 0;
        (result >= 0)
            .then(|| Self { error_max_us: u64::try_from(state.maxerror).unwrap_or(0), is_synchronized })
    }
}

/// Returns the time since boot, including time spent suspended.
pub(crate) fn since_boot() -> Duration {
    // Call through libc, as the standard library does, so that the simulation can intercept it.
    clock_gettime(ClockId::CLOCK_BOOTTIME).map(Duration::from).unwrap_or_default()
}

/// The time of last contact with a master, on the boot clock: the send time of the last acknowledged
/// heartbeat.
#[derive(Debug)]
pub(crate) struct LastContact {
    last_seen: Mutex<Duration>,
}

impl LastContact {
    /// Resumes from the checkpointed time. After a reboot or without a checkpoint, the last contact is now.
    pub(crate) fn resume(checkpointed: Option<Duration>) -> Self {
        let now = since_boot();
        Self { last_seen: Mutex::new(checkpointed.filter(|last_seen| *last_seen <= now).unwrap_or(now)) }
    }

    /// Records the acknowledgement of a heartbeat that was sent at `sent`.
    pub(crate) fn renew(&self, sent: Duration) {
        let mut last_seen = self.last_seen.lock();
        *last_seen = (*last_seen).max(sent);
    }

    /// Returns the time since the last contact with a master.
    pub(crate) fn elapsed(&self) -> Duration {
        since_boot().saturating_sub(*self.last_seen.lock())
    }
}

/// The agent's lease from the masters. Each acknowledged heartbeat renews it, measured from when the
/// heartbeat was sent.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Lease {
    until: Option<Duration>,
}

impl Lease {
    /// Renews the lease for a heartbeat that was sent at `sent` (since boot) and has been acknowledged.
    pub(crate) fn renew(&mut self, sent: Duration, duration: Duration) {
        self.until = self.until.max(Some(sent + duration));
    }

    /// Returns whether the lease is valid at `now` (since boot).
    pub(crate) fn is_valid(&self, now: Duration) -> bool {
        self.until.is_some_and(|until| now < until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_expires_relative_to_heartbeat_send_time() {
        let at = Duration::from_secs;
        let mut lease = Lease::default();
        assert!(!lease.is_valid(at(0)), "the lease has not been granted yet");
        lease.renew(at(10), Duration::from_secs(8));
        assert!(lease.is_valid(at(17)));
        assert!(!lease.is_valid(at(18)));
        lease.renew(at(5), Duration::from_secs(8));
        assert!(lease.is_valid(at(17)), "a late acknowledgement does not shorten the lease");
    }

    #[test]
    fn last_contact_survives_restart_but_not_reboot() {
        let now = since_boot();
        let before = now.saturating_sub(Duration::from_millis(500));
        assert!(LastContact::resume(Some(before)).elapsed() >= Duration::from_millis(500));
        let later = LastContact::resume(Some(now + Duration::from_secs(3600)));
        assert!(later.elapsed() < Duration::from_secs(60), "a time from before a reboot is ignored");
    }
}
