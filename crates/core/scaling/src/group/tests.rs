use super::*;
use alloc::vec;

pub(super) fn group(desired: u32) -> Group {
    Group { desired, zones: vec!["a".into(), "b".into()], ..Group::default() }
}

fn member(zone: &str) -> Member {
    Member { zone: zone.into(), phase: Phase::InService, agent: Agent::Connected, ..Member::default() }
}

#[test]
fn launches_into_emptiest_zone() {
    let launch = |zone: &str| Step::Launch(zone.into());
    assert_eq!(plan(&group(4), &[member("a")], 0), [launch("b"), launch("a"), launch("b")]);
}

#[test]
fn scales_in_fullest_zone_then_oldest_template_and_spares_protected() {
    let outdated = |zone| Member { is_outdated: true, ..member(zone) };
    let mut members = vec![outdated("a"), member("b"), outdated("b")];
    assert_eq!(plan(&group(2), &members, 0), [Step::Terminate(2, Reason::ScaleIn)]);
    members[2].is_protected = true;
    assert_eq!(plan(&group(2), &members, 0), [Step::Terminate(1, Reason::ScaleIn)]);
    assert_eq!(plan(&group(0), &members[2..], 0), []);
}

#[test]
fn spares_the_home_of_a_volume_even_if_it_is_lost() {
    let home = Member { has_volumes: true, agent: Agent::DisconnectedSince(0), ..member("a") };
    let members = [home, member("b")];
    assert_eq!(plan(&group(0), &members, LOST_AFTER_MS), [Step::Terminate(1, Reason::ScaleIn)]);
}

#[test]
fn terminates_after_drain_and_hooks() {
    let hooks = vec![Hook { deadline_ms: 1000, abandons: true }];
    let busy = Member { phase: Phase::TerminatingWait, needs_draining: true, hooks, ..member("a") };
    let drained = [Member { needs_draining: false, ..busy.clone() }];
    let busy = [busy];
    let proceed = [Step::Advance(0, Phase::TerminatingProceed)];
    assert_eq!(plan(&group(0), &drained, 999), []);
    assert_eq!(plan(&group(0), &drained, 1000), proceed);
    assert_eq!(plan(&group(0), &busy, DRAIN_TIMEOUT_MS - 1), []);
    assert_eq!(plan(&group(0), &busy, DRAIN_TIMEOUT_MS), proceed);
}

#[test]
fn launch_hook_applies_its_default_result() {
    let waiting = |abandons| {
        [Member { phase: Phase::PendingWait, hooks: vec![Hook { deadline_ms: 5, abandons }], ..member("a") }]
    };
    assert_eq!(plan(&group(1), &waiting(true), 4), []);
    assert_eq!(plan(&group(1), &waiting(true), 5), [Step::Terminate(0, Reason::Abandoned)]);
    assert_eq!(plan(&group(1), &waiting(false), 5), [Step::Advance(0, Phase::PendingProceed)]);
}

#[test]
fn replaces_lost_instances_one_at_a_time_despite_protection() {
    let lost = Member { agent: Agent::DisconnectedSince(0), is_protected: true, ..member("a") };
    let mut members = vec![lost; 3];
    assert_eq!(plan(&group(3), &members, LOST_AFTER_MS - 1), []);
    assert_eq!(plan(&group(3), &members, LOST_AFTER_MS), [Step::MarkUnhealthy(0)]);
    members[0].is_unhealthy = true;
    assert_eq!(plan(&group(3), &members, LOST_AFTER_MS), [Step::Terminate(0, Reason::Unhealthy)]);
    assert_eq!(plan(&group(3), &members[1..], LOST_AFTER_MS), [Step::Launch("b".into())]);
}

#[test]
fn launch_timeouts_wait_while_terminations_accumulate() {
    let mut members = vec![Member { phase: Phase::TerminatingProceed, ..Member::default() }; BATCH_MAX];
    members.push(Member::default());
    assert_eq!(plan(&group(1), &members, LAUNCH_TIMEOUT_MS), []);
    let timeout = Step::Terminate(BATCH_MAX - 1, Reason::LaunchTimeout);
    assert_eq!(plan(&group(1), &members[1..], LAUNCH_TIMEOUT_MS), [timeout]);
}

#[test]
fn refresh_fails_after_waiting_an_hour_for_protected_instance() {
    let refresh = Refresh { min_healthy_percent: 90, max_healthy_percent: 100, ..Refresh::default() };
    let group = Group { refresh: Some(refresh), ..group(1) };
    let members = [Member { is_protected: true, ..member("a") }];
    assert_eq!(plan(&group, &members, 3_599_999), []);
    assert_eq!(plan(&group, &members, 3_600_000), [Step::FailRefresh]);
}
