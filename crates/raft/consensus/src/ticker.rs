//! A node's periodic work: heartbeats, the leader's checks of its disk and links, and readiness.
//!
//! openraft's own ticker drives elections. Heartbeats are triggered here, because openraft would send only
//! one per RPC deadline (see `timing`).
//!
//! A badly connected leader cannot commit, yet its heartbeats may still arrive and suppress every election.
//! It therefore steps down by muting its replication until its links recover or it learns of a new leader. A
//! leadership transfer would depend on the same links that are failing. openraft's
//! `quorum_loss_probe_interval` is not used: it does not stop log replication, misses a leader that followers
//! cannot call, and would also depose a leader whose followers merely have slow disks.

use crate::core::Core;
use crate::readiness::Reporter;
use crate::slow_disk::DiskLag;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// A non-leader only reports its readiness, at this interval.
pub(crate) const FOLLOWER_INTERVAL: Duration = Duration::from_millis(200);

/// Runs until the node shuts down. Notifies `slow_disk` when this node is the leader and its disk is slow.
pub(crate) async fn run(core: Arc<Core>, slow_disk: Arc<Notify>) {
    let mut leadership = core.leadership.clone();
    let mut lag = DiskLag::default();
    let mut readiness = Reporter::default();
    let mut badly_connected_since = None;
    loop {
        let is_leader = core.raft.server_metrics().borrow_watched().state == ServerState::Leader;
        let is_badly_connected = is_leader && core.links.lock().should_step_down();
        badly_connected_since =
            is_badly_connected.then(|| badly_connected_since.unwrap_or_else(Instant::now));
        let is_stepping_down =
            badly_connected_since.is_some_and(|since| since.elapsed() >= core.timing.silence_max());
        let was_muted = core.peers.set_muted(is_stepping_down);
        if is_stepping_down && !was_muted {
            tracing::warn!(
                "this leader has no healthy links to a quorum; pausing heartbeats to allow an election"
            );
        }
        if is_leader && !is_stepping_down && core.raft.trigger().heartbeat().await.is_err() {
            break;
        }
        if lag.check(&core) {
            slow_disk.notify_waiters();
        }
        readiness.update(&core);
        let interval = if is_leader { core.timing.heartbeat() } else { FOLLOWER_INTERVAL };
        if let Ok(Err(_ended)) = tokio::time::timeout(interval, leadership.changed()).await {
            break;
        }
    }
    core.ready.send_replace(false);
}
