//! Launches and terminates instances until the group has its desired capacity.

use super::{BATCH_MAX, Group, Member, Phase, Reason, Step, TerminationPolicy, refresh};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::{Ordering, Reverse};

pub(super) fn plan(group: &Group, members: &[Member]) -> Vec<Step> {
    let mut live: Vec<(usize, &Member)> =
        members.iter().enumerate().filter(|(_, member)| member.phase.is_live()).collect();
    let mut per_zone: BTreeMap<&str, usize> = BTreeMap::new();
    for (_, member) in &live {
        *per_zone.entry(&member.zone).or_default() += 1;
    }
    let size = live.len();
    let target = group.desired as usize + refresh::surge(group, members);
    let mut steps = Vec::new();
    for _ in (size..target).take(BATCH_MAX).filter(|_| !group.suspended.launch) {
        let Some(zone) = group.zones.iter().min_by_key(|zone| per_zone.get(zone.as_str())) else { break };
        *per_zone.entry(zone).or_default() += 1;
        steps.push(Step::Launch(zone.clone()));
    }
    live.retain(|(_, member)| !member.is_protected || member.phase == Phase::Pending);
    live.retain(|(_, member)| !member.has_volumes);
    for _ in (target..size).take(BATCH_MAX).filter(|_| !group.suspended.terminate) {
        // A launch that the driver has not accepted is cancelled before any machine is terminated.
        let rank = |member: &Member| {
            let zone = member.zone.as_str();
            let is_accepted = member.phase != Phase::Pending;
            let is_in_group_zone = group.zones.iter().any(|each| each == zone);
            (is_accepted, !member.is_surplus, is_in_group_zone, Reverse(per_zone.get(zone).copied()))
        };
        let order = |a: &Member, b: &Member| rank(a).cmp(&rank(b)).then_with(|| by_policies(group, a, b));
        let first = live.iter().enumerate().min_by(|(_, (_, a)), (_, (_, b))| order(a, b));
        let Some((position, _)) = first else { break };
        let (index, member) = live.remove(position);
        per_zone.entry(&member.zone).and_modify(|count| *count -= 1);
        steps.push(Step::Terminate(index, Reason::ScaleIn));
    }
    steps
}

fn by_policies(group: &Group, a: &Member, b: &Member) -> Ordering {
    let default = [TerminationPolicy::OldestTemplate, TerminationPolicy::OldestInstance];
    let compare = |policy: &TerminationPolicy| match policy {
        TerminationPolicy::OldestTemplate => b.is_outdated.cmp(&a.is_outdated),
        TerminationPolicy::OldestInstance => a.launched_at_ms.cmp(&b.launched_at_ms),
        TerminationPolicy::NewestInstance => b.launched_at_ms.cmp(&a.launched_at_ms),
    };
    group.termination_policies.iter().chain(&default).map(compare).fold(Ordering::Equal, Ordering::then)
}
