//! Whose state is the odd one, as the leader finds out by comparing digests. Pure.
//!
//! A digest folds all entries up to an index, so masters that differ once differ from then on, and masters that agree at
//! an index have agreed all the way to it. So the leader needs to remember only how each master stands to itself.

use std::collections::{BTreeMap, BTreeSet};

/// How the other masters stand to this one, since it began to lead.
#[derive(Debug, Default)]
pub(crate) struct Agreement {
    by_node: BTreeMap<u64, Standing>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    /// It agreed up to this index.
    Agrees(u64),
    /// It has differed since this index, or earlier.
    Differs(u64),
}

/// What a comparison says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// No difference is known.
    Equal,
    /// The two differ, and too few others have been heard to say which is wrong.
    Undecided,
    /// A majority of the voters agrees with the leader: the other master must halt.
    OtherIsOdd,
    /// A majority of the voters differs from the leader: the leader must halt.
    LeaderIsOdd,
}

impl Agreement {
    /// Forgets everything: another master led meanwhile.
    pub(crate) fn reset(&mut self) {
        self.by_node.clear();
    }

    /// Compares the digest `theirs` of another master after `index` with the leader's `own`, where that is known.
    pub(crate) fn compare(
        &mut self,
        node: u64,
        index: u64,
        own: Option<u64>,
        theirs: u64,
        voters: &BTreeSet<u64>,
    ) -> Verdict {
        let Some(own) = own else { return Verdict::Equal };
        if own == theirs {
            self.by_node.insert(node, Standing::Agrees(index));
            return Verdict::Equal;
        }
        let since = match self.by_node.get(&node) {
            Some(Standing::Differs(since)) => *since,
            Some(Standing::Agrees(_)) | None => index,
        };
        self.by_node.insert(node, Standing::Differs(since));
        let standing = |id: &u64| self.by_node.get(id).copied();
        let with =
            voters.iter().filter(|id| matches!(standing(id), Some(Standing::Agrees(at)) if at >= since));
        let against = voters.iter().filter(|id| matches!(standing(id), Some(Standing::Differs(_))));
        let majority = voters.len() / 2 + 1;
        if with.count() + 1 >= majority && majority > 1 {
            Verdict::OtherIsOdd
        } else if against.count() >= majority {
            Verdict::LeaderIsOdd
        } else {
            Verdict::Undecided
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: u64 = 7;
    const OTHER: u64 = 8;

    /// Each step is `node index digest`; the verdicts in order. The leader is node 1, its digest 7 at every index.
    fn check(voters: &[u64], steps: &[(u64, u64, u64)]) -> Vec<Verdict> {
        let voters = voters.iter().copied().collect();
        let mut agreement = Agreement::default();
        steps
            .iter()
            .map(|&(node, index, digest)| agreement.compare(node, index, Some(OWN), digest, &voters))
            .collect()
    }

    #[test]
    fn one_against_two_is_odd() {
        let steps = [(2, 64, OWN), (3, 64, OTHER)];
        assert_eq!(check(&[1, 2, 3], &steps), [Verdict::Equal, Verdict::OtherIsOdd]);
    }

    #[test]
    fn agreement_before_the_difference_says_nothing_about_it() {
        let steps = [(2, 64, OWN), (3, 128, OTHER), (2, 192, OWN), (3, 192, OTHER)];
        assert_eq!(
            check(&[1, 2, 3], &steps),
            [Verdict::Equal, Verdict::Undecided, Verdict::Equal, Verdict::OtherIsOdd]
        );
    }

    #[test]
    fn a_leader_that_a_majority_contradicts_is_odd_itself() {
        let steps = [(2, 64, OTHER), (3, 128, OTHER)];
        assert_eq!(check(&[1, 2, 3], &steps), [Verdict::Undecided, Verdict::LeaderIsOdd]);
        let steps = [(2, 64, OTHER), (3, 64, OTHER), (4, 64, OWN), (5, 64, OTHER)];
        assert_eq!(check(&[1, 2, 3, 4, 5], &steps).last(), Some(&Verdict::LeaderIsOdd));
    }

    #[test]
    fn two_masters_cannot_tell_who_is_wrong() {
        assert_eq!(check(&[1, 2], &[(2, 64, OTHER), (2, 128, OTHER)]), [Verdict::Undecided; 2]);
    }

    #[test]
    fn a_master_without_a_vote_has_no_say_but_may_be_odd() {
        assert_eq!(check(&[1], &[(9, 64, OTHER)]), [Verdict::Undecided]);
        let steps = [(9, 64, OTHER), (2, 64, OWN), (3, 64, OWN), (9, 64, OTHER)];
        assert_eq!(check(&[1, 2, 3], &steps)[3], Verdict::OtherIsOdd);
        assert_eq!(check(&[1, 2, 3], &steps)[0], Verdict::Undecided);
    }

    #[test]
    fn a_master_that_was_repaired_is_equal_again() {
        let steps = [(3, 64, OTHER), (3, 128, OWN), (2, 128, OTHER)];
        assert_eq!(check(&[1, 2, 3], &steps), [Verdict::Undecided, Verdict::Equal, Verdict::OtherIsOdd]);
    }

    #[test]
    fn an_index_that_is_not_known_here_compares_to_nothing() {
        let mut agreement = Agreement::default();
        assert_eq!(agreement.compare(2, 64, None, OTHER, &[1, 2, 3].into()), Verdict::Equal);
    }
}
