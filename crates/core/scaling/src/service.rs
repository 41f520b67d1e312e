//! Combines the policies of one ECS service into its next desired count.
//!
//! The rules are those of Application Auto Scaling:
//! - Policies adjust the running count, and the largest result wins.
//! - Any policy can scale out. Target tracking scales in only if all such policies agree.
//! - During a policy's scale-out cooldown, only a larger result for the same base applies.
//! - Scale-in waits for its cooldown, which a scale-out cancels, and for deployments.
//!
//! Two more rules prevent oscillation. Target tracking does not apply a value to a task count other than the
//! one at which it was measured, and nothing scales in while another alarm asks to scale out. Unlike on AWS, a step
//! never lowers the desired count by more than its adjustment.

use crate::step::{AdjustmentType, StepPolicy};
use crate::{Arithmetic, Bounds, Direction, tracking};
use alloc::vec::Vec;

/// How long after a scale-out an outdated value is attributed to the previous task count. Without a limit,
/// tasks that keep failing under load would prevent any further scale-out.
pub const SETTLING_MS_MAX: u64 = 300_000;

/// The state of a service and of its scalable target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Target {
    /// The minimum and maximum.
    pub bounds: Bounds,
    /// The desired count.
    pub desired: u32,
    /// The running count.
    pub running: u32,
    /// Whether a deployment is in progress.
    pub is_deploying: bool,
    /// The time at which the task count last finished changing, or `None` while it changes.
    pub stable_since_ms: Option<u64>,
    /// `DynamicScalingInSuspended`.
    pub is_scale_in_suspended: bool,
    /// `DynamicScalingOutSuspended`.
    pub is_scale_out_suspended: bool,
    /// The latest change that a policy made.
    pub last_change: Option<Change>,
}

/// A change of the desired count by a policy, which starts a cooldown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    /// Whether it added or removed tasks.
    pub direction: Direction,
    /// The task count from which it was calculated.
    pub base: u32,
    /// The time of the change.
    pub at_ms: u64,
}

/// How a policy calculates a capacity.
#[derive(Debug, Clone, PartialEq)]
pub enum Rule {
    /// Step scaling.
    Step(StepPolicy),
    /// Target tracking.
    Tracking {
        /// `TargetValue`.
        target: f64,
        /// The negation of `DisableScaleIn`.
        can_scale_in: bool,
    },
}

/// A scaling policy and the alarms that invoke it.
#[derive(Debug, Clone, PartialEq)]
pub struct Policy {
    /// The calculation.
    pub rule: Rule,
    /// The scale-out cooldown.
    pub scale_out_cooldown_ms: u64,
    /// The scale-in cooldown.
    pub scale_in_cooldown_ms: u64,
    /// The latest trigger of each alarm that currently invokes the policy.
    pub signals: Vec<Signal>,
}

/// An alarm's request to run a policy.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Signal {
    /// The metric's value.
    pub value: f64,
    /// The alarm's threshold.
    pub threshold: f64,
    /// The start of the period in which `value` was measured.
    pub measured_from_ms: u64,
    /// Whether no earlier change has consumed the trigger. Only a new signal causes a change, but any
    /// signal can prevent a scale-in.
    pub is_new: bool,
}

/// A new desired count.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Decision {
    /// The desired count, within the bounds.
    pub desired: u32,
    /// The index of the policy whose result applies.
    pub policy: usize,
    /// The index of that policy's signal.
    pub signal: usize,
    /// The policy's calculation.
    pub arithmetic: Arithmetic,
    /// The next value of [`Target::last_change`].
    pub change: Change,
}

/// What one signal asks for.
#[derive(Debug, Clone, Copy)]
struct Proposal {
    policy: usize,
    signal: usize,
    arithmetic: Arithmetic,
    change: Change,
    is_new: bool,
    is_tracking: bool,
    /// Whether a cooldown or an outdated value holds back a scale-in.
    is_held: bool,
}

/// Returns the next desired count, or `None` if it stays. A change consumes all signals: the caller commits
/// both together, and passes the same triggers as not new from then on.
#[must_use]
pub fn decide(target: &Target, policies: &[Policy], now_ms: u64) -> Option<Decision> {
    let mut proposals = Vec::new();
    for (index, policy) in policies.iter().enumerate() {
        let signals = 0..policy.signals.len();
        proposals.extend(signals.filter_map(|signal| propose(target, policy, (index, signal), now_ms)));
    }
    let largest = |proposal: &&Proposal| proposal.arithmetic.result();
    let is_out = |proposal: &&Proposal| proposal.change.direction == Direction::Out;
    let winner = if proposals.iter().any(|proposal| is_out(&proposal)) {
        let new = proposals.iter().filter(is_out).filter(|proposal| proposal.is_new);
        new.max_by_key(largest).filter(|_| !target.is_scale_out_suspended)?
    } else {
        if target.is_scale_in_suspended || target.is_deploying {
            return None;
        }
        let agrees = |index| proposals.iter().any(|proposal| proposal.policy == index && !proposal.is_held);
        let has_vote = |policy: &Policy| matches!(policy.rule, Rule::Tracking { can_scale_in: true, .. });
        let does_tracking_apply = proposals.iter().any(|proposal| proposal.is_tracking && proposal.is_new)
            && policies.iter().enumerate().all(|(index, policy)| !has_vote(policy) || agrees(index));
        let applies = |proposal: &&Proposal| {
            !proposal.is_held && if proposal.is_tracking { does_tracking_apply } else { proposal.is_new }
        };
        proposals.iter().filter(applies).max_by_key(largest)?
    };
    let Proposal { policy, signal, arithmetic, change, .. } = *winner;
    let desired = target.bounds.advance(target.desired, arithmetic.result(), change.direction)?;
    Some(Decision { desired, policy, signal, arithmetic, change })
}

fn propose(target: &Target, policy: &Policy, indices: (usize, usize), now_ms: u64) -> Option<Proposal> {
    let signal = policy.signals.get(indices.1)?;
    let is_tracking = matches!(policy.rule, Rule::Tracking { .. });
    let is_outdated =
        is_tracking && target.stable_since_ms.is_none_or(|since| signal.measured_from_ms < since);
    let last = |direction| target.last_change.filter(|change| change.direction == direction);
    let is_cooling = |change: &Change, cooldown_ms: u64| now_ms < change.at_ms.saturating_add(cooldown_ms);
    let calculate = |base| match &policy.rule {
        Rule::Step(steps) => steps.propose(base, signal.value, signal.threshold),
        Rule::Tracking { target, .. } => tracking::propose(base, signal.value, *target),
    };
    let direction = direction(target, &policy.rule, calculate(target.running)?)?;
    let base = match direction {
        Direction::In if is_tracking => target.running,
        // From the running count, a step would also remove the tasks that have just failed or cannot be placed.
        Direction::In => target.running.max(target.desired),
        Direction::Out => {
            let cooldown_ms = policy.scale_out_cooldown_ms.max(if is_outdated { SETTLING_MS_MAX } else { 0 });
            let counts = |change: &Change| is_cooling(change, cooldown_ms);
            // Tasks beyond the desired count are being replaced or stopped.
            let serving = target.running.min(target.desired);
            last(Direction::Out).filter(counts).map_or(serving, |change| change.base.min(serving))
        }
    };
    Some(Proposal {
        policy: indices.0,
        signal: indices.1,
        arithmetic: calculate(base)?,
        change: Change { direction, base, at_ms: now_ms },
        is_new: signal.is_new,
        is_tracking,
        is_held: is_outdated
            || last(Direction::In).is_some_and(|change| is_cooling(&change, policy.scale_in_cooldown_ms)),
    })
}

/// Returns the direction in which a calculation pushes, whatever the desired count is.
fn direction(target: &Target, rule: &Rule, arithmetic: Arithmetic) -> Option<Direction> {
    let order = match arithmetic {
        Arithmetic::Tracking { value, target, .. } => value.total_cmp(&target),
        Arithmetic::FromZero { .. } => return Some(Direction::Out),
        Arithmetic::Step { adjustment_type: AdjustmentType::ExactCapacity, result, .. } => {
            // An alarm that asks for the current count holds it against other policies.
            return Some(if result < target.desired { Direction::In } else { Direction::Out });
        }
        Arithmetic::Step { step, .. } => step.adjustment.cmp(&0),
        Arithmetic::Clamp { .. } => return None,
    };
    let can_scale_in = !matches!(rule, Rule::Tracking { can_scale_in: false, .. });
    if order.is_gt() {
        Some(Direction::Out)
    } else {
        (order.is_lt() && can_scale_in).then_some(Direction::In)
    }
}

#[cfg(test)]
mod tests;
