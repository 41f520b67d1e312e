//! The issues of a group. Their messages contain no times, so that the row changes only when the cause does.

use super::drain::Remainder;
use super::identity::node_name;
use super::launch;
use super::observe::NodeTask;
use super::plan::{Host, Node};
use crate::stored::Issue;
use barque_model::{StopCode, Task, TaskId, Timestamp};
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

/// The tasks of a group that have failed recently.
pub(super) struct Failures<'a> {
    count: u32,
    last: Option<&'a Task>,
}

impl<'a> Failures<'a> {
    pub(super) fn of(stopping: &[&'a NodeTask], now: Timestamp) -> Self {
        let failed = stopping.iter().map(|node| &*node.task).filter(|task| {
            matches!(task.stop_code, Some(StopCode::TaskFailedToStart | StopCode::EssentialContainerExited))
                && now.since_ms(failed_at(task)) < FAILURE_WINDOW_MS
        });
        let count = u32::try_from(failed.clone().count()).unwrap_or(u32::MAX);
        Self { count, last: failed.max_by_key(|task| failed_at(task)) }
    }

    pub(super) fn delays_launch(&self, now: Timestamp) -> bool {
        let backoff_ms = 2_u64.saturating_pow(self.count).saturating_mul(500).min(BACKOFF_MS_MAX);
        self.last.is_some_and(|task| now.since_ms(failed_at(task)) < backoff_ms)
    }

    pub(super) fn issue(&self) -> Option<Issue> {
        self.last.map(launch::failure)
    }
}

fn failed_at(task: &Task) -> Timestamp {
    task.times.stopping_at.or(task.times.stopped_at).unwrap_or(task.times.created_at)
}

pub(super) fn node_issues(
    nodes: &[Node],
    remainders: &BTreeMap<TaskId, Remainder>,
    now: Timestamp,
) -> Vec<Issue> {
    let issue = |node: &Node| {
        let name = node_name(node.id);
        let protected = remainders.get(&node.id).map_or(&[][..], |it| &it.protected);
        let drain_ms = node.drain.map_or(0, |drain| now.since_ms(drain.started_at));
        let (code, message) = if !protected.is_empty() && drain_ms >= EVICTION_REPORT_DELAY_MS {
            let cause = "a PodDisruptionBudget or an admission webhook refuses to evict";
            (
                EVICTION_FAILURE,
                format!("The drain of {name} is waiting, because {cause} {}.", names(protected)),
            )
        } else if node.is_ready {
            return None;
        } else if matches!(node.host, Host::Disconnected(_)) {
            (
                NODE_FAILURE,
                format!(
                    "The node {name} is not ready, and its instance is disconnected. It is being replaced."
                ),
            )
        } else if now.since_ms(node.created_at) >= START_TIMEOUT_MS {
            (
                NODE_FAILURE,
                format!("The node {name} is not ready. `barque logs {}` shows its output.", node.id),
            )
        } else {
            return None;
        };
        Some(Issue { resource_ids: vec![name], ..Issue::new(code, message) })
    };
    nodes.iter().filter_map(issue).take(NAMES_MAX).collect()
}

pub(super) fn waiting(nodes: &[Node], desired: usize) -> Issue {
    let ready = nodes.iter().filter(|node| node.is_ready).count();
    Issue::new(
        NODE_FAILURE,
        format!("Waiting for the nodes to start and join the cluster: {ready} of {desired} are ready."),
    )
}

pub(super) fn eviction_timeout(task: TaskId, remainder: Option<&Remainder>) -> Issue {
    let name = node_name(task);
    let pods = remainder.map_or_else(|| "its pods".to_owned(), |it| names(&it.pods));
    let message = format!(
        "Failed to evict {pods} from {name} within 15 minutes. Relax their PodDisruptionBudgets, or repeat the update \
         with --force."
    );
    Issue { resource_ids: vec![name], ..Issue::new(EVICTION_FAILURE, message) }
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
