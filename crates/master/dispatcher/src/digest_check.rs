//! The state digest check, by which the leader identifies a master whose state has diverged. Pure.
//!
//! A digest covers all entries up to its index. Masters that differ once therefore differ from then on, and
//! masters that match at an index matched at every earlier one. The leader only needs each master's latest
//! comparison with itself.

use std::collections::{BTreeMap, BTreeSet};

/// The latest digest comparison with each other master during this leadership.
#[derive(Debug, Default)]
pub(crate) struct DigestCheck {
    by_node: BTreeMap<u64, Comparison>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Comparison {
    /// The master matched up to this index.
    Matches(u64),
    /// The master has differed since this index or earlier.
    Differs(u64),
}

/// The result of a digest comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DigestOutcome {
    /// No difference is known.
    Equal,
    /// The digests differ, but too few other masters have reported to decide which one is wrong.
    Undecided,
    /// A majority of the voters matches the leader, so the other master must halt.
    PeerDiverged,
    /// A majority of the voters differs from the leader, so the leader must halt.
    LeaderDiverged,
}

impl DigestCheck {
    /// Clears all comparisons, after a change of leader.
    pub(crate) fn reset(&mut self) {
        self.by_node.clear();
    }

    /// Compares another master's digest at `index` with the leader's, if the leader still has it.
    pub(crate) fn compare(
        &mut self,
        node: u64,
        index: u64,
        leader_digest: Option<u64>,
        peer_digest: u64,
        voters: &BTreeSet<u64>,
    ) -> DigestOutcome {
        let Some(leader_digest) = leader_digest else { return DigestOutcome::Equal };
        if leader_digest == peer_digest {
            self.by_node.insert(node, Comparison::Matches(index));
            return DigestOutcome::Equal;
        }
        let since = match self.by_node.get(&node) {
            Some(Comparison::Differs(since)) => *since,
            Some(Comparison::Matches(_)) | None => index,
        };
        self.by_node.insert(node, Comparison::Differs(since));
        let comparison = |id: &u64| self.by_node.get(id).copied();
        let matching =
            voters.iter().filter(|id| matches!(comparison(id), Some(Comparison::Matches(at)) if at >= since));
        let differing = voters.iter().filter(|id| matches!(comparison(id), Some(Comparison::Differs(_))));
        let majority = voters.len() / 2 + 1;
        if matching.count() + 1 >= majority && majority > 1 {
            DigestOutcome::PeerDiverged
        } else if differing.count() >= majority {
            DigestOutcome::LeaderDiverged
        } else {
            DigestOutcome::Undecided
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER_DIGEST: u64 = 7;
    const OTHER_DIGEST: u64 = 8;

    /// Returns the result of each `(node, index, digest)` step. The leader is node 1, with digest 7 at every
    /// index.
    fn check(voters: &[u64], steps: &[(u64, u64, u64)]) -> Vec<DigestOutcome> {
        let voters = voters.iter().copied().collect();
        let mut digest_check = DigestCheck::default();
        steps
            .iter()
            .map(|&(node, index, digest)| {
                digest_check.compare(node, index, Some(LEADER_DIGEST), digest, &voters)
            })
            .collect()
    }

    #[test]
    fn minority_peer_has_diverged() {
        let steps = [(2, 64, LEADER_DIGEST), (3, 64, OTHER_DIGEST)];
        assert_eq!(check(&[1, 2, 3], &steps), [DigestOutcome::Equal, DigestOutcome::PeerDiverged]);
    }

    #[test]
    fn match_before_divergence_does_not_count() {
        let steps =
            [(2, 64, LEADER_DIGEST), (3, 128, OTHER_DIGEST), (2, 192, LEADER_DIGEST), (3, 192, OTHER_DIGEST)];
        assert_eq!(
            check(&[1, 2, 3], &steps),
            [
                DigestOutcome::Equal,
                DigestOutcome::Undecided,
                DigestOutcome::Equal,
                DigestOutcome::PeerDiverged
            ]
        );
    }

    #[test]
    fn leader_has_diverged_if_majority_differs() {
        let steps = [(2, 64, OTHER_DIGEST), (3, 128, OTHER_DIGEST)];
        assert_eq!(check(&[1, 2, 3], &steps), [DigestOutcome::Undecided, DigestOutcome::LeaderDiverged]);
        let steps =
            [(2, 64, OTHER_DIGEST), (3, 64, OTHER_DIGEST), (4, 64, LEADER_DIGEST), (5, 64, OTHER_DIGEST)];
        assert_eq!(check(&[1, 2, 3, 4, 5], &steps).last(), Some(&DigestOutcome::LeaderDiverged));
    }

    #[test]
    fn two_masters_stay_undecided() {
        assert_eq!(
            check(&[1, 2], &[(2, 64, OTHER_DIGEST), (2, 128, OTHER_DIGEST)]),
            [DigestOutcome::Undecided; 2]
        );
    }

    #[test]
    fn learner_does_not_count_but_can_diverge() {
        assert_eq!(check(&[1], &[(9, 64, OTHER_DIGEST)]), [DigestOutcome::Undecided]);
        let steps =
            [(9, 64, OTHER_DIGEST), (2, 64, LEADER_DIGEST), (3, 64, LEADER_DIGEST), (9, 64, OTHER_DIGEST)];
        assert_eq!(check(&[1, 2, 3], &steps)[3], DigestOutcome::PeerDiverged);
        assert_eq!(check(&[1, 2, 3], &steps)[0], DigestOutcome::Undecided);
    }

    #[test]
    fn repaired_master_matches_again() {
        let steps = [(3, 64, OTHER_DIGEST), (3, 128, LEADER_DIGEST), (2, 128, OTHER_DIGEST)];
        assert_eq!(
            check(&[1, 2, 3], &steps),
            [DigestOutcome::Undecided, DigestOutcome::Equal, DigestOutcome::PeerDiverged]
        );
    }

    #[test]
    fn unknown_index_is_not_compared() {
        let mut digest_check = DigestCheck::default();
        assert_eq!(digest_check.compare(2, 64, None, OTHER_DIGEST, &[1, 2, 3].into()), DigestOutcome::Equal);
    }
}
