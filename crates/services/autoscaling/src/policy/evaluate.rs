//! Turns the triggers of alarms into a desired capacity. A trigger is consumed in the transaction that applies it.

use barque_compute::{Instance, Phase};
use barque_monitoring::{Alarm, Trigger, alarm};
use barque_scaling::Direction;
use barque_scaling::group::{Capacity, Proposal};
use barque_service_kit::{Error, View};
use std::collections::BTreeMap;

use super::{SIMPLE, STEP};
use crate::instance::is_live;
use crate::stored::{self, Group, Policy};

/// A policy's new desired capacity.
pub(crate) struct Resize {
    desired: u32,
    /// The policy and its calculation.
    actor: String,
    /// The cooldown that begins.
    cooldown_s: Option<u32>,
}

impl Resize {
    fn new(policy: &Policy, (desired, arithmetic): Proposal) -> Self {
        Self { desired, actor: format!("policy {} ({arithmetic})", policy.name), cooldown_s: None }
    }

    /// Names what executed the policy.
    pub(super) fn by(self, origin: &str) -> Self {
        Self { actor: format!("{origin} executed {}, which", self.actor), ..self }
    }

    pub(crate) fn apply(&self, group: &mut Group, now_ms: u64) {
        group.resize(self.desired, &self.actor, now_ms);
        if let Some(cooldown_s) = self.cooldown_s {
            group.cooldown_until_ms = now_ms + u64::from(cooldown_s) * 1000;
        }
    }
}

/// The state that policies act on.
pub(crate) struct Inputs<'a> {
    pub(crate) group: &'a Group,
    pub(crate) instances: &'a [Instance],
    pub(crate) now_ms: u64,
}

impl Inputs<'_> {
    fn capacity(&self, policy: &Policy) -> Capacity {
        let warmup_s = policy.warmup_s.or(self.group.warmup_s).unwrap_or(self.group.cooldown_s);
        let is_warm = |instance: &Instance| {
            instance.phase() == Phase::InService
                && instance.phase_at_ms + u64::from(warmup_s) * 1000 <= self.now_ms
        };
        let warm = self.instances.iter().map(|instance| u32::from(is_warm(instance))).sum();
        Capacity { bounds: self.group.bounds(), desired: self.group.desired, warm }
    }

    pub(super) fn simple(&self, policy: &Policy) -> Option<Resize> {
        let rules = policy.adjustments()?;
        let adjustment = policy.adjustment?;
        let desired = self.capacity(policy).simple(
            rules.adjustment_type,
            adjustment,
            rules.min_adjustment_magnitude,
        )?;
        let actor = format!("policy {} ({} of {adjustment})", policy.name, policy.adjustment_type);
        Some(Resize { desired, actor, cooldown_s: policy.cooldown_s.or(Some(self.group.cooldown_s)) })
    }

    pub(super) fn step(&self, policy: &Policy, value: f64, threshold: f64) -> Option<Resize> {
        Some(Resize::new(policy, self.capacity(policy).step(&policy.adjustments()?, value, threshold)?))
    }

    fn track(&self, policy: &Policy, direction: Direction, trigger: &Trigger) -> Option<Resize> {
        // A value that was measured at another capacity would be applied twice.
        let measured_at_ms = trigger.newest_period_end_ms.saturating_sub(u64::from(trigger.period_s) * 1000);
        let is_settled = measured_at_ms >= self.group.scaled_at_ms && self.instances.iter().all(is_live);
        let value = *trigger.values.last().filter(|_| direction == Direction::Out || is_settled)?;
        Some(Resize::new(policy, self.capacity(policy).track(direction, value, policy.target())?))
    }

    /// Scales in only if all target tracking policies agree, and by the smallest of their amounts.
    fn track_downwards(&self, view: &View<'_>, policies: &[Policy]) -> Result<Option<Resize>, Error> {
        let mut proposals = Vec::new();
        for policy in policies.iter().filter(|policy| policy.is_enabled && policy.tracks_downwards()) {
            let alarm = view.get::<Alarm>(&policy.alarm_name(Direction::In))?;
            let trigger = alarm.as_ref().and_then(|alarm| alarm.trigger_for(&policy.arn(view)));
            let trigger = trigger.filter(|trigger| !trigger.is_stale(self.now_ms));
            let Some(proposal) = trigger.and_then(|trigger| self.track(policy, Direction::In, trigger))
            else {
                return Ok(None);
            };
            proposals.push(proposal);
        }
        Ok(proposals.into_iter().max_by_key(|proposal| proposal.desired))
    }

    /// Returns the policies that have new triggers, with these consumed, and the largest capacity that they propose.
    pub(crate) fn consume(&self, view: &View<'_>) -> Result<(Vec<Policy>, Option<Resize>), Error> {
        let policies = stored::of_group::<Policy>(view, &self.group.name)?;
        let mut changed = Vec::new();
        let mut proposals = Vec::new();
        for policy in &policies {
            let arn = policy.arn(view);
            let mut consumed = BTreeMap::new();
            let mut has_new = false;
            for alarm in alarm::with_action(view, &arn)? {
                let Some(trigger) = alarm.trigger_for(&arn) else { continue };
                consumed.insert(alarm.name.clone(), trigger.sequence);
                if policy.consumed.get(&alarm.name).is_some_and(|last| *last >= trigger.sequence) {
                    continue;
                }
                has_new = true;
                let proposal = match policy.r#type.as_str() {
                    _ if !policy.is_enabled || self.group.is_suspended("AlarmNotification") => None,
                    _ if trigger.is_stale(self.now_ms) => None,
                    SIMPLE => self.simple(policy).filter(|_| self.now_ms >= self.group.cooldown_until_ms),
                    STEP => self.step(policy, aggregate(policy, trigger), trigger.threshold),
                    _ if alarm.name == policy.alarm_name(Direction::In) => {
                        self.track_downwards(view, &policies)?
                    }
                    _ => self.track(policy, Direction::Out, trigger),
                };
                proposals.extend(proposal.map(|proposal| proposal.by(&format!("alarm {}", alarm.name))));
            }
            changed.extend(has_new.then(|| Policy { consumed, ..policy.clone() }));
        }
        Ok((changed, proposals.into_iter().max_by_key(|proposal| proposal.desired)))
    }
}

/// Combines the data points of a trigger. An alarm state that was set without data counts as being at the threshold.
fn aggregate(policy: &Policy, trigger: &Trigger) -> f64 {
    let values = trigger.values.iter().copied();
    let combined = match policy.aggregation.as_str() {
        "Maximum" => values.reduce(f64::max),
        "Minimum" => values.reduce(f64::min),
        _ => values.reduce(|a, b| a + b).map(|sum| sum / trigger.values.len() as f64),
    };
    combined.unwrap_or(trigger.threshold)
}
