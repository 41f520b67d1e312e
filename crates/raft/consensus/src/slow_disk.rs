//! Transfers leadership away from a leader with a slow disk, because votes and requests to this master wait
//! for that disk.
//!
//! A disk is slow if it still lacks entries that another voter has already persisted, whatever the cause.
//! Nothing happens if all disks are slow, since no other voter would be a better leader.

use crate::core::Core;
use barque_buggify::buggify;
use openraft::async_runtime::watch::WatchReceiver as _;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// A disk lags if it is behind another for this many heartbeats. Followers would start an election after as
/// many missed ones.
const LAGGING_AFTER_HEARTBEATS: usize = 3;
/// A disk is slow, rather than briefly stalled, once lagging heartbeats outnumber the others by this many.
/// That takes at least a second.
const SLOW_AFTER_HEARTBEATS: u32 = 20;
/// Minimum time between transfers, in case leadership returns to this node.
const TRANSFER_COOLDOWN: Duration = Duration::from_secs(30);

/// Transfers leadership whenever `slow` is notified, until the node shuts down.
pub(crate) async fn transfer_when_slow(core: Arc<Core>, slow: Arc<Notify>) {
    loop {
        slow.notified().await;
        tracing::warn!("this leader's disk is slower than another master's; transferring leadership");
        if core.transfer_leadership(None).await.is_err() {
            tracing::warn!("the leadership transfer failed; this master remains the leader with a slow disk");
        }
        tokio::time::sleep(TRANSFER_COOLDOWN).await;
    }
}

/// On the leader, returns its own last durable index and the highest one among the other voters.
fn durable_indexes(core: &Core) -> Option<(u64, u64)> {
    if !core.leadership.borrow().is_local {
        return None;
    }
    let metrics = core.raft.metrics();
    let metrics = metrics.borrow_watched();
    let replicated = metrics.replication.as_ref()?;
    let match_index = |id: u64| replicated.get(&id).copied().flatten().map_or(0, |last| last.index);
    let voters = metrics.membership_config.membership().voter_ids();
    let others = voters.filter(|id| *id != core.node_id).map(match_index).max()?;
    Some((match_index(core.node_id), others))
}

/// Tracks how far this node's disk lags behind the other voters'.
#[derive(Debug, Default)]
pub(crate) struct DiskLag {
    /// The other voters' highest durable index at recent heartbeats, oldest first.
    others: VecDeque<u64>,
    lagging_heartbeats: u32,
}

impl DiskLag {
    /// Called at each heartbeat. Returns whether this node is the leader and its disk is slow.
    pub(crate) fn check(&mut self, core: &Core) -> bool {
        let is_slow = durable_indexes(core)
            .map(|(own, others)| self.is_slow(own, others) || buggify!(TransfersLeadership));
        if is_slow != Some(false) {
            *self = Self::default();
        }
        is_slow == Some(true)
    }

    /// Records one heartbeat's sample of this node's durable index and the other voters' highest.
    fn is_slow(&mut self, own: u64, others: u64) -> bool {
        self.others.push_back(others);
        let is_lagging = self.others.len() > LAGGING_AFTER_HEARTBEATS
            && self.others.pop_front().is_some_and(|earlier| own < earlier);
        self.lagging_heartbeats =
            if is_lagging { self.lagging_heartbeats + 1 } else { self.lagging_heartbeats.saturating_sub(1) };
        self.lagging_heartbeats >= SLOW_AFTER_HEARTBEATS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the heartbeats until a disk is detected as slow, if each write takes `beats_per_write` and
    /// other voters persist one entry per heartbeat immediately.
    fn slow_after(beats_per_write: u64) -> Option<u64> {
        let mut lag = DiskLag::default();
        (1..2000).find(|beat| lag.is_slow(beat / beats_per_write * beats_per_write, *beat))
    }

    #[test]
    fn detects_persistent_lag() {
        assert_eq!([1, 3, 4, 6].map(slow_after), [None; 4], "a small lag should be tolerated");
        assert!(slow_after(14).is_some_and(|beats| beats < 60));
    }

    #[test]
    fn ignores_single_stall_and_idle_log() {
        let mut lag = DiskLag::default();
        let stalled = (1..=20).any(|beat| lag.is_slow(0, beat));
        assert!(!stalled && !(21..2000).any(|beat| lag.is_slow(beat, beat)));
        assert!(!(0..2000).any(|_| lag.is_slow(2000, 2000)));
        assert!(
            (0..2000).any(|_| lag.is_slow(2000, 2001)),
            "a write that never completes should be detected"
        );
    }
}
