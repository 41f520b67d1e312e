use super::*;
use barque_storage::Node;
use std::collections::BTreeMap;

const MINUTE: Duration = Duration::from_secs(60);

/// Builds a status from members in ID order; the first is the leader. Each is a zone letter plus markers: `a`
/// responsive voter, `a-` voter silent for an hour, `a?` voter never seen, `a+` caught-up learner, `a~`
/// lagging learner, `a+-` silent learner, `a!` permanent non-voter.
fn status(members: &str) -> Status {
    let mut status = Status {
        node_id: 1,
        role: Role::Leader,
        halt: None,
        term: 1,
        leader: Some(1),
        last_log_index: Some(10_000),
        committed_index: None,
        applied_index: None,
        snapshot_index: None,
        purged_index: None,
        voters: BTreeSet::new(),
        learners: BTreeSet::new(),
        members: BTreeMap::new(),
        replicated_index: BTreeMap::new(),
        silent_for: BTreeMap::new(),
    };
    for (id, member) in (1..).zip(members.split(' ')) {
        let (zone, marks) = member.split_at(1);
        let is_learner = marks.contains(['+', '~', '!']);
        if is_learner { &mut status.learners } else { &mut status.voters }.insert(id);
        let node = Node { zone: zone.to_owned(), non_voter: marks.contains('!'), ..Node::default() };
        status.members.insert(id, node);
        status.replicated_index.insert(id, Some(if marks.contains('~') { 10 } else { 9_990 }));
        let silence = if marks.contains('-') { 60 * MINUTE } else { Duration::from_millis(40) };
        status.silent_for.insert(id, (!marks.contains('?')).then_some(silence));
    }
    status
}

fn check(members: &str, expected: &str) {
    let change = next_change(&status(members), 60 * MINUTE, Some(5 * MINUTE));
    let actual = match change {
        None => "-".to_owned(),
        Some(Change::Promote(id)) => format!("promote {id}"),
        Some(Change::Replace { old, new }) => format!("replace {old} by {new}"),
    };
    assert_eq!(actual, expected, "{members}");
}

#[test]
fn promotes_in_pairs_to_keep_voter_count_odd() {
    check("a", "-");
    check("a b+", "-");
    check("a b+ c+", "promote 2");
    check("a b c+", "promote 3");
    check("a b c", "-");
    check("a b c d+", "-");
    check("a b c d+ e+", "promote 4");
    check("a b c d e f g h+ i+", "-");
    // Learners that are lagging, silent or permanent non-voters are not promoted.
    check("a b+ c~", "-");
    check("a b c~", "-");
    check("a b c+-", "-");
    check("a b c!", "-");
}

#[test]
fn second_master_in_zone_stays_learner() {
    check("a b c a+ b+ c+", "-");
    // Zones are unset or all the same.
    check("a a+ a+", "promote 2");
}

#[test]
fn three_masters_become_voters_whatever_their_zones() {
    check("a a+ b+", "promote 3");
    check("a b a+", "promote 3");
    check("a b+ b+", "promote 2");
    check("a b a+ c+", "promote 4");
    check("a b a!", "-");
}

#[test]
fn replaces_dead_voter_with_spare_in_same_zone() {
    check("a b- c b+", "replace 2 by 4");
    check("a b? c b+", "replace 2 by 4");
    check("a b- c a+", "-");
    check("a b- c b~", "-");
    check("a b- c b!", "-");
    check("a a- a a+", "replace 2 by 4");
}

#[test]
fn makes_no_change_that_would_lose_quorum() {
    check("a b- c- b+", "-");
    check("a b- c- d- e- b+", "-");
    check("a b- c+", "-");
    check("a b- c- d- e+", "-");
}

#[test]
fn new_leader_waits_before_replacing_voter() {
    let members = status("a b- c b+");
    let after = Some(5 * MINUTE);
    assert_eq!(next_change(&members, MINUTE, after), None);
    assert_eq!(next_change(&members, 6 * MINUTE, after), Some(Change::Replace { old: 2, new: 4 }));
    assert_eq!(next_change(&members, 600 * MINUTE, None), None, "replacement is disabled");
    let follower = Status { role: Role::Follower, ..members };
    assert_eq!(next_change(&follower, 6 * MINUTE, after), None);
}

#[test]
fn reserves_vote_of_rejoining_master_until_dead() {
    for (members, expected) in [("a b c~ c+", None), ("a b c~- c+", Some(Change::Promote(4)))] {
        let mut status = status(members);
        status.members.get_mut(&3).unwrap().is_rejoining = true;
        assert_eq!(next_change(&status, 60 * MINUTE, Some(5 * MINUTE)), expected, "{members}");
    }
}
