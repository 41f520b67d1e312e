//! Drills that replace a leader as early as possible without its knowledge, while users keep reading from it
//! and write to its successor. Random faults rarely produce these sequences within one lease.

use std::time::Duration;

use super::World;
use crate::system;

/// Time without faults and writes before each drill, in which the masters reconnect.
const QUIET_PERIOD: Duration = Duration::from_secs(3);
/// Time after which a follower that is cut off from the leader campaigns.
const CAMPAIGN_AFTER_MS: u64 = 700;
/// Time for which the former leader stays cut off.
const OUTAGE_MS: u64 = 1200;

impl World {
    /// Runs drills until `span` has elapsed, and at least one.
    pub(super) fn run_lease_drills(&mut self, span: Duration) {
        system::buggify().end();
        for number in self.seed.. {
            self.oracle.set_idle(true);
            self.run_for(QUIET_PERIOD);
            let leader = self.oracle.leader();
            let followers: Vec<u64> = self.masters.keys().copied().filter(|id| *id != leader).collect();
            match number % 3 {
                0 => {
                    self.count("lease drill: leader partitioned");
                    self.isolate(leader, OUTAGE_MS);
                }
                1 => self.restart_grantors(leader, &followers),
                _ => self.transfer_unacknowledged(leader, &followers),
            }
            self.oracle.set_idle(false);
            self.run_for(Duration::from_millis(OUTAGE_MS));
            if self.sim.elapsed() >= span || self.oracle.violation().is_some() {
                break;
            }
        }
    }

    /// Restarts the followers on which the lease rests while the others are already campaigning.
    fn restart_grantors(&mut self, leader: u64, followers: &[u64]) {
        self.count("lease drill: followers restarted");
        let (grantors, candidates) = followers.split_at(followers.len() / 2);
        let wait_ms = CAMPAIGN_AFTER_MS + self.random.below(300);
        self.cut(
            candidates.iter().flat_map(|id| [(leader, *id), (*id, leader)]).collect(),
            wait_ms + OUTAGE_MS,
        );
        self.run_for(Duration::from_millis(wait_ms));
        self.isolate(leader, OUTAGE_MS);
        for id in grantors {
            self.kill(*id, 0);
        }
    }

    /// Makes the leader transfer leadership while no message reaches it.
    fn transfer_unacknowledged(&mut self, leader: u64, followers: &[u64]) {
        self.count("lease drill: leadership transferred");
        self.cut(followers.iter().map(|id| (*id, leader)).collect(), OUTAGE_MS);
        if let Some(master) = self.masters.get(&leader) {
            master.transfer.notify_one();
        }
    }
}
