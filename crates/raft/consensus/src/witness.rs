//! A follower that asks how far its reads must be is itself a witness that the leader still leads.
//!
//! A read index needs a quorum that was in the leader's term at some time after the read began (Ongaro, "Consensus: Bridging Theory and
//! Practice", 6.4). Heartbeats are one way to learn that. Another is that the follower looks at its own vote when the read has come, and
//! the leader at its own when it is asked: of three voters these two are a quorum. No clock has a part in it.

use crate::core::Core;
use barque_storage::LogId;
use barque_storage::types::{LeaderId, Vote};
use openraft::ServerState;
use std::collections::BTreeSet;

/// A node, and whom it followed after its reads had come.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Witness {
    pub(crate) node_id: u64,
    pub(crate) follows: LeaderId,
}

impl Core {
    /// Whom this node follows now. Raft itself is asked: what it has published may be from before a vote that it gave.
    pub(crate) async fn follows(&self) -> Option<LeaderId> {
        let vote = self.raft.with_raft_state(|state| *state.vote_ref()).await.ok()?;
        (vote.committed && self.has_recorded_directory()).then_some(vote.leader_id)
    }

    /// Up to where the reads of a witness must have applied, if this node leads and need ask nobody else.
    pub(crate) async fn read_index_for(&self, witness: Witness) -> Option<LogId> {
        let asked = self.raft.with_raft_state(move |state| {
            let members = state.membership_state.effective();
            let are_settled = members.log_id() == state.membership_state.committed().log_id();
            let committed = *state.local_committed()?;
            let voters = members.membership().get_joint_config();
            let leads = state.server_state == ServerState::Leader;
            (leads && are_settled && witness.confirms(state.vote_ref(), committed, voters))
                .then_some(committed)
        });
        asked.await.ok().flatten()
    }
}

impl Witness {
    /// Whether nothing beyond `committed` was acknowledged before its reads, given the vote and the voters of the leader.
    fn confirms(self, vote: &Vote, committed: LogId, voters: &[BTreeSet<u64>]) -> bool {
        let both = BTreeSet::from([self.node_id, self.follows.node_id]);
        // Until a leader has committed an entry of its own, it does not know how far those before it came.
        let knows_all = committed.leader_id == vote.leader_id;
        vote.committed
            && vote.leader_id == self.follows
            && knows_all
            && voters.iter().all(|voters| 2 * voters.intersection(&both).count() > voters.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Node 1 leads in term 7, and node 2 asks.
    fn confirms(follows_in_term: u64, committed_in_term: u64, voters: &[&[u64]]) -> bool {
        let in_term = |term| LeaderId { term, node_id: 1 };
        let voters: Vec<BTreeSet<u64>> = voters.iter().map(|set| set.iter().copied().collect()).collect();
        let witness = Witness { node_id: 2, follows: in_term(follows_in_term) };
        witness.confirms(&Vote::new_committed(7, 1), LogId::new(in_term(committed_in_term), 40), &voters)
    }

    #[test]
    fn two_do_only_where_they_are_a_quorum() {
        assert!(confirms(7, 7, &[&[1, 2, 3]]));
        assert!(confirms(7, 7, &[&[1]]), "the leader is one by itself");
        assert!(!confirms(7, 7, &[&[1, 2, 3, 4]]));
        assert!(!confirms(7, 7, &[&[1, 2, 3, 4, 5]]));
        assert!(!confirms(7, 7, &[&[1, 3, 4]]), "a learner asks");
        assert!(!confirms(7, 7, &[&[2, 3, 4]]), "the leader has lost its vote");
        assert!(!confirms(7, 7, &[&[1, 2, 3], &[1, 3, 4]]), "a joint configuration");
    }

    #[test]
    fn both_are_in_one_term_in_which_something_was_committed() {
        assert!(!confirms(8, 7, &[&[1, 2, 3]]));
        assert!(!confirms(6, 7, &[&[1, 2, 3]]));
        assert!(!confirms(7, 6, &[&[1, 2, 3]]));
    }
}
