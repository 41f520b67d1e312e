//! What users read in the events of a service. The texts are ECS's, as scripts look for them.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::{DeploymentId, InstanceId, ServiceKey, TaskId};
use barque_model::{LifecycleStage, Service, Task, Timestamp};
use barque_placement::{Refusal, Verdict};
use barque_state::State;
use barque_state::command::NewTask;
use core::fmt::Write as _;

/// How long the same message is not said again: a service that waits for room would otherwise push everything else out
/// of its hundred events, while a person who looks again after some minutes should still find it near the top.
const REPEAT_AFTER_MS: u64 = 5 * 60 * 1000;

/// Begins what Barque adds to a text of ECS: amounts, which change with every task that comes and goes.
const DETAIL: &str = " In detail: ";

/// Whether a message is new, or old enough to be said again. Other amounts make none new.
pub(crate) fn is_news(service: &Service, message: &str, now: Timestamp) -> bool {
    let recent = |at: Timestamp| now.since_ms(at) < REPEAT_AFTER_MS;
    let mut said = service.events.iter().take_while(|event| recent(event.at));
    !said.any(|event| summary(&event.message) == summary(message))
}

/// Keeps the messages that are news, each once.
pub(crate) fn retain_news(service: &Service, messages: &mut Vec<String>, now: Timestamp) {
    let mut seen = BTreeSet::new();
    messages.retain(|message| seen.insert(String::from(summary(message))) && is_news(service, message, now));
}

/// A message without its details.
fn summary(message: &str) -> &str {
    message.split_once(DETAIL).map_or(message, |(text, _)| text)
}

/// Whether the last thing said is this.
pub(crate) fn is_last(service: &Service, message: &str) -> bool {
    service.events.first().is_some_and(|event| event.message == message)
}

pub(crate) fn started(key: &ServiceKey, tasks: &[TaskId]) -> String {
    format!("(service {}) has started {} tasks:{}.", key.name, tasks.len(), list(tasks))
}

pub(crate) fn stopped(key: &ServiceKey, tasks: &[TaskId]) -> String {
    format!("(service {}) has stopped {} running tasks:{}.", key.name, tasks.len(), list(tasks))
}

/// In the messages that say that tasks begin to move, and that they have moved.
const REBALANCING: &str = "AZ Rebalancing";

/// Whether the last thing said is about tasks that move: more of them come, or others go.
pub(crate) fn is_rebalancing(service: &Service) -> bool {
    service.events.first().is_some_and(|newest| newest.message.contains("AZ Rebalanc"))
}

/// Whether the last thing said is that moves begin, or that one is done.
pub(crate) fn goes_on_rebalancing(service: &Service) -> bool {
    service.events.first().is_some_and(|newest| newest.message.contains(REBALANCING))
}

pub(crate) fn unbalanced<'z>(key: &ServiceKey, zones: impl Iterator<Item = (&'z str, u32)>) -> String {
    format!("(service {}) is not AZ balanced with {}. {REBALANCING} in progress.", key.name, counts(zones))
}

/// Barque's own: ECS does not look at instances.
pub(crate) fn unbalanced_within(key: &ServiceKey, zone: &str) -> String {
    let place = place(zone);
    format!(
        "(service {}) is not balanced over the container instances in {place}. {REBALANCING} in progress.",
        key.name
    )
}

pub(crate) fn balanced<'z>(key: &ServiceKey, zones: impl Iterator<Item = (&'z str, u32)>) -> String {
    format!("(service {}) is AZ balanced with {}.", key.name, counts(zones))
}

/// One message per zone.
pub(crate) fn started_to_move(state: &State, key: &ServiceKey, tasks: &[NewTask]) -> Vec<String> {
    let mut by_zone: BTreeMap<&str, Vec<TaskId>> = BTreeMap::new();
    for task in tasks {
        let instance = task.instance.and_then(|id| state.instance(id));
        // One whose machine is still to come knows where.
        let subnet = || state.network().subnet(*task.network.as_ref()?.subnets.first()?);
        let zone = instance.map(|instance| instance.zone()).or_else(|| Some(subnet()?.zone.as_str()));
        by_zone.entry(zone.unwrap_or_default()).or_default().push(task.id);
    }
    let say = |(zone, ids): (&str, Vec<TaskId>)| {
        let (number, place) = (ids.len(), place(zone));
        format!(
            "(service {}) has started {number} tasks in {place} to AZ Rebalance:{}.",
            key.name,
            list(&ids)
        )
    };
    by_zone.into_iter().map(say).collect()
}

pub(crate) fn stopped_to_move(key: &ServiceKey, zone: &str, tasks: &[TaskId]) -> String {
    let (number, place) = (tasks.len(), place(zone));
    format!(
        "(service {}) has stopped {number} running tasks in {place} due to {REBALANCING}:{}.",
        key.name,
        list(tasks)
    )
}

pub(crate) fn unplaced_in(key: &ServiceKey, zone: &str) -> String {
    let place = place(zone);
    format!(
        "(service {}) is unable to place a task in {place} because no container instance met all of its requirements.",
        key.name
    )
}

fn counts<'z>(zones: impl Iterator<Item = (&'z str, u32)>) -> String {
    let counts: Vec<String> =
        zones.map(|(zone, tasks)| format!("{tasks} tasks in {}", place(zone))).collect();
    counts.join(", ")
}

/// Instances need not name a zone.
const fn place(zone: &str) -> &str {
    if zone.is_empty() { "no zone" } else { zone }
}

fn list(tasks: &[TaskId]) -> String {
    let mut text = String::new();
    for task in tasks {
        // Writing to a String cannot fail.
        let _ = write!(text, " (task {task})");
    }
    text
}

/// Whether the last thing said is that the service is steady.
pub(crate) fn is_steady(service: &Service) -> bool {
    service.events.first().is_some_and(|newest| newest.message.ends_with(STEADY))
}

const STEADY: &str = "has reached a steady state.";

pub(crate) fn steady(key: &ServiceKey) -> String {
    format!("(service {}) {STEADY}", key.name)
}

pub(crate) fn completed(key: &ServiceKey, deployment: DeploymentId) -> String {
    format!("(service {}) (deployment {deployment}) deployment completed.", key.name)
}

/// Barque's own: ECS shows it with the deployment only.
pub(crate) fn paused(key: &ServiceKey, deployment: DeploymentId, stage: LifecycleStage) -> String {
    format!(
        "(service {}) (deployment {deployment}) deployment paused at {stage}. Continue it or roll it back.",
        key.name
    )
}

/// Tasks keep failing, and `last` is the latest of them.
pub(crate) fn impaired(key: &ServiceKey, last: &Task) -> String {
    let name = &key.name;
    let more = if last.times.started_at.is_some() {
        " Its tasks fail soon after they start, so their replacements are delayed."
    } else {
        ""
    };
    format!(
        "(service {name}) is unable to consistently start tasks successfully.{more}{DETAIL}{}",
        cause(last)
    )
}

/// Not in ECS, which does not track failures per instance.
pub(crate) fn suspect(key: &ServiceKey, instance: InstanceId, last: &Task) -> String {
    format!(
        "(service {}) prefers other container instances because its tasks repeatedly failed on \
         (container-instance {instance}).{DETAIL}{}",
        key.name,
        cause(last)
    )
}

/// Why a task stopped.
fn cause(task: &Task) -> String {
    let mut text = format!("(task {}) {}", task.id, task.stopped_reason.trim_end_matches('.'));
    // Writing to a String cannot fail.
    for container in &task.containers {
        if !container.reason.is_empty() && container.reason != task.stopped_reason {
            let _ = write!(text, "; container {}: {}", container.name, container.reason);
        } else if let Some(code) = container.exit_code {
            let _ = write!(text, "; container {} exited with code {code}", container.name);
        }
    }
    text + "."
}

pub(crate) fn unreadable(key: &ServiceKey) -> String {
    format!(
        "(service {}) is unable to start tasks because its task definition is missing or a placement constraint \
         cannot be parsed. Update the service.",
        key.name
    )
}

pub(crate) fn protected(key: &ServiceKey, tasks: u32) -> String {
    format!("(service {}) was unable to scale in due to (reason {tasks} tasks under protection).", key.name)
}

pub(crate) fn awaiting_agents(key: &ServiceKey) -> String {
    format!(
        "(service {}) is waiting for disconnected container instances before it replaces their tasks, as its \
         disconnect policy requires.",
        key.name
    )
}

/// `task` is the oldest of the tasks that take long to do `what`.
pub(crate) fn slow(key: &ServiceKey, what: &str, task: &Task) -> String {
    let place = match task.instance {
        Some(instance) => format!("on (container-instance {instance})"),
        None => "and waits for capacity".into(),
    };
    format!(
        "(service {}) is waiting for tasks to {what}.{DETAIL}(task {}) is {} {place}.",
        key.name, task.id, task.last_status
    )
}

pub(crate) fn plan_failed(key: &ServiceKey, cause: &str) -> String {
    format!("(service {}) was unable to apply a scheduling decision and will retry.{DETAIL}{cause}", key.name)
}

pub(crate) fn blocked(key: &ServiceKey) -> String {
    format!(
        "(service {}) was unable to stop or start tasks during a deployment because of the service deployment \
         configuration. Update the minimumHealthyPercent or maximumPercent value and try again.",
        key.name
    )
}

/// Barque's own: ECS does not hold replacements back.
pub(crate) fn loss_held(key: &ServiceKey, lost: u32, instances: u32) -> String {
    format!(
        "(service {}) is not replacing lost tasks: {lost} of {instances} container instances went silent at once. \
         Bring their agents back, or deregister them with force.",
        key.name
    )
}

pub(crate) fn unplaced(key: &ServiceKey, refusal: &Refusal) -> String {
    let name = &key.name;
    let head = format!(
        "(service {name}) was unable to place a task because no container instance met all of its requirements."
    );
    match refusal.closest() {
        None => format!("{head} Reason: No Container Instances were found in your cluster."),
        Some((id, verdict)) => {
            format!(
                "{head} The closest matching (container-instance {id}) {}.{DETAIL}{verdict} ({refusal}).",
                why(verdict)
            )
        }
    }
}

/// In ECS's words, which have no amounts.
fn why(verdict: &Verdict) -> String {
    match verdict {
        Verdict::NotActive(status) => format!("is {status}"),
        Verdict::Disconnected => "encountered error \"AGENT\"".into(),
        Verdict::FullDisk => "has insufficient disk space available".into(),
        Verdict::Cpu { .. } => "has insufficient CPU units available".into(),
        Verdict::Memory { .. } => "has insufficient memory available".into(),
        Verdict::Device { kind, .. } => format!("has insufficient {kind} resources available"),
        Verdict::PortTaken(_) | Verdict::PortReserved(_) => {
            "is already using a port required by your task".into()
        }
        Verdict::NoInterface => "has insufficient network interfaces available".into(),
        Verdict::OutsideSubnets => "is in none of the subnets of your task".into(),
        Verdict::Provided => "is for tasks of launch type FARGATE".into(),
        Verdict::Attribute(_) => "is missing an attribute required by your task".into(),
        Verdict::NotDistinct { .. } | Verdict::NotMember { .. } => {
            format!("encountered error \"{}\"", verdict.reason())
        }
    }
}
