//! Raft timing profiles and the network timeouts derived from them.
//!
//! openraft derives its timeouts from three settings:
//!
//! | setting | openraft also uses it as |
//! |---|---|
//! | `heartbeat_interval` | the timeout of a heartbeat RPC |
//! | `election_timeout_min` | the timeout of a vote RPC |
//! | `election_timeout_max` | the leader lease, which a follower waits out before its election timeout starts |
//!
//! `heartbeat_interval` is therefore set to the RPC timeout, and `ticker` triggers the heartbeats more often.

use std::time::Duration;

/// Trades failover time against the round trip between members that the cluster tolerates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Timing {
    /// Round trips up to 50 ms. An election starts 450 to 600 ms after the last heartbeat.
    Lan,
    /// Round trips up to 150 ms. An election starts 750 to 900 ms after the last heartbeat.
    #[default]
    Regional,
    /// Round trips up to 400 ms. An election starts 1.95 to 2.4 s after the last heartbeat.
    Wan,
}

impl Timing {
    fn pick(self, lan_ms: u64, regional_ms: u64, wan_ms: u64) -> Duration {
        Duration::from_millis(match self {
            Self::Lan => lan_ms,
            Self::Regional => regional_ms,
            Self::Wan => wan_ms,
        })
    }

    /// Returns the longest round trip between members that this profile supports.
    pub fn round_trip_max(self) -> Duration {
        self.pick(50, 150, 400)
    }

    /// Returns the heartbeat interval.
    pub fn heartbeat(self) -> Duration {
        self.pick(50, 50, 100)
    }

    /// Returns the timeout of a heartbeat RPC. openraft checks its timers about five times in this period.
    pub(crate) fn heartbeat_timeout(self) -> Duration {
        self.pick(100, 250, 700)
    }

    /// Returns the lower bound of the random election timeout, which is also the timeout of a vote RPC.
    pub(crate) fn election_timeout_min(self) -> Duration {
        self.pick(150, 300, 750)
    }

    /// Returns the upper bound of the random election timeout. A follower also rejects vote requests for this
    /// long after a heartbeat.
    pub(crate) fn election_timeout_max(self) -> Duration {
        self.pick(300, 450, 1200)
    }

    /// Returns the leader lease: how long a leader may act after sending a message that a quorum
    /// acknowledged. A tenth of the followers' lease is reserved for clock drift.
    pub(crate) fn lease(self) -> Duration {
        self.election_timeout_max() * 9 / 10
    }

    /// Returns the round trip above which heartbeats cannot keep the lease valid. One heartbeat per follower
    /// is in flight, so the newest acknowledged one can be an interval and two round trips old.
    pub(crate) fn round_trip_limit(self) -> Duration {
        (self.lease() - self.heartbeat()) / 2
    }

    /// Returns how long a connection or the leader may be silent before it counts as failed.
    pub(crate) fn silence_max(self) -> Duration {
        self.pick(1000, 1000, 2000)
    }

    /// Returns how long a leader may go without a quorum's acknowledgement, or a follower without a heartbeat,
    /// before it reports that it is not ready.
    pub(crate) fn readiness_timeout(self) -> Duration {
        self.pick(1000, 1000, 1500)
    }

    /// Returns how long a follower stays ready after the last time at which it knows that the leader had a
    /// quorum. Heartbeats do not prove this: a leader in a minority still sends them to the followers on its
    /// side.
    pub(crate) fn confirmation_timeout(self) -> Duration {
        self.pick(1500, 1500, 1700)
    }

    /// Returns the timeout of a request to another member that may itself need a round of heartbeats or an
    /// election.
    pub(crate) fn call_timeout(self) -> Duration {
        4 * self.election_timeout_max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_have_margin_at_supported_round_trip() {
        for timing in [Timing::Lan, Timing::Regional, Timing::Wan] {
            let round_trip = timing.round_trip_max();
            assert!(timing.round_trip_limit() >= round_trip * 11 / 10, "{timing:?}");
            assert!(timing.heartbeat_timeout() >= round_trip * 3 / 2, "{timing:?}");
            assert!(timing.election_timeout_min() > timing.heartbeat_timeout(), "{timing:?}");
            assert!(timing.silence_max() > timing.lease(), "{timing:?}");
            assert!(timing.readiness_timeout() > timing.lease(), "{timing:?}");
        }
    }

    #[test]
    fn default_starts_election_within_one_second() {
        let timing = Timing::default();
        let tick = timing.heartbeat_timeout() * 13 / 64;
        assert!(2 * timing.election_timeout_max() + tick < Duration::from_secs(1));
    }
}
