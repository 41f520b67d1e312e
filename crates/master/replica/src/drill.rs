//! This master's reservation for a failover drill. It is kept in memory and expires by itself.

use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// How long the autopilot stays suspended after a reservation ends, so that affected masters can reconnect.
const RECOVERY_GRACE: Duration = Duration::from_secs(10);

/// The drill for which this master is reserved. A drill needs a majority of the voters, so two drills cannot
/// run at once.
#[derive(Debug, Default)]
pub struct DrillReservation(Mutex<Option<(u64, Instant)>>);

impl DrillReservation {
    /// Reserves this master for `ttl`; a zero `ttl` releases it. Drill 0 reserves nothing. Returns false if
    /// the master is reserved for another drill.
    pub fn reserve(&self, drill_id: u64, ttl: Duration, now: Instant) -> bool {
        let mut held = self.0.lock();
        if held.is_some_and(|(holder, until)| holder != drill_id && now < until) {
            return false;
        }
        if drill_id != 0 {
            *held = Some((drill_id, now + ttl));
        }
        true
    }

    /// Returns whether this master is reserved for the drill.
    #[must_use]
    pub fn is_held_by(&self, drill_id: u64, now: Instant) -> bool {
        self.0.lock().is_some_and(|(holder, until)| holder == drill_id && now < until)
    }

    /// Returns whether a drill may be the reason that another master is silent.
    #[must_use]
    pub fn suspends_autopilot(&self, now: Instant) -> bool {
        self.0.lock().is_some_and(|(_, until)| now < until + RECOVERY_GRACE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservation_excludes_other_drills_until_it_expires() {
        let reservation = DrillReservation::default();
        let now = Instant::now();
        let ttl = Duration::from_secs(5);
        assert!(reservation.reserve(0, ttl, now) && !reservation.suspends_autopilot(now));
        assert!(reservation.reserve(1, ttl, now));
        assert!(!reservation.reserve(2, ttl, now) && !reservation.reserve(0, ttl, now));
        assert!(!reservation.reserve(2, Duration::ZERO, now) && reservation.is_held_by(1, now));
        assert!(reservation.suspends_autopilot(now + ttl));
        assert!(!reservation.suspends_autopilot(now + ttl + RECOVERY_GRACE));
        assert!(reservation.reserve(2, ttl, now + ttl));
    }
}
