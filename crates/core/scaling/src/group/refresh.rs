//! Instance refresh: replaces instances in batches while enough of the group stays healthy.

use super::{Agent, BATCH_MAX, Group, Member, Phase, Reason, Step};
use alloc::vec::Vec;

/// Time without progress after which a refresh fails.
const STALL_TIMEOUT_MS: u64 = 3_600_000;

/// An instance refresh in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Refresh {
    /// Instances that were launched at or before this time are replaced.
    pub started_at_ms: u64,
    /// When the refresh started or last terminated an instance.
    pub progress_at_ms: u64,
    /// The share of the desired capacity that must stay ready.
    pub min_healthy_percent: u32,
    /// The share of the desired capacity to which the group may grow: 100 to 200.
    pub max_healthy_percent: u32,
    /// Time in service before a new instance is ready.
    pub warmup_ms: u64,
    /// Whether instances that are not outdated are kept.
    pub skips_matching: bool,
    /// Whether protected instances are replaced (`true`) or kept (`false`). `None` waits for their protection to end.
    pub replaces_protected: Option<bool>,
}

impl Refresh {
    /// Returns whether the refresh has yet to replace an instance.
    #[must_use]
    pub fn replaces(&self, member: &Member) -> bool {
        member.phase.is_live()
            && member.launched_at_ms <= self.started_at_ms
            && (member.is_outdated || !self.skips_matching)
            && (!member.is_protected || self.replaces_protected != Some(false))
    }

    /// Returns the number of additional instances, and the number that must stay ready. One of them is relaxed if
    /// the percentages leave no room for a replacement.
    fn bounds(&self, desired: u32) -> (usize, usize) {
        let desired = desired as usize;
        let surge = (desired * self.max_healthy_percent as usize / 100).saturating_sub(desired);
        let minimum = (desired * self.min_healthy_percent as usize).div_ceil(100);
        if surge > 0 || self.min_healthy_percent == 100 {
            (surge.max(1), minimum)
        } else {
            (0, minimum.min(desired.saturating_sub(1)))
        }
    }
}

/// Returns how many instances a refresh keeps above the desired capacity.
pub(super) fn surge(group: &Group, members: &[Member]) -> usize {
    group.refresh.map_or(0, |refresh| {
        let remaining = members.iter().filter(|member| refresh.replaces(member)).count();
        refresh.bounds(group.desired).0.min(remaining).min(group.desired as usize)
    })
}

pub(super) fn plan(group: &Group, members: &[Member], now_ms: u64) -> Vec<Step> {
    let Some(refresh) = group.refresh else { return Vec::new() };
    let suspended = group.suspended;
    // A batch begins only after the previous one has drained.
    let is_draining = members.iter().any(|member| member.phase == Phase::TerminatingWait);
    if suspended.instance_refresh || suspended.launch || suspended.terminate || is_draining {
        return Vec::new();
    }
    let is_ready = |member: &Member| {
        let is_warm = member.launched_at_ms <= refresh.started_at_ms
            || now_ms.saturating_sub(member.phase_at_ms) >= refresh.warmup_ms;
        member.phase == Phase::InService
            && member.agent == Agent::Connected
            && !member.is_unhealthy
            && is_warm
    };
    let ready = members.iter().filter(|member| is_ready(member)).count();
    let remaining = || members.iter().enumerate().filter(|(_, member)| refresh.replaces(member));
    if remaining().next().is_none() && ready >= group.desired as usize {
        return Vec::from([Step::CompleteRefresh]);
    }
    let budget = ready.saturating_sub(refresh.bounds(group.desired).1).min(BATCH_MAX);
    let batch =
        remaining().filter(|(_, member)| !member.is_protected || refresh.replaces_protected.is_some());
    let batch = batch.filter(|(_, member)| !member.has_volumes);
    let steps: Vec<Step> =
        batch.take(budget).map(|(index, _)| Step::Terminate(index, Reason::Refresh)).collect();
    let is_stalled = now_ms.saturating_sub(refresh.progress_at_ms) >= STALL_TIMEOUT_MS + refresh.warmup_ms;
    if steps.is_empty() && is_stalled { Vec::from([Step::FailRefresh]) } else { steps }
}
