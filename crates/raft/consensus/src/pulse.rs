//! The periodic work of a node: heartbeats, the leader's checks of its disk and links, and readiness.
//!
//! openraft's ticker drives elections. Heartbeats are triggered here, because openraft would send only one per RPC deadline (see
//! `timing`).
//!
//! A leader that is badly connected cannot commit, yet its heartbeats may still arrive and suppress every election. It therefore
//! steps aside by muting its replication until its links recover or it learns of a new leader. A leadership transfer would depend
//! on the very links that are failing. openraft's `quorum_loss_probe_interval` is not used: it does not stop log replication, misses
//! a leader that followers cannot call, and would also depose a leader whose followers merely have slow disks.

use crate::core::Core;
use crate::readiness::Reporter;
use crate::slow_disk::Lag;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio::time::Instant;

/// A node that does not lead only reports its readiness, once in this many heartbeat intervals.
const FOLLOWER_INTERVALS: u32 = 4;

/// Runs until the node ends. Notifies `slow` when this node leads with a slow disk.
pub(crate) async fn keep(core: Arc<Core>, slow: Arc<Notify>) {
    let (mut leadership, mut lag) = (core.leadership.clone(), Lag::default());
    let (mut readiness, mut badly_connected_since) = (Reporter::default(), None);
    loop {
        let leads = core.raft.server_metrics().borrow_watched().state == ServerState::Leader;
        let is_badly_connected = leads && core.links.lock().should_step_aside();
        badly_connected_since =
            is_badly_connected.then(|| badly_connected_since.unwrap_or_else(Instant::now));
        let steps_aside =
            badly_connected_since.is_some_and(|since| since.elapsed() >= core.timing.silence_max());
        let was_muted = core.peers.set_muted(steps_aside);
        if steps_aside && !was_muted {
            tracing::warn!(
                "this leader has no good links to a majority; pausing heartbeats to allow an election"
            );
        }
        if leads && !steps_aside && core.raft.trigger().heartbeat().await.is_err() {
            break;
        }
        if lag.look(&core) {
            slow.notify_waiters();
        }
        readiness.update(&core);
        let pause = core.timing.heartbeat() * if leads { 1 } else { FOLLOWER_INTERVALS };
        if let Ok(Err(_ended)) = tokio::time::timeout(pause, leadership.changed()).await {
            break;
        }
    }
    core.ready.send_replace(false);
}
