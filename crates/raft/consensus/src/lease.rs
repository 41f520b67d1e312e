//! Lease reads: a leader that a quorum has recently promised not to replace needs no heartbeat round to
//! confirm a read (Ongaro, "Consensus: Bridging Theory and Practice", 6.4.1).
//!
//! A node that accepts a heartbeat neither votes nor campaigns for [`GRANT_MS`], and says so in its response.
//! The leader relies on that for nine tenths of the time, counted from before it sent the heartbeat. This is
//! safe if the leader's clock runs at least nine tenths as fast as each follower's.
//!
//! openraft's `ReadPolicy::LeaseRead` is not used, because it leaves these cases open:
//!
//! | Case | Handling |
//! |---|---|
//! | The clocks drift | The leader gives up a tenth of the lease. |
//! | A follower restarts and forgets its lease | It holds back votes for one lease after it starts. |
//! | The timing profiles differ, or change at a restart | [`GRANT_MS`] is the shortest lease of any profile. |
//! | The leader's host is suspended | The lease is measured on a clock that includes suspension. |
//! | A leadership transfer lets voters ignore the lease | The lease is revoked before the request is sent. |
//!
//! A delayed vote request from an earlier leader's transfer also ignores the lease. It cannot win once the
//! current leader has committed an entry, which is a condition of every lease read.

use crate::core::Core;
use crate::timing::Timing;
use barque_storage::LogId;
use barque_storage::types::LeaderId;
use openraft::ServerState;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// How long a node neither votes nor campaigns after it has accepted a message from the leader. Votes are
/// held back for `Timing::election_timeout_max`, which must not be shorter in this or any later release.
pub(crate) const GRANT_MS: u32 = 300;

/// How the leader is confirmed for the linearizable reads of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReadMode {
    /// A quorum confirms the leader after the read has begun. No clock is trusted.
    #[default]
    ReadIndex,
    /// The leader's lease confirms it. A read can be stale if the rate of a node's clock is wrong by more
    /// than 5%. Without a valid lease, the read uses [`ReadMode::ReadIndex`].
    Lease,
}

/// The leases that this node holds and those that it may have granted before it started. Every node tracks
/// them, because the read mode is a setting of the node that serves the read.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    /// When the leases that an earlier process may have granted have expired.
    votes_resume_at: Option<Instant>,
    grants: Mutex<Grants>,
    /// Number of read indexes that a lease has confirmed.
    confirmations: AtomicU64,
}

#[derive(Debug, Default)]
struct Grants {
    /// The latest leadership of this node that has received a grant or has been revoked.
    leader: Option<LeaderId>,
    is_revoked: bool,
    /// By follower: the uptime of this host until which it relies on the grant.
    valid_until: BTreeMap<u64, Duration>,
}

impl Grants {
    /// Returns the grants of `leader`, or `None` if a later leadership has replaced it.
    fn of(&mut self, leader: LeaderId) -> Option<&mut Self> {
        if Some(leader) > self.leader {
            *self = Self { leader: Some(leader), ..Self::default() };
        }
        (self.leader == Some(leader)).then_some(self)
    }
}

impl Leases {
    /// Creates the leases of a node that has just locked its data directory. A new directory has granted
    /// none, and cannot cast the vote of a directory that it replaces.
    pub(crate) fn new(is_directory_new: bool, timing: Timing) -> Self {
        let votes_resume_at = (!is_directory_new).then(|| Instant::now() + timing.election_timeout_max());
        Self { votes_resume_at, ..Self::default() }
    }

    /// Waits until this node may send or answer a vote request. A leadership transfer need not wait, because
    /// the leader has revoked its lease.
    pub(crate) async fn wait_before_vote(&self, is_transfer: bool) {
        if let Some(at) = self.votes_resume_at.filter(|at| !is_transfer && Instant::now() < *at) {
            tokio::time::sleep_until(at).await;
        }
    }

    /// Records the lease that `follower` granted in response to a heartbeat sent at the uptime `sent_at`.
    pub(crate) fn record(&self, leader: LeaderId, follower: u64, sent_at: Duration, granted: Duration) {
        if let Some(grants) = self.grants.lock().of(leader) {
            grants.valid_until.insert(follower, sent_at + granted * 9 / 10);
        }
    }

    /// Ends the lease for the rest of a leadership.
    pub(crate) fn revoke(&self, leader: LeaderId) {
        if let Some(grants) = self.grants.lock().of(leader) {
            grants.is_revoked = true;
        }
    }

    /// Returns whether `leader` and the followers whose grants are valid at the uptime `now` are a majority
    /// of each set of voters.
    fn is_held(&self, leader: LeaderId, voters: &[BTreeSet<u64>], now: Duration) -> bool {
        let mut grants = self.grants.lock();
        let Some(grants) = grants.of(leader).filter(|grants| !grants.is_revoked) else { return false };
        let has_granted = |id: &&u64| {
            **id == leader.node_id || grants.valid_until.get(id).is_some_and(|until| now < *until)
        };
        voters.iter().all(|voters| 2 * voters.iter().filter(has_granted).count() > voters.len())
    }

    pub(crate) fn confirmations(&self) -> u64 {
        self.confirmations.load(Ordering::Relaxed)
    }
}

impl Core {
    /// Returns the read index if this node is the leader and holds a lease. Queries Raft directly, because
    /// the published metrics may predate a commit or a vote that other nodes already know about.
    pub(crate) async fn read_index_by_lease(&self) -> Option<LogId> {
        let peers = Arc::clone(&self.peers);
        let workers = Arc::clone(&self.workers);
        let query = self.raft.with_raft_state(move |state| {
            let leader = state.vote_ref().leader_id;
            let committed = *state.local_committed()?;
            let members = state.membership_state.effective();
            let is_confirmed = state.server_state == ServerState::Leader
                && committed.leader_id == leader
                && members.log_id() == state.membership_state.committed().log_id()
                && peers.leases.is_held(leader, members.membership().get_joint_config(), workers.uptime());
            is_confirmed.then_some(committed)
        });
        let index = query.await.ok()??;
        self.peers.leases.confirmations.fetch_add(1, Ordering::Relaxed);
        Some(index)
    }
}

#[cfg(test)]
mod tests;
