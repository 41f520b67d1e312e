//! Decides which nodes of a group to start, drain and stop. It has no clock and performs no I/O.

use barque_model::{TaskId, Timestamp};
use std::cmp::Reverse;
use std::collections::BTreeSet;

#[cfg(test)]
mod tests;

const MINUTE_MS: u64 = 60_000;
/// How long an update waits for a drain, or for a new node. It is the same on AWS.
pub(super) const UPDATE_TIMEOUT_MS: u64 = 15 * MINUTE_MS;
const DELETE_TIMEOUT_MS: u64 = 5 * MINUTE_MS;
/// The time that load balancers get to stop using a node.
const DRAIN_MS_MIN: u64 = 5000;
/// How long the instance of a node that is not ready may be disconnected before the node is replaced.
const REPLACE_LOST_AFTER_MS: u64 = 30_000;
/// When such a node is removed. Kubernetes waits as long before it evicts the pods.
const STOP_LOST_AFTER_MS: u64 = 5 * MINUTE_MS;
/// How long a node's task must have run before the lack of a Node object gets it replaced.
const REGISTER_TIMEOUT_MS: u64 = 5 * MINUTE_MS;

/// The request that a group is carrying out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    None,
    Create,
    Configure,
    Upgrade { force: bool },
    Delete,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Goal {
    pub(super) operation: Operation,
    pub(super) desired: usize,
    /// How many nodes are replaced at once; at least 1.
    pub(super) max_unavailable: usize,
    /// Whether a replacement must be ready before a node is drained.
    pub(super) surges: bool,
    /// When the operation began or last removed a node.
    pub(super) progressed_at: Timestamp,
}

/// The state of a node's container instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Host {
    Active,
    Draining,
    Disconnected(Timestamp),
}

/// A node whose task is meant to run.
#[derive(Debug, Clone)]
pub(super) struct Node {
    pub(super) id: TaskId,
    pub(super) zone: String,
    pub(super) host: Host,
    pub(super) created_at: Timestamp,
    pub(super) is_ready: bool,
    /// When its task started, if it has no Node object.
    pub(super) unregistered_since: Option<Timestamp>,
    /// Whether it runs another version than new nodes would.
    pub(super) is_outdated: bool,
    pub(super) drain: Option<Drain>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Drain {
    pub(super) started_at: Timestamp,
    pub(super) is_complete: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Outcome {
    /// Nodes have yet to be drained or replaced.
    #[default]
    Replacing,
    /// Only the desired nodes remain, but some are missing or not ready.
    Starting,
    Converged,
    /// An upgrade has failed, because this node kept pods.
    EvictionTimeout(TaskId),
    /// An upgrade has failed, because too few nodes became ready.
    LaunchTimeout,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) launch: usize,
    /// The drains to begin or continue. Any other drain is cancelled, unless its node is in `stop`.
    pub(super) drain: BTreeSet<TaskId>,
    pub(super) stop: BTreeSet<TaskId>,
    pub(super) outcome: Outcome,
}

impl Node {
    /// Returns how long both the node and its instance have been out of reach.
    fn lost_ms(&self, now: Timestamp) -> u64 {
        match self.host {
            Host::Disconnected(since) if !self.is_ready => now.since_ms(since),
            Host::Disconnected(_) | Host::Active | Host::Draining => 0,
        }
    }
}

pub(super) fn plan(goal: &Goal, nodes: &[Node], now: Timestamp) -> Plan {
    let is_upgrade = matches!(goal.operation, Operation::Upgrade { .. });
    let must_go = |node: &Node| goal.operation == Operation::Delete || is_upgrade && node.is_outdated;
    // A kubelet registers only once, so it does not recover from a restore of etcd or the deletion of its object.
    // During a request, the removal would count as progress and defer the timeout.
    let is_orphaned = |node: &Node| {
        goal.operation == Operation::None
            && node.unregistered_since.is_some_and(|since| now.since_ms(since) >= REGISTER_TIMEOUT_MS)
    };
    let (lost, present): (Vec<_>, Vec<_>) =
        nodes.iter().partition(|node| is_orphaned(node) || node.lost_ms(now) >= REPLACE_LOST_AFTER_MS);
    let (retiring, mut kept): (Vec<_>, Vec<_>) = present
        .into_iter()
        .partition(|node| goal.desired > 0 && (must_go(node) || node.host == Host::Draining));
    let surplus = take_surplus(&mut kept, goal.desired);
    let draining = [surplus.clone(), select_retiring(goal, &kept, &retiring)].concat();

    let limit = goal.desired + if goal.surges { goal.max_unavailable } else { 0 };
    let launch = (goal.desired - kept.len()).min(limit.saturating_sub(kept.len() + retiring.len()));
    let mut plan = Plan { launch, ..Plan::default() };
    let expired = lost
        .into_iter()
        .filter(|node| must_go(node) || is_orphaned(node) || node.lost_ms(now) >= STOP_LOST_AFTER_MS);
    plan.stop.extend(expired.map(|node| node.id));
    for node in &draining {
        let elapsed_ms = node.drain.map_or(0, |drain| now.since_ms(drain.started_at));
        let is_complete = node.drain.is_some_and(|drain| drain.is_complete) && elapsed_ms >= DRAIN_MS_MIN;
        let is_overdue = match goal.operation {
            // Only a user's request may override a PodDisruptionBudget.
            Operation::None | Operation::Create => false,
            Operation::Configure => {
                elapsed_ms >= UPDATE_TIMEOUT_MS && surplus.iter().any(|it| it.id == node.id)
            }
            Operation::Upgrade { .. } => elapsed_ms >= UPDATE_TIMEOUT_MS,
            Operation::Delete => elapsed_ms >= DELETE_TIMEOUT_MS,
        };
        if is_overdue && !is_complete && goal.operation == (Operation::Upgrade { force: false }) {
            return Plan { outcome: Outcome::EvictionTimeout(node.id), ..Plan::default() };
        }
        if is_complete || is_overdue {
            plan.stop.insert(node.id)
        } else {
            plan.drain.insert(node.id)
        };
    }

    if surplus.is_empty() && !retiring.iter().any(|node| must_go(node)) {
        let is_ready = kept.len() == goal.desired && kept.iter().all(|node| node.is_ready);
        plan.outcome = if is_ready { Outcome::Converged } else { Outcome::Starting };
    }
    let is_stalled = draining.is_empty() && now.since_ms(goal.progressed_at) >= UPDATE_TIMEOUT_MS;
    if is_upgrade && is_stalled && plan.outcome != Outcome::Converged {
        return Plan { outcome: Outcome::LaunchTimeout, ..Plan::default() };
    }
    plan
}

/// Removes the nodes that exceed `desired` from `kept`, so that the rest is useful and spread over the zones.
fn take_surplus<'a>(kept: &mut Vec<&'a Node>, desired: usize) -> Vec<&'a Node> {
    let mut surplus = Vec::new();
    while kept.len() > desired {
        let priority = |(_, node): &(usize, &&Node)| {
            let in_zone = kept.iter().filter(|other| other.zone == node.zone).count();
            (node.drain.is_some(), !node.is_ready, node.is_outdated, in_zone, node.created_at)
        };
        let Some((index, _)) = kept.iter().enumerate().max_by_key(priority) else { break };
        surplus.push(kept.swap_remove(index));
    }
    surplus
}

/// Returns the nodes among `retiring` that may be drained now.
fn select_retiring<'a>(goal: &Goal, kept: &[&Node], retiring: &[&'a Node]) -> Vec<&'a Node> {
    let is_available = |node: &Node| node.is_ready && node.drain.is_none();
    let available = kept.iter().chain(retiring).filter(|node| is_available(node)).count();
    let required = goal.desired.saturating_sub(if goal.surges { 0 } else { goal.max_unavailable });
    let mut spare = available.saturating_sub(required);
    let mut candidates = retiring.to_vec();
    candidates.sort_by_key(|node| (Reverse(node.drain.is_some()), node.is_ready, node.created_at));
    candidates.truncate(goal.max_unavailable);
    candidates.retain(|node| {
        let is_allowed = !is_available(node) || spare > 0;
        spare = spare.saturating_sub(usize::from(is_available(node)));
        is_allowed
    });
    candidates
}
