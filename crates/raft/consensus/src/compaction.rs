//! Decides when to take a snapshot and how much of the log to remove afterwards.
//!
//! A snapshot is due when the log since the last one has reached half the size of the state in it (Ongaro,
//! "Consensus: Bridging Theory and Practice", 5.1.2). Each snapshot is thus paid for by the entries that
//! follow it, and the total snapshot work is linear in the bytes written. The log that a restart replays is
//! proportional to the snapshot that it loads.
//!
//! The log is kept back to the previous snapshot. That snapshot can therefore replace a corrupt newest one,
//! and a follower that lags by less than one interval needs no snapshot.

use crate::core::Core;
use barque_buggify::buggify;
use barque_storage::Usage;
use std::sync::Arc;
use std::time::Duration;

/// Size of a large state relative to the log at which a snapshot is due. A higher ratio shortens restarts and
/// costs more snapshots.
const STATE_TO_LOG_RATIO: u64 = 2;
/// Delay before a snapshot that is still due is requested again. openraft ignores a request during a build.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Limits of log compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotPolicy {
    /// The log size, as in [`Usage::log_bytes`], at which a small state is snapshotted. A node subtracts up
    /// to a quarter, depending on its ID.
    pub log_bytes_min: u64,
    /// Limits the entries that are kept although the newest snapshot covers them. With a limit, the previous
    /// snapshot may be unable to replace a corrupt newest one.
    pub log_entries_kept_max: Option<u64>,
}

impl Default for SnapshotPolicy {
    fn default() -> Self {
        Self { log_bytes_min: 16 << 20, log_entries_kept_max: None }
    }
}

impl SnapshotPolicy {
    /// Returns the log size at which a node takes its next snapshot.
    fn threshold_bytes(self, node_id: u64, state_bytes: u64) -> u64 {
        let bytes = self.log_bytes_min.max(state_bytes / STATE_TO_LOG_RATIO);
        // Stagger the nodes by up to a quarter, so that a quorum rarely takes snapshots at the same time.
        bytes - bytes / 4 / 256 * (node_id % 256)
    }

    /// Returns the last entry that can be removed.
    fn purge_index(self, usage: &Usage) -> Option<u64> {
        let over_limit = self.log_entries_kept_max.and_then(|kept| usage.snapshot_index?.checked_sub(kept));
        usage.previous_snapshot_index.max(over_limit)
    }
}

/// Takes snapshots and purges the log until the node shuts down.
pub(crate) async fn run(core: Arc<Core>, policy: SnapshotPolicy) {
    let divisor = if buggify!(SnapshotsOften) { 8 } else { 1 };
    let is_due =
        |usage: &Usage| usage.log_bytes > policy.threshold_bytes(core.node_id, usage.state_bytes) / divisor;
    let mut watched = core.usage.clone();
    let mut handled = 0;
    loop {
        let next = watched.wait_for(|usage| usage.built_snapshots > handled || is_due(usage));
        let Ok(usage) = next.await.map(|usage| *usage) else { return };
        if usage.built_snapshots > handled {
            handled = usage.built_snapshots;
            if purge(&core, &usage, policy).await.is_none() {
                return;
            }
        } else {
            if core.raft.trigger().snapshot().await.is_err() {
                return;
            }
            let built = watched.wait_for(|usage| usage.built_snapshots > handled);
            let _ = tokio::time::timeout(RETRY_DELAY, built).await;
        }
    }
}

/// Purges the log after a snapshot. Returns `None` if Raft has stopped.
async fn purge(core: &Core, usage: &Usage, policy: SnapshotPolicy) -> Option<()> {
    let Some(index) = policy.purge_index(usage) else { return Some(()) };
    // openraft purges only entries that it knows to be in a snapshot.
    let wait = core.raft.wait(None);
    let newest = usage.snapshot_index;
    wait.metrics(|metrics| metrics.snapshot.map(|last| last.index) >= newest, "snapshot").await.ok()?;
    core.raft.trigger().purge_log(index).await.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threshold_follows_state_above_floor() {
        let threshold_mib = |node_id, state_mib: u64| {
            SnapshotPolicy::default().threshold_bytes(node_id, state_mib << 20) >> 20
        };
        assert_eq!([0, 32, 100, 1000].map(|state_mib| threshold_mib(0, state_mib)), [16, 16, 50, 500]);
        assert_eq!([128, 255, 256].map(|node_id| threshold_mib(node_id, 1000)), [437, 375, 500]);
    }
}
