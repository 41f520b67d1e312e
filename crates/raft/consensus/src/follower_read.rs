//! Follower reads without a heartbeat round: the follower that requests a read index also confirms the
//! leader.
//!
//! A read index requires a quorum that was in the leader's term at some time after the read began (Ongaro,
//! "Consensus: Bridging Theory and Practice", 6.4). Heartbeats are one way to establish that. Alternatively,
//! the follower checks its own vote after the read arrives, and the leader checks its own when it receives
//! the request. With three voters, these two are a quorum. No clock is involved.

use crate::core::Core;
use barque_storage::LogId;
use barque_storage::types::{LeaderId, Vote};
use openraft::ServerState;
use std::collections::BTreeSet;

/// A follower's request for a read index, with the leader that it followed after its reads arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FollowerRead {
    pub(crate) node_id: u64,
    pub(crate) follows: LeaderId,
}

impl Core {
    /// Returns the leader that this node currently follows. Queries Raft directly, because the published
    /// metrics may predate a vote that it has granted.
    pub(crate) async fn follows(&self) -> Option<LeaderId> {
        let vote = self.raft.with_raft_state(|state| *state.vote_ref()).await.ok()?;
        (vote.committed && self.has_recorded_directory()).then_some(vote.leader_id)
    }

    /// Returns the read index for a follower read, if this node is the leader and needs no confirmation from
    /// other voters.
    pub(crate) async fn read_index_for(&self, read: FollowerRead) -> Option<LogId> {
        let query = self.raft.with_raft_state(move |state| {
            let members = state.membership_state.effective();
            let is_membership_committed = members.log_id() == state.membership_state.committed().log_id();
            let committed = *state.local_committed()?;
            let voters = members.membership().get_joint_config();
            let is_leader = state.server_state == ServerState::Leader;
            (is_leader && is_membership_committed && read.confirms(state.vote_ref(), committed, voters))
                .then_some(committed)
        });
        query.await.ok().flatten()
    }
}

impl FollowerRead {
    /// Returns whether `committed` is a valid read index for this request, given the leader's vote and
    /// voters.
    fn confirms(self, vote: &Vote, committed: LogId, voters: &[BTreeSet<u64>]) -> bool {
        let both = BTreeSet::from([self.node_id, self.follows.node_id]);
        // A leader does not know the true commit index until it has committed an entry of its own term.
        let has_committed_in_term = committed.leader_id == vote.leader_id;
        vote.committed
            && vote.leader_id == self.follows
            && has_committed_in_term
            && voters.iter().all(|voters| 2 * voters.intersection(&both).count() > voters.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Node 1 is the leader in term 7, and node 2 requests a read index.
    fn confirms(follows_in_term: u64, committed_in_term: u64, voters: &[&[u64]]) -> bool {
        let in_term = |term| LeaderId { term, node_id: 1 };
        let voters: Vec<BTreeSet<u64>> = voters.iter().map(|set| set.iter().copied().collect()).collect();
        let read = FollowerRead { node_id: 2, follows: in_term(follows_in_term) };
        read.confirms(&Vote::new_committed(7, 1), LogId::new(in_term(committed_in_term), 40), &voters)
    }

    #[test]
    fn confirms_only_if_leader_and_follower_form_quorum() {
        assert!(confirms(7, 7, &[&[1, 2, 3]]));
        assert!(confirms(7, 7, &[&[1]]), "the leader alone is a quorum");
        assert!(!confirms(7, 7, &[&[1, 2, 3, 4]]));
        assert!(!confirms(7, 7, &[&[1, 2, 3, 4, 5]]));
        assert!(!confirms(7, 7, &[&[1, 3, 4]]), "the requester is a learner");
        assert!(!confirms(7, 7, &[&[2, 3, 4]]), "the leader is no longer a voter");
        assert!(!confirms(7, 7, &[&[1, 2, 3], &[1, 3, 4]]), "a joint configuration");
    }

    #[test]
    fn confirms_only_in_same_term_after_commit() {
        assert!(!confirms(8, 7, &[&[1, 2, 3]]));
        assert!(!confirms(6, 7, &[&[1, 2, 3]]));
        assert!(!confirms(7, 6, &[&[1, 2, 3]]));
    }
}
