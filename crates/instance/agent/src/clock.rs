//! The agent's clocks.
//!
//! Deadlines and leases must neither stop nor jump with the wall clock. The engine's time starts at the wall clock and runs on
//! with tokio's; the lease is measured on the boot clock, which also runs while the machine sleeps.

use barque_model::Timestamp;
use nix::libc::{STA_UNSYNC, TIME_ERROR, adjtimex, timex};
use nix::time::{ClockId, clock_gettime};
use parking_lot::Mutex;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::Instant;

/// Milliseconds since the Unix epoch that only move forwards.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    origin: Instant,
    origin_ms: u64,
}

impl Clock {
    /// Starts at the wall clock.
    pub(crate) fn start() -> Self {
        Self { origin: Instant::now(), origin_ms: wall_ms() }
    }

    /// Now.
    pub(crate) fn now(&self) -> Timestamp {
        let elapsed = u64::try_from(self.origin.elapsed().as_millis()).unwrap_or(u64::MAX);
        Timestamp(self.origin_ms.saturating_add(elapsed))
    }

    /// The same point on tokio's clock.
    pub(crate) fn instant(&self, at: Timestamp) -> Instant {
        self.origin + Duration::from_millis(at.0.saturating_sub(self.origin_ms))
    }
}

/// The wall clock, in milliseconds since the Unix epoch.
pub(crate) fn wall_ms() -> u64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
}

/// How sure the machine is of its wall clock, as whoever keeps it has told the kernel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClockState {
    /// It is off by at most so much.
    pub(crate) error_max_us: u64,
    /// Somebody keeps it.
    pub(crate) is_synchronized: bool,
}

impl ClockState {
    /// Now. `None` if the kernel does not say.
    #[expect(unsafe_code, reason = "no library has a safe word for this question")]
    pub(crate) fn read() -> Option<Self> {
        // SAFETY: it is made of numbers, and zeros ask for no change.
        let mut state: timex = unsafe { std::mem::zeroed() };
        // SAFETY: the kernel fills it in.
        let answer = unsafe { adjtimex(&raw mut state) };
        let is_synchronized = answer != TIME_ERROR && state.status & STA_UNSYNC == 0;
        (answer >= 0)
            .then(|| Self { error_max_us: u64::try_from(state.maxerror).unwrap_or(0), is_synchronized })
    }
}

/// Time since the machine booted, sleep included.
pub(crate) fn since_boot() -> Duration {
    // Asked through the C library, as the standard library asks: a simulation answers there.
    clock_gettime(ClockId::CLOCK_BOOTTIME).map(Duration::from).unwrap_or_default()
}

/// When a master was heard last, on the boot clock: when the last heartbeat that was acknowledged had been sent.
#[derive(Debug)]
pub(crate) struct Contact {
    heard: Mutex<Duration>,
}

impl Contact {
    /// Goes on from what was remembered. After a reboot, or without a memory, silence begins now.
    pub(crate) fn resume(remembered: Option<Duration>) -> Self {
        let now = since_boot();
        Self { heard: Mutex::new(remembered.filter(|heard| *heard <= now).unwrap_or(now)) }
    }

    /// A heartbeat that was sent at `sent` was acknowledged.
    pub(crate) fn renew(&self, sent: Duration) {
        let mut heard = self.heard.lock();
        *heard = (*heard).max(sent);
    }

    /// For how long no master has been heard.
    pub(crate) fn silence(&self) -> Duration {
        since_boot().saturating_sub(*self.heard.lock())
    }
}

/// How long the masters vouch for this agent: renewed by each acknowledged heartbeat, counted from when it was sent.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Lease {
    until: Option<Duration>,
}

impl Lease {
    /// A heartbeat that was sent at `sent` (since boot) was acknowledged.
    pub(crate) fn renew(&mut self, sent: Duration, lasts: Duration) {
        self.until = self.until.max(Some(sent + lasts));
    }

    /// Whether it holds at `now` (since boot).
    pub(crate) fn holds(&self, now: Duration) -> bool {
        self.until.is_some_and(|until| now < until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_ends_a_while_after_the_last_acknowledged_heartbeat_was_sent() {
        let at = Duration::from_secs;
        let mut lease = Lease::default();
        assert!(!lease.holds(at(0)), "nobody has vouched yet");
        lease.renew(at(10), Duration::from_secs(8));
        assert!(lease.holds(at(17)));
        assert!(!lease.holds(at(18)));
        lease.renew(at(5), Duration::from_secs(8));
        assert!(lease.holds(at(17)), "a late acknowledgement takes nothing away");
    }

    #[test]
    fn silence_outlives_the_agent_but_not_the_machine() {
        let now = since_boot();
        let before = now.saturating_sub(Duration::from_millis(500));
        assert!(Contact::resume(Some(before)).silence() >= Duration::from_millis(500));
        let later = Contact::resume(Some(now + Duration::from_secs(3600)));
        assert!(later.silence() < Duration::from_secs(60), "from before the machine was started again");
    }
}
