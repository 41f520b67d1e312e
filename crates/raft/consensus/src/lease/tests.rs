//! Tests of the conditions under which a lease is held.

use super::*;

const GRANT: Duration = Duration::from_millis(GRANT_MS as u64);

const fn in_term(term: u64) -> LeaderId {
    LeaderId { term, node_id: 1 }
}

/// Returns leases in which each follower has answered a heartbeat that node 1 sent at uptime 0 in term 7.
fn granted_by(followers: &[u64]) -> Leases {
    let leases = Leases::default();
    for follower in followers {
        leases.record(in_term(7), *follower, Duration::ZERO, GRANT);
    }
    leases
}

fn is_held(leases: &Leases, term: u64, voters: &[&[u64]], now_ms: u64) -> bool {
    let voters: Vec<BTreeSet<u64>> = voters.iter().map(|set| set.iter().copied().collect()).collect();
    leases.is_held(in_term(term), &voters, Duration::from_millis(now_ms))
}

#[test]
fn every_timing_profile_honours_grant() {
    for timing in [Timing::Lan, Timing::Regional, Timing::Wan] {
        assert!(timing.election_timeout_max() >= GRANT, "{timing:?}");
    }
}

#[test]
fn lease_ends_a_tenth_before_grant() {
    let leases = granted_by(&[2]);
    assert_eq!([269, 270].map(|now_ms| is_held(&leases, 7, &[&[1, 2, 3]], now_ms)), [true, false]);
}

#[test]
fn lease_needs_majority_of_each_voter_set() {
    let leases = granted_by(&[2]);
    assert!(!is_held(&leases, 7, &[&[1, 2, 3, 4]], 0));
    assert!(!is_held(&leases, 7, &[&[1, 3, 4]], 0), "node 2 is a learner");
    assert!(!is_held(&leases, 7, &[&[2, 3, 4]], 0), "the leader is not a voter");
    assert!(!is_held(&leases, 7, &[&[1, 2, 3], &[1, 3, 4]], 0), "a joint configuration");
    assert!(is_held(&granted_by(&[2, 5]), 7, &[&[1, 2, 3, 4, 5]], 0));
}

#[test]
fn response_without_lease_grants_nothing() {
    let leases = Leases::default();
    leases.record(in_term(7), 2, Duration::ZERO, Duration::ZERO);
    assert!(!is_held(&leases, 7, &[&[1, 2, 3]], 0));
}

#[test]
fn grants_and_revocation_apply_to_one_leadership() {
    let leases = granted_by(&[2]);
    let voters: &[&[u64]] = &[&[1, 2, 3]];
    leases.revoke(in_term(7));
    leases.record(in_term(7), 3, Duration::ZERO, GRANT);
    assert!(!is_held(&leases, 7, voters, 0));
    assert!(!is_held(&leases, 8, voters, 0));
    leases.record(in_term(7), 2, Duration::ZERO, GRANT);
    assert!(!is_held(&leases, 8, voters, 0), "a late response belongs to the earlier term");
    leases.record(in_term(8), 2, Duration::ZERO, GRANT);
    assert!(is_held(&leases, 8, voters, 0));
}
