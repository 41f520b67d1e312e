//! Service event messages. The wording matches ECS because scripts search for it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::{DeploymentId, InstanceId, ServiceKey, TaskId};
use barque_model::task::{UNASSUMABLE_ROLE_REASON, UNREADABLE_SECRETS_REASON};
use barque_model::{LifecycleStage, Service, TargetHealth, Task, Timestamp};
use barque_placement::{FilterFailure, PlacementFailure};
use barque_state::State;
use barque_state::command::NewTask;
use core::fmt::Write as _;

/// Minimum interval between repeats of a message. Without it, a service that waits for capacity would push
/// everything else out of its 100 events. It is short enough that the message stays near the top of the list.
const REPEAT_AFTER_MS: u64 = 5 * 60 * 1000;

/// Separates an ECS message from the details that Barque appends, such as amounts that change whenever a task
/// starts or stops.
const DETAIL: &str = " In detail: ";

const UNPLACED: &str =
    "was unable to place a task because no container instance met all of its requirements.";

/// Returns whether a message is new or old enough to repeat. Details are ignored in the comparison.
pub(crate) fn is_new(service: &Service, message: &str, now: Timestamp) -> bool {
    let recent = |created_at: Timestamp| now.since_ms(created_at) < REPEAT_AFTER_MS;

    // Otherwise a service that cannot place a task would have a steady state as its latest event.
    let is_resolution = |text: &str| message.contains(UNPLACED) && text.ends_with(STEADY);

    let mut recent_events =
        service.events.iter().take_while(|event| recent(event.at) && !is_resolution(&event.message));
    !recent_events.any(|event| summary(&event.message) == summary(message))
}

/// Removes duplicate and recently recorded messages.
pub(crate) fn retain_new(service: &Service, messages: &mut Vec<String>, now: Timestamp) {
    let mut seen = BTreeSet::new();
    messages.retain(|message| seen.insert(String::from(summary(message))) && is_new(service, message, now));
}

/// Returns a message without its details.
fn summary(message: &str) -> &str {
    message.split_once(DETAIL).map_or(message, |(text, _)| text)
}

/// Returns whether `message` is the service's latest event.
pub(crate) fn is_latest(service: &Service, message: &str) -> bool {
    service.events.first().is_some_and(|event| event.message == message)
}

pub(crate) fn started(key: &ServiceKey, tasks: &[TaskId]) -> String {
    format!("(service {}) has started {} tasks:{}.", key.name, tasks.len(), task_list(tasks))
}

pub(crate) fn stopped(key: &ServiceKey, tasks: &[TaskId]) -> String {
    format!("(service {}) has stopped {} running tasks:{}.", key.name, tasks.len(), task_list(tasks))
}

pub(crate) fn filled_disk(key: &ServiceKey, task: TaskId) -> String {
    format!(
        "(service {}) is not starting tasks, because the volumes of (task {task}) have filled a disk that a master uses. \
         Free space on its instance, or start tasks elsewhere with `aws ecs update-service --force-new-deployment`.",
        key.name
    )
}

/// Reports a task that the scheduler leaves on a draining instance.
pub(crate) fn held(key: &ServiceKey, task: TaskId) -> String {
    format!(
        "(service {}) keeps (task {task}) on a draining container instance until EKS has replaced it, because it \
         holds data of a Kubernetes cluster. See the health of that cluster.",
        key.name
    )
}

/// Reports a task that fails the health check of a load balancer. Returns `None` for other tasks.
pub(crate) fn unhealthy_target(key: &ServiceKey, task: &Task) -> Option<String> {
    let TargetHealth::Unhealthy(failure) = &task.target_health else { return None };
    let target = match task.instance.filter(|_| task.interface.is_none()) {
        Some(instance) => format!("(instance {instance})"),
        None => format!("(task {})", task.id),
    };
    Some(format!(
        "(service {}) {target} (port {}) is unhealthy in {} due to (reason {}).",
        key.name, failure.port, failure.group, failure.reason
    ))
}

/// Appears in the messages that report the start of rebalancing and the completion of a move.
const REBALANCING: &str = "AZ Rebalancing";

/// Returns the latest event other than those that the state adds when targets are registered or deregistered.
fn latest_decision(service: &Service) -> Option<&str> {
    let markers = [") registered ", ") deregistered ", ") has begun draining connections "];
    let mut messages = service.events.iter().map(|event| event.message.as_str());
    messages.find(|message| !markers.iter().any(|marker| message.contains(marker)))
}

/// Returns whether the latest event is about rebalancing, including tasks started or stopped for it.
pub(crate) fn is_rebalancing(service: &Service) -> bool {
    latest_decision(service).is_some_and(|message| message.contains("AZ Rebalanc"))
}

/// Returns whether the latest event reports the start of rebalancing or the completion of a move.
pub(crate) fn should_continue_rebalancing(service: &Service) -> bool {
    latest_decision(service).is_some_and(|message| message.contains(REBALANCING))
}

pub(crate) fn unbalanced<'z>(key: &ServiceKey, zones: impl Iterator<Item = (&'z str, u32)>) -> String {
    format!(
        "(service {}) is not AZ balanced with {}. {REBALANCING} in progress.",
        key.name,
        zone_counts(zones)
    )
}

/// Specific to Barque: ECS does not balance across instances.
pub(crate) fn unbalanced_within(key: &ServiceKey, zone: &str) -> String {
    let place = zone_label(zone);
    format!(
        "(service {}) is not balanced over the container instances in {place}. {REBALANCING} in progress.",
        key.name
    )
}

pub(crate) fn balanced<'z>(key: &ServiceKey, zones: impl Iterator<Item = (&'z str, u32)>) -> String {
    format!("(service {}) is AZ balanced with {}.", key.name, zone_counts(zones))
}

/// Returns one message per zone.
pub(crate) fn started_for_rebalance(state: &State, key: &ServiceKey, tasks: &[NewTask]) -> Vec<String> {
    let mut by_zone: BTreeMap<&str, Vec<TaskId>> = BTreeMap::new();
    for task in tasks {
        let instance = task.instance.and_then(|id| state.instance(id));
        // A task whose instance is not provisioned yet takes the zone from its subnet.
        let subnet = || state.network().subnet(*task.network.as_ref()?.subnets.first()?);
        let zone = instance.map(|instance| instance.zone()).or_else(|| Some(subnet()?.zone.as_str()));
        by_zone.entry(zone.unwrap_or_default()).or_default().push(task.id);
    }
    let format_message = |(zone, ids): (&str, Vec<TaskId>)| {
        let number = ids.len();
        let place = zone_label(zone);
        format!(
            "(service {}) has started {number} tasks in {place} to AZ Rebalance:{}.",
            key.name,
            task_list(&ids)
        )
    };
    by_zone.into_iter().map(format_message).collect()
}

pub(crate) fn stopped_for_rebalance(key: &ServiceKey, zone: &str, tasks: &[TaskId]) -> String {
    let number = tasks.len();
    let place = zone_label(zone);
    format!(
        "(service {}) has stopped {number} running tasks in {place} due to {REBALANCING}:{}.",
        key.name,
        task_list(tasks)
    )
}

pub(crate) fn unplaced_in(key: &ServiceKey, zone: &str) -> String {
    let place = zone_label(zone);
    format!(
        "(service {}) is unable to place a task in {place} because no container instance met all of its requirements.",
        key.name
    )
}

fn zone_counts<'z>(zones: impl Iterator<Item = (&'z str, u32)>) -> String {
    let counts: Vec<String> =
        zones.map(|(zone, tasks)| format!("{tasks} tasks in {}", zone_label(zone))).collect();
    counts.join(", ")
}

/// Returns the zone name, or a placeholder for instances without a zone.
const fn zone_label(zone: &str) -> &str {
    if zone.is_empty() { "no zone" } else { zone }
}

fn task_list(tasks: &[TaskId]) -> String {
    let mut text = String::new();
    for task in tasks {
        // Writing to a String cannot fail.
        let _ = write!(text, " (task {task})");
    }
    text
}

/// Returns whether the latest event reports a steady state.
#[must_use]
pub fn is_steady(service: &Service) -> bool {
    service.events.first().is_some_and(|newest| newest.message.ends_with(STEADY))
}

const STEADY: &str = "has reached a steady state.";

pub(crate) fn steady(key: &ServiceKey) -> String {
    format!("(service {}) {STEADY}", key.name)
}

pub(crate) fn completed(key: &ServiceKey, deployment: DeploymentId) -> String {
    format!("(service {}) (deployment {deployment}) deployment completed.", key.name)
}

/// Specific to Barque: ECS shows a pause only on the deployment.
pub(crate) fn paused(key: &ServiceKey, deployment: DeploymentId, stage: LifecycleStage) -> String {
    format!(
        "(service {}) (deployment {deployment}) deployment paused at {stage}. Continue it or roll it back.",
        key.name
    )
}

/// Reports repeated task failures. `last_failed` is the most recently failed task.
pub(crate) fn impaired(key: &ServiceKey, last_failed: &Task) -> String {
    let name = &key.name;
    let explanation = if last_failed.times.started_at.is_some() {
        " Its tasks fail soon after they start, so their replacements are delayed."
    } else {
        ""
    };
    format!(
        "(service {name}) is unable to consistently start tasks successfully.{explanation}{DETAIL}{}",
        cause(last_failed)
    )
}

/// Reports a task that did not start because of its roles or secrets. Returns `None` for other failures.
pub(crate) fn uninitialized(key: &ServiceKey, failed: &Task) -> Option<String> {
    let name = &key.name;
    let reason = failed.stopped_reason.as_str();
    if reason.starts_with(UNASSUMABLE_ROLE_REASON) {
        return Some(format!("(service {name}) failed to launch a task with (error {reason})."));
    }
    let reason = reason.strip_prefix(UNREADABLE_SECRETS_REASON)?.trim_start_matches([':', ' ']);
    Some(format!(
        "(service {name}) was unable to place a task. Reason: {UNREADABLE_SECRETS_REASON}.{DETAIL}{reason}"
    ))
}

/// Not in ECS, which does not track failures per instance.
pub(crate) fn suspect(key: &ServiceKey, instance: InstanceId, last_failed: &Task) -> String {
    format!(
        "(service {}) prefers other container instances because its tasks repeatedly failed on \
         (container-instance {instance}).{DETAIL}{}",
        key.name,
        cause(last_failed)
    )
}

/// Describes why a task stopped.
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

/// Reports slow tasks. `task` is the oldest task that is slow to complete `action`.
pub(crate) fn slow(key: &ServiceKey, action: &str, task: &Task) -> String {
    let location = match task.instance {
        Some(instance) => format!("on (container-instance {instance})"),
        None => "and waits for capacity".into(),
    };
    format!(
        "(service {}) is waiting for tasks to {action}.{DETAIL}(task {}) is {} {location}.",
        key.name,
        task.id,
        task.visible_status()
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

/// Specific to Barque: ECS does not suspend replacements.
pub(crate) fn loss_held(key: &ServiceKey, lost: u32, instances: u32) -> String {
    format!(
        "(service {}) is not replacing lost tasks: {lost} of {instances} container instances went silent at once. \
         Bring their agents back, or deregister them with force.",
        key.name
    )
}

/// Specific to Barque: in ECS, no volume restricts placement.
pub(crate) fn pinned(key: &ServiceKey, volume: &str) -> String {
    format!(
        "(service {}) runs all its tasks on one instance, which has the only copy of the volume {volume}.",
        key.name
    )
}

pub(crate) fn unplaced(key: &ServiceKey, failure: &PlacementFailure) -> String {
    let name = &key.name;
    let prefix = format!("(service {name}) {UNPLACED}");
    let detail = failure.explain();

    if let Some(new_machine) = &failure.new_machine {
        return format!("{prefix} Reason: {}.{DETAIL}{detail}.", new_machine.reason());
    }
    match failure.closest() {
        None if failure.is_on_pool => format!("{prefix} Reason: {detail}."),
        None => format!("{prefix} Reason: No Container Instances were found in your cluster."),
        Some((_, reason)) if failure.is_on_pool => {
            format!("{prefix} Reason: {}.{DETAIL}{detail}.", reason.reason())
        }
        Some((id, reason)) => {
            format!(
                "{prefix} The closest matching (container-instance {id}) {}.{DETAIL}{detail}.",
                ecs_reason(reason)
            )
        }
    }
}

/// Returns whether one of the service's latest events reports an unplaced task. A deployment's event may follow it.
pub(crate) fn has_unplaced(service: &Service) -> bool {
    service.events.iter().take(3).any(|event| event.message.contains(UNPLACED))
}

/// Returns ECS's wording for a filter failure, which includes no amounts.
fn ecs_reason(filter_failure: &FilterFailure) -> String {
    match filter_failure {
        FilterFailure::Volume(_) => "cannot mount a volume of your task".into(),
        FilterFailure::NotActive(status) => format!("is {status}"),
        FilterFailure::Disconnected => "encountered error \"AGENT\"".into(),
        FilterFailure::FullDisk => "has insufficient disk space available".into(),
        FilterFailure::Cpu { .. } => "has insufficient CPU units available".into(),
        FilterFailure::Memory { .. } => "has insufficient memory available".into(),
        FilterFailure::Device { kind, .. } => format!("has insufficient {kind} resources available"),
        FilterFailure::PortInUse(_)
        | FilterFailure::PortReserved(_)
        | FilterFailure::PortOfLoadBalancer(_) => "is already using a port required by your task".into(),
        FilterFailure::NoInterface => "has insufficient network interfaces available".into(),
        FilterFailure::OutsideSubnets => "is in none of the subnets of your task".into(),
        FilterFailure::FargateOnly => "is for tasks of launch type FARGATE".into(),
        FilterFailure::Attribute(_) => "is missing an attribute required by your task".into(),
        FilterFailure::NotDistinct { .. } | FilterFailure::NotMember { .. } => {
            format!("encountered error \"{}\"", filter_failure.reason())
        }
    }
}
