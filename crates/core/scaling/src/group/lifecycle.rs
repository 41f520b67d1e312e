//! Advances instances through their lifecycle, and replaces unhealthy ones.

use super::{
    Agent, BATCH_MAX, DRAIN_TIMEOUT_MS, Group, LAUNCH_TIMEOUT_MS, LOST_AFTER_MS, Member, Phase, Reason, Step,
};
use alloc::vec::Vec;

pub(super) fn plan(group: &Group, members: &[Member], now_ms: u64) -> Vec<Step> {
    // A network partition makes all agents look lost, so only a tenth of the group is replaced at a time. The other
    // instances are not marked yet, and recover with their agents.
    let is_replacing = |member: &&Member| {
        member.is_unhealthy || (member.phase.is_live() && member.phase != Phase::InService)
    };
    let live = members.iter().filter(|member| member.phase.is_live()).count();
    // An instance that is missing has a replacement that is about to be launched.
    let missing = (group.desired as usize).saturating_sub(live);
    let in_progress = members.iter().filter(is_replacing).count() + missing;
    let mut replacements = (live / 10).max(1).saturating_sub(in_progress);
    // While the driver fails to terminate machines, each timeout and its replacement would add an instance.
    let has_backlog =
        members.iter().filter(|member| member.phase == Phase::TerminatingProceed).count() >= BATCH_MAX;
    let steps = members.iter().enumerate().filter_map(|(index, member)| {
        let step = next(group, (index, member), now_ms)?;
        if has_backlog && step == Step::Terminate(index, Reason::LaunchTimeout) {
            return None;
        }
        if step == Step::MarkUnhealthy(index) && !group.suspended.replace_unhealthy {
            replacements = replacements.checked_sub(1)?;
        }
        Some(step)
    });
    steps.take(BATCH_MAX).collect()
}

fn next(group: &Group, (index, member): (usize, &Member), now_ms: u64) -> Option<Step> {
    let suspended = group.suspended;
    let elapsed_ms = now_ms.saturating_sub(member.phase_at_ms);
    let is_lost = match member.agent {
        Agent::Absent => true,
        Agent::Connected => false,
        Agent::DisconnectedSince(since_ms) => {
            !member.has_volumes && now_ms.saturating_sub(since_ms) >= LOST_AFTER_MS
        }
    };
    let has_expired = |hook: &super::Hook| hook.deadline_ms <= now_ms;
    let are_hooks_done = member.hooks.iter().all(has_expired);
    let is_abandoned = member.hooks.iter().any(|hook| has_expired(hook) && hook.abandons);
    let terminate = |reason| Some(Step::Terminate(index, reason));
    match member.phase {
        Phase::TerminatingProceed => None,
        Phase::TerminatingWait => {
            let is_drained = !member.needs_draining || is_lost || elapsed_ms >= DRAIN_TIMEOUT_MS;
            let is_done = group.is_deleting || (is_drained && are_hooks_done);
            is_done.then_some(Step::Advance(index, Phase::TerminatingProceed))
        }
        _ if group.is_deleting => terminate(Reason::GroupDeleted),
        Phase::PendingWait if is_abandoned => terminate(Reason::Abandoned),
        Phase::PendingWait => are_hooks_done.then_some(Step::Advance(index, Phase::PendingProceed)),
        Phase::PendingProceed if member.agent == Agent::Connected => {
            Some(Step::Advance(index, Phase::InService))
        }
        Phase::Pending | Phase::PendingProceed => terminate(Reason::LaunchTimeout)
            .filter(|_| elapsed_ms >= LAUNCH_TIMEOUT_MS && !suspended.terminate),
        Phase::InService if member.is_unhealthy => {
            terminate(Reason::Unhealthy).filter(|_| !suspended.replace_unhealthy && !suspended.terminate)
        }
        Phase::InService => {
            let is_checked = !suspended.health_check && elapsed_ms >= group.grace_period_ms;
            (is_checked && is_lost).then_some(Step::MarkUnhealthy(index))
        }
    }
}
