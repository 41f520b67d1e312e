//! Raft's timers run only while one of them can run out.
//!
//! openraft looks at its clock five times in each heartbeat interval, which is half of all that an idle master does. A leader needs the
//! clock for heartbeats alone, and is told here when one is due. A follower needs it only once its leader has been silent for a while.
//!
//! **Invariant:** whenever a node could stand for election, it ticks.

use crate::config::Timing;
use crate::core::Core;
use crate::slow_disk::Lag;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// Runs until the node ends. At each beat a leader also looks at its disk, and tells `slow` if it is.
pub(crate) async fn keep(core: Arc<Core>, slow: Arc<Notify>) {
    let (mut leadership, mut lag) = (core.leadership.clone(), Lag::default());
    loop {
        let leads = core.raft.server_metrics().borrow_watched().state == ServerState::Leader;
        let rest = if leads {
            core.raft.trigger().heartbeat().await.map(|()| Some(core.timing.heartbeat()))
        } else {
            let (node_id, timing) = (core.node_id, core.timing);
            let asked = core.raft.with_raft_state(move |state| {
                let vote = state.vote_ref();
                let follows = vote.committed && vote.leader_id.node_id != node_id;
                let heard_at = state.vote_last_modified().filter(|_| follows)?;
                rest_after(openraft::Instant::elapsed(&heard_at), timing)
            });
            asked.await
        };
        let Ok(rest) = rest else { return };
        core.raft.runtime_config().tick(rest.is_none());
        if lag.look(&core) {
            slow.notify_waiters();
        }
        let pause = rest.unwrap_or(core.timing.heartbeat());
        if let Ok(Err(_ended)) = tokio::time::timeout(pause, leadership.changed()).await {
            return;
        }
    }
}

/// For how long a follower whose leader has been silent for so long certainly stands for no election.
fn rest_after(silence: Duration, timing: Timing) -> Option<Duration> {
    timing.election_timeout_min().checked_sub(silence).filter(|rest| !rest.is_zero())
}
