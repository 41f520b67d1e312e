//! Decides which nodes of a group to add, start, drain, restart and remove. It has no clock and performs no I/O.

use barque_model::Timestamp;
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
/// How long the instance of a node that is not ready may be disconnected before another node stands in for it.
const LOST_AFTER_MS: u64 = 30_000;
/// How long a node's task must have run before the lack of a Node object gets it restarted.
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
    /// How many nodes are drained at once, unless a user removes them.
    pub(super) max_unavailable: usize,
    /// Whether an additional node must be ready before a node is drained.
    pub(super) surges: bool,
    /// When the operation began or last finished a drain.
    pub(super) progressed_at: Timestamp,
}

/// The state of the container instance that has a node's disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Host {
    /// It is active, or the node has no disk yet.
    #[default]
    Active,
    Draining,
    Disconnected(Timestamp),
    Deregistered,
}

/// A node of the group.
#[derive(Debug, Clone, Default)]
pub(super) struct Node {
    pub(super) name: String,
    /// Its position in the group, where a newer node has a higher one.
    pub(super) position: usize,
    pub(super) zone: String,
    pub(super) host: Host,
    pub(super) has_task: bool,
    /// Whether the instance that has its disk could not take its next task.
    pub(super) is_stranded: bool,
    pub(super) has_volumes: bool,
    pub(super) is_ready: bool,
    /// When its task started, if it has no Node object.
    pub(super) unregistered_since: Option<Timestamp>,
    /// Whether its task runs another version than a new one would.
    pub(super) is_outdated: bool,
    pub(super) drain: Option<Drain>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Drain {
    pub(super) started_at: Timestamp,
    pub(super) is_complete: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Outcome {
    /// Nodes have yet to be drained.
    #[default]
    Replacing,
    /// Only the nodes that stay remain, but some are missing or not ready.
    Starting,
    Converged,
    /// An upgrade has failed, because this node kept pods.
    EvictionTimeout(String),
    /// An upgrade has failed, because too few nodes became ready.
    LaunchTimeout,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Plan {
    /// The number of nodes that the group gains.
    pub(super) add: usize,
    /// The nodes that need a task.
    pub(super) start: BTreeSet<String>,
    /// The drains to begin or continue. Any other drain is cancelled, unless its node is in `remove`.
    pub(super) drain: BTreeSet<String>,
    /// The nodes whose task stops, so that the next round starts another on the same disk.
    pub(super) restart: BTreeSet<String>,
    /// The nodes that leave the group.
    pub(super) remove: BTreeSet<String>,
    /// The number of nodes above the desired size that stay because of their PersistentVolumes.
    pub(super) retained: usize,
    pub(super) outcome: Outcome,
}

impl Host {
    pub(super) const fn is_connected(self) -> bool {
        matches!(self, Self::Active | Self::Draining)
    }
}

impl Node {
    fn is_lost(&self, now: Timestamp) -> bool {
        match self.host {
            Host::Disconnected(since) => !self.is_ready && now.since_ms(since) >= LOST_AFTER_MS,
            Host::Deregistered => true,
            Host::Active | Host::Draining => self.is_stranded,
        }
    }

    const fn is_available(&self) -> bool {
        self.is_ready && self.drain.is_none()
    }
}

impl Goal {
    /// Returns whether a user has asked for the size, so that surplus nodes go whatever the state of the others.
    const fn is_resizing(&self) -> bool {
        matches!(self.operation, Operation::Configure | Operation::Delete)
    }

    const fn upgrades(&self, node: &Node) -> bool {
        node.is_outdated && matches!(self.operation, Operation::Upgrade { .. })
    }

    /// Returns whether a node may leave the group. PersistentVolumes are available only while their node runs.
    const fn may_remove(&self, node: &Node) -> bool {
        !node.has_volumes || self.desired == 0
    }
}

pub(super) fn plan(goal: &Goal, nodes: &[Node], now: Timestamp) -> Plan {
    let (lost, present): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| node.is_lost(now));
    let is_retiring = |node: &&Node| goal.desired > 0 && node.host == Host::Draining && goal.may_remove(node);
    let (retiring, mut kept): (Vec<_>, Vec<_>) = present.iter().copied().partition(is_retiring);

    let surge = if goal.surges { goal.max_unavailable } else { 0 };
    let target = goal.desired + surge.min(kept.iter().filter(|node| goal.upgrades(node)).count());
    let surplus = take_surplus(goal, &mut kept, target);
    // A draining instance would not start the node again.
    let outdated =
        Vec::from_iter(kept.iter().copied().filter(|node| goal.upgrades(node) && node.host == Host::Active));

    let room = (goal.desired + surge).saturating_sub(kept.len() + retiring.len());
    let mut plan = Plan {
        add: target.saturating_sub(kept.len()).min(room),
        start: names(&kept, |node| !node.has_task && node.host.is_connected()),
        restart: names(&lost, |node| goal.upgrades(node)),
        // A disconnected instance may return with the disk.
        remove: names(&lost, |node| {
            goal.may_remove(node)
                && (goal.desired == 0 || matches!(node.host, Host::Deregistered | Host::Draining))
        }),
        retained: kept.len().saturating_sub(target),
        ..Plan::default()
    };
    plan.start.extend(names(&lost, |node| node.is_stranded && goal.desired > 0));
    plan.restart.extend(names(&kept, |node| is_orphaned(goal, node, now)));

    let (forced, optional) =
        if goal.is_resizing() { (&surplus[..], &[][..]) } else { (&[][..], &surplus[..]) };
    let draining = [forced, &select(goal, &present, [optional, &retiring, &outdated].concat())].concat();
    for node in &draining {
        let is_forced = forced.iter().any(|other| other.name == node.name);
        let name = node.name.clone();

        match is_drained(goal, node, is_forced, now) {
            None => return Plan { outcome: Outcome::EvictionTimeout(name), ..Plan::default() },
            Some(true) if !outdated.iter().any(|other| other.name == name) => drop(plan.remove.insert(name)),
            // A node that restarts stays cordoned until its task has stopped.
            Some(is_drained) => {
                plan.restart.extend(is_drained.then(|| name.clone()));
                plan.drain.insert(name);
            }
        }
    }

    if surplus.is_empty() && !present.iter().any(|node| goal.upgrades(node)) {
        let is_ready = kept.len() >= goal.desired && kept.iter().all(|node| node.is_ready);
        plan.outcome = if is_ready { Outcome::Converged } else { Outcome::Starting };
    }
    let is_stalled = draining.is_empty() && now.since_ms(goal.progressed_at) >= UPDATE_TIMEOUT_MS;
    if matches!(goal.operation, Operation::Upgrade { .. }) && is_stalled && plan.outcome != Outcome::Converged
    {
        return Plan { outcome: Outcome::LaunchTimeout, ..Plan::default() };
    }
    plan
}

fn names(nodes: &[&Node], is_selected: impl Fn(&Node) -> bool) -> BTreeSet<String> {
    nodes.iter().filter(|node| is_selected(node)).map(|node| node.name.clone()).collect()
}

/// A kubelet registers only once, so it does not recover from a restore of etcd or the deletion of its object. During a
/// request, the restart would count as progress and defer the timeout.
fn is_orphaned(goal: &Goal, node: &Node, now: Timestamp) -> bool {
    goal.operation == Operation::None
        && node.unregistered_since.is_some_and(|since| now.since_ms(since) >= REGISTER_TIMEOUT_MS)
}

/// Returns whether the task of a node that is being drained may stop, or `None` if the drain has failed.
fn is_drained(goal: &Goal, node: &Node, is_forced: bool, now: Timestamp) -> Option<bool> {
    let elapsed_ms = node.drain.map_or(0, |drain| now.since_ms(drain.started_at));
    if !node.has_task || node.drain.is_some_and(|drain| drain.is_complete) && elapsed_ms >= DRAIN_MS_MIN {
        return Some(true);
    }

    // Only a user's request may override a PodDisruptionBudget.
    match goal.operation {
        Operation::None | Operation::Create => Some(false),
        Operation::Configure => Some(is_forced && elapsed_ms >= UPDATE_TIMEOUT_MS),
        Operation::Upgrade { force: false } => (elapsed_ms < UPDATE_TIMEOUT_MS).then_some(false),
        Operation::Upgrade { force: true } => Some(elapsed_ms >= UPDATE_TIMEOUT_MS),
        Operation::Delete => Some(elapsed_ms >= DELETE_TIMEOUT_MS),
    }
}

/// Removes the nodes that exceed `target` from `kept`.
fn take_surplus<'a>(goal: &Goal, kept: &mut Vec<&'a Node>, target: usize) -> Vec<&'a Node> {
    let mut surplus = Vec::new();

    while kept.len() > target {
        // Unless a user resizes the group, the newest nodes only stand in for others, which may still be starting.
        let priority = |(_, node): &(usize, &&Node)| {
            let in_zone = kept.iter().filter(|other| other.zone == node.zone).count();
            (
                node.has_task && node.drain.is_some() && !goal.upgrades(node),
                goal.is_resizing().then_some((!node.is_ready, in_zone)),
                node.position,
            )
        };
        let removable = kept.iter().enumerate().filter(|(_, node)| goal.may_remove(node));
        let Some((index, _)) = removable.max_by_key(priority) else { break };

        surplus.push(kept.swap_remove(index));
    }
    surplus
}

/// Returns the nodes among `candidates` that may be drained now.
fn select<'a>(goal: &Goal, present: &[&Node], mut candidates: Vec<&'a Node>) -> Vec<&'a Node> {
    let available = present.iter().filter(|node| node.is_available()).count();
    let required = goal.desired.saturating_sub(if goal.surges { 0 } else { goal.max_unavailable });
    let mut spare = available.saturating_sub(required);

    candidates.sort_by_key(|node| (Reverse(node.drain.is_some()), node.is_ready, node.position));
    candidates.truncate(goal.max_unavailable);
    candidates.retain(|node| {
        let is_allowed = !node.is_available() || spare > 0;
        spare = spare.saturating_sub(usize::from(node.is_available()));
        is_allowed
    });
    candidates
}
