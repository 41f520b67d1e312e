//! Who leads, and what that permits.

use barque_storage::types::TypeConfig;
use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::metrics::RaftServerMetrics;
use std::time::Instant;
use tokio::sync::watch;

/// Who leads, as far as this node knows. Permits nothing: see [`LeaderToken`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The present term.
    pub term: u64,
    /// The leader of this term; none while an election runs.
    pub leader: Option<u64>,
    /// Whether that is this node.
    pub is_local: bool,
}

/// Says that this node led when a quorum last answered it, and that nobody else can lead before `valid_until`. Decisions
/// that must not be taken twice are taken under a token; what is proposed under it is checked again when it is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderToken {
    /// The term in which this node leads.
    pub term: u64,
    /// Until when the token holds, unless it is renewed.
    pub valid_until: Instant,
}

impl LeaderToken {
    /// Whether it still holds.
    pub fn holds(&self) -> bool {
        Instant::now() < self.valid_until
    }
}

/// Publishes who leads, until the node ends.
pub(crate) async fn publish(
    mut metrics: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    leadership: watch::Sender<Leadership>,
) {
    loop {
        let now = {
            let metrics = metrics.borrow_and_update();
            let leader = metrics.vote.leader_id;
            let established = metrics.vote.committed && metrics.current_leader == Some(leader.node_id);
            Leadership {
                term: leader.term,
                leader: established.then_some(leader.node_id),
                is_local: established && leader.node_id == metrics.id,
            }
        };
        leadership.send_if_modified(|published| std::mem::replace(published, now) != now);
        if metrics.changed().await.is_err() {
            leadership
                .send_modify(|published| *published = Leadership { term: now.term, ..Leadership::default() });
            return;
        }
    }
}
