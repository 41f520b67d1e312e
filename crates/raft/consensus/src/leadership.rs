//! Leadership state and the leader lease.

use barque_storage::types::TypeConfig;
use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::metrics::RaftServerMetrics;
use std::time::Instant;
use tokio::sync::watch;

/// This node's view of the current leader. It grants no authority; see [`LeaderToken`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The current term.
    pub term: u64,
    /// The leader of this term, or `None` during an election.
    pub leader: Option<u64>,
    /// Whether this node is the leader.
    pub is_local: bool,
}

/// A leader lease: a quorum has acknowledged this node as the leader, and no other node can become the leader
/// before `valid_until`. Decisions that must not be made twice require a token, and the resulting proposals
/// are validated again when applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderToken {
    /// The term in which this node is the leader.
    pub term: u64,
    /// When the lease expires unless it is renewed.
    pub valid_until: Instant,
}

impl LeaderToken {
    /// Returns whether the lease has not yet expired.
    pub fn is_valid(&self) -> bool {
        Instant::now() < self.valid_until
    }
}

/// Publishes leadership changes until the node shuts down.
pub(crate) async fn publish(
    mut metrics: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    leadership: watch::Sender<Leadership>,
) {
    loop {
        let current = {
            let metrics = metrics.borrow_and_update();
            let leader = metrics.vote.leader_id;
            let established = metrics.vote.committed && metrics.current_leader == Some(leader.node_id);
            Leadership {
                term: leader.term,
                leader: established.then_some(leader.node_id),
                is_local: established && leader.node_id == metrics.id,
            }
        };
        leadership.send_if_modified(|published| std::mem::replace(published, current) != current);
        if metrics.changed().await.is_err() {
            leadership.send_modify(|published| {
                *published = Leadership { term: current.term, ..Leadership::default() }
            });
            return;
        }
    }
}
