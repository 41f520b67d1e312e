//! The issues of a group. Their messages contain no times, so that the row changes only when the cause does.

use super::drain::Remainder;
use super::launch;
use super::observe::{Machine, Observation};
use super::plan::{Host, Node, Plan};
use crate::driver::ClusterContext;
use crate::stored::Issue;
use barque_model::{StopCode, Task, Timestamp};
use std::collections::BTreeMap;

const NODE_FAILURE: &str = "NodeCreationFailure";
const EVICTION_FAILURE: &str = "PodEvictionFailure";
/// How long a failed task counts towards the backoff.
const FAILURE_WINDOW_MS: u64 = 600_000;
const BACKOFF_MS_MAX: u64 = 60_000;
/// The age at which a node that is not ready is reported.
const START_TIMEOUT_MS: u64 = 180_000;
/// How long evictions may be refused before that is reported.
const EVICTION_REPORT_DELAY_MS: u64 = 20_000;
/// Maximum number of nodes or pods that are named.
const NAMES_MAX: usize = 5;

/// Returns the tasks of a node that have failed recently.
fn failures(machine: &Machine, now: Timestamp) -> impl Iterator<Item = &Task> {
    machine.predecessors.iter().map(|task| &**task).filter(move |task| {
        matches!(task.stop_code, Some(StopCode::TaskFailedToStart | StopCode::EssentialContainerExited))
            && now.since_ms(failed_at(task)) < FAILURE_WINDOW_MS
    })
}

/// Returns whether the backoff after a node's last failure has yet to pass.
pub(super) fn delays_start(machine: &Machine, now: Timestamp) -> bool {
    let count = u32::try_from(failures(machine, now).count()).unwrap_or(u32::MAX);
    let backoff_ms = 2_u64.saturating_pow(count).saturating_mul(500).min(BACKOFF_MS_MAX);

    failures(machine, now).any(|task| now.since_ms(failed_at(task)) < backoff_ms)
}

fn failed_at(task: &Task) -> Timestamp {
    task.times.stopping_at.or(task.times.stopped_at).unwrap_or(task.times.created_at)
}

pub(super) fn node_issues(
    context: &ClusterContext,
    observation: &Observation,
    nodes: &[Node],
    remainders: &BTreeMap<String, Remainder>,
) -> Vec<Issue> {
    let now = observation.now;
    let issue = |node: &Node| {
        let name = &node.name;
        let machine = observation.machines.get(name)?;

        let issue = drain_issue(node, remainders.get(name), now)
            .or_else(|| host_issue(node, &context.resource_name(name)))
            .or_else(|| task_issue(node, machine, now))?;
        Some(Issue { resource_ids: vec![name.clone()], ..issue })
    };
    nodes.iter().filter_map(issue).take(NAMES_MAX).collect()
}

fn drain_issue(node: &Node, remainder: Option<&Remainder>, now: Timestamp) -> Option<Issue> {
    let protected = &remainder?.protected;
    let is_blocked =
        !protected.is_empty() && now.since_ms(node.drain?.started_at) >= EVICTION_REPORT_DELAY_MS;

    let message = format!(
        "The drain of {} is waiting, because a PodDisruptionBudget or an admission webhook refuses to evict {}.",
        node.name,
        names(protected)
    );
    is_blocked.then(|| Issue::new(EVICTION_FAILURE, message))
}

fn host_issue(node: &Node, disk: &str) -> Option<Issue> {
    let restore = format!("restore its disk with `barque volume restore {disk} --to INSTANCE`");
    let condition = match node.host {
        Host::Disconnected(_) if node.is_ready => return None,
        Host::Disconnected(_) if node.has_volumes => format!("is disconnected. Bring it back, or {restore}"),
        Host::Disconnected(_) => {
            "is disconnected. Bring it back, or deregister it by force to remove the node".to_owned()
        }
        Host::Deregistered if node.has_volumes => {
            format!("has been deregistered. Delete the node's PersistentVolumes, or {restore}")
        }
        Host::Draining if node.has_volumes => {
            format!(
                "is draining. Move the node's PersistentVolumes with `barque volume move {disk} --to INSTANCE`"
            )
        }
        Host::Active | Host::Draining | Host::Deregistered => return None,
    };
    Some(Issue::new(NODE_FAILURE, format!("The instance of the node {} {condition}.", node.name)))
}

fn task_issue(node: &Node, machine: &Machine, now: Timestamp) -> Option<Issue> {
    if node.is_ready {
        return None;
    }
    let latest = machine.predecessors.iter().max_by_key(|task| task.times.created_at);
    if let Some(task) = failures(machine, now).find(|task| latest.is_some_and(|it| it.id == task.id)) {
        return Some(launch::failure(task));
    }

    let task =
        machine.task.as_ref().filter(|task| now.since_ms(task.times.created_at) >= START_TIMEOUT_MS)?;
    let message = format!("The node {} is not ready. `barque logs {}` shows its output.", node.name, task.id);
    Some(Issue::new(NODE_FAILURE, message))
}

/// Explains that the instance with a node's disk cannot run its task.
pub(super) fn stranded(name: &str, disk: &str) -> Issue {
    let message = format!(
        "The node {name} cannot start on the instance that has its disk. That instance must be ACTIVE, allow nodes, be \
         in a zone of the group and have room. Otherwise, run `barque volume move {disk} --to INSTANCE`."
    );
    Issue { resource_ids: vec![name.to_owned()], ..Issue::new(launch::LAUNCH_FAILURE, message) }
}

/// Explains why the group is larger than desired, if it is.
pub(super) fn retained(plan: &Plan, nodes: &[Node]) -> Option<Issue> {
    let holders = Vec::from_iter(nodes.iter().filter(|node| node.has_volumes).map(|node| node.name.clone()));
    let message = format!(
        "The group stays above its desired size, because {} have PersistentVolumes. Delete the claims of one, or raise \
         the size.",
        names(&holders)
    );
    (plan.retained > 0).then(|| Issue::new(EVICTION_FAILURE, message))
}

pub(super) fn waiting(nodes: &[Node], desired: usize) -> Issue {
    let ready = nodes.iter().filter(|node| node.is_ready).count();
    Issue::new(
        NODE_FAILURE,
        format!("Waiting for the nodes to start and join the cluster: {ready} of {desired} are ready."),
    )
}

pub(super) fn eviction_timeout(name: &str, remainder: Option<&Remainder>) -> Issue {
    let pods = remainder.map_or_else(|| "its pods".to_owned(), |it| names(&it.pods));
    let message = format!(
        "Failed to evict {pods} from {name} within 15 minutes. Relax their PodDisruptionBudgets, or repeat the update \
         with --force."
    );
    Issue { resource_ids: vec![name.to_owned()], ..Issue::new(EVICTION_FAILURE, message) }
}

/// Returns the error of an upgrade whose nodes did not start, with the cause that `issues` gives.
pub(super) fn launch_timeout(issues: &[Issue]) -> Issue {
    let cause = issues.first().map_or("", |issue| &issue.message);
    Issue::new(
        NODE_FAILURE,
        format!("The new nodes did not become ready within 15 minutes. {cause}").trim_end(),
    )
}

fn names(names: &[String]) -> String {
    match names.split_at_checked(NAMES_MAX) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} more", first.join(", "), rest.len()),
        Some(_) | None => names.join(", "),
    }
}
