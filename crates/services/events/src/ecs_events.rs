//! ECS's events, derived from the changes of tasks, container instances and services.

use std::sync::Arc;

use barque_context::ecs_api::EcsApi;
use barque_model::{DeploymentController, RolloutState, SchedulingStrategy, Scope, Service, Task, Timestamp};
use barque_outbox::{Event, format_time};
use barque_replica::{FeedItem, FeedSubject};
use barque_state::State;
use serde_json::{Value, json};

/// Parts of the service scheduler's messages, with the type and name of the `ECS Service Action` that they report.
const ACTIONS: [(&str, &str, &str); 9] = [
    ("has reached a steady state", "INFO", "SERVICE_STEADY_STATE"),
    ("AZ Rebalancing in progress", "INFO", "SERVICE_REBALANCING_STARTED"),
    ("is AZ balanced with", "INFO", "SERVICE_REBALANCING_COMPLETED"),
    ("to AZ Rebalance:", "INFO", "TASKS_STARTED"),
    ("due to AZ Rebalancing:", "INFO", "TASKS_STOPPED"),
    ("unable to consistently start tasks", "WARN", "SERVICE_TASK_START_IMPAIRED"),
    ("failed to launch a task", "ERROR", "SERVICE_TASK_CONFIGURATION_FAILURE"),
    ("is unable to start tasks because", "ERROR", "SERVICE_TASK_CONFIGURATION_FAILURE"),
    ("unable to place a task", "ERROR", "SERVICE_TASK_PLACEMENT_FAILURE"),
];

/// Parts of the messages about placement failures, with the reason that events give for them.
const PLACEMENT_REASONS: [(&str, &str); 7] = [
    ("insufficient CPU", "RESOURCE:CPU"),
    ("insufficient memory", "RESOURCE:MEMORY"),
    ("already using a port", "RESOURCE:PORTS"),
    ("insufficient network interfaces", "RESOURCE:ENI"),
    ("missing an attribute", "ATTRIBUTE"),
    ("\"AGENT\"", "AGENT"),
    ("No Container Instances", "RESOURCE:INSTANCE"),
];

/// Returns the events of a change, in EventBridge's format.
pub(crate) fn of(ecs: &dyn EcsApi, scope: &Scope, item: &FeedItem) -> Vec<Value> {
    let state_change = |detail_type, arn, cluster, mut detail: Value| {
        format_times(&mut detail);
        detail["clusterArn"] = scope.cluster(cluster).into();
        detail["updatedAt"] = format_time(item.at.0).into();
        vec![event(detail_type, arn, detail)]
    };
    let events = match &item.subject {
        FeedSubject::Task(task) => state_change(
            "ECS Task State Change",
            scope.task(&task.cluster, task.id),
            &task.cluster,
            ecs.task(task),
        ),
        FeedSubject::Instance(instance) => {
            let arn = scope.instance(&instance.cluster, instance.id);
            let detail = ecs.container_instance(instance);
            state_change("ECS Container Instance State Change", arn, &instance.cluster, detail)
        }
        FeedSubject::Service { before, after } => of_service(scope, before.as_deref(), after, item.at),
    };
    events.into_iter().map(|event| event.into_document(scope, &crate::resource::uuid(), item.at)).collect()
}

fn event(detail_type: &'static str, arn: String, detail: Value) -> Event<'static> {
    Event { source: "aws.ecs", detail_type, resources: vec![arn], detail }
}

/// Replaces the API's timestamps, which are seconds, with text.
fn format_times(detail: &mut Value) {
    for (name, value) in detail.as_object_mut().into_iter().flatten() {
        if let Some(seconds) = value.as_f64().filter(|_| name.ends_with("At")) {
            *value = format_time((seconds * 1000.0).round() as u64).into();
        }
        value.as_array_mut().into_iter().flatten().for_each(format_times);
    }
}

fn of_service(
    scope: &Scope,
    before: Option<&Service>,
    after: &Service,
    at: Timestamp,
) -> Vec<Event<'static>> {
    let arn = scope.service(&after.key);
    let cluster = scope.cluster(&after.key.cluster);
    let time = format_time(at.0);
    let mut events = Vec::new();
    // Deployments and messages are stored newest first.
    for deployment in after.deployments.iter().rev().filter(|_| after.controller == DeploymentController::Ecs)
    {
        let old = before.and_then(|before| before.deployments.iter().find(|old| old.id == deployment.id));
        if old.is_none_or(|old| old.rollout_state != deployment.rollout_state) {
            let detail = json!({
                "eventType": if deployment.rollout_state == RolloutState::Failed { "ERROR" } else { "INFO" },
                "eventName": format!("SERVICE_DEPLOYMENT_{}", deployment.rollout_state),
                "clusterArn": cluster,
                "deploymentId": deployment.id.to_string(),
                "updatedAt": time,
                "reason": deployment.rollout_state_reason,
            });
            events.push(event("ECS Deployment State Change", arn.clone(), detail));
        }
    }
    let action = |kind: &str, name: &str| json!({"eventType": kind, "eventName": name, "clusterArn": cluster, "createdAt": time});
    if after.scheduling_strategy == SchedulingStrategy::Daemon
        && before.is_some_and(|before| before.desired_count != after.desired_count)
    {
        events.push(event(
            "ECS Service Action",
            arn.clone(),
            action("INFO", "SERVICE_DESIRED_COUNT_UPDATED"),
        ));
    }
    let newest_before = before.and_then(|before| before.events.first()).map(|newest| newest.id);
    for added in after.events.iter().rev().filter(|each| Some(each.id) > newest_before) {
        // The details may quote what a container wrote.
        let summary = added.message.split(" In detail: ").next().unwrap_or_default();
        let Some((_, kind, name)) = ACTIONS.iter().find(|(part, ..)| summary.contains(part)) else {
            continue;
        };
        let mut detail = action(kind, name);
        if *kind != "INFO" {
            let known = PLACEMENT_REASONS.iter().find(|(part, _)| summary.contains(part));
            detail["reason"] = known.map_or(added.message.as_str(), |(_, reason)| reason).into();
        }
        events.push(event("ECS Service Action", arn.clone(), detail));
    }
    events
}

/// Returns the current state of everything that changed after `since`, with the time of its latest change. This
/// stands in for changes that are missing from the feed.
pub(crate) fn changed_after(state: &State, since: Timestamp) -> Vec<(Timestamp, FeedSubject)> {
    let tasks = state.tasks().map(|task| (task_changed_at(task), task)).filter(|(at, _)| *at > since);
    let mut changes: Vec<_> = tasks.map(|(at, task)| (at, FeedSubject::Task(Arc::clone(task)))).collect();
    for instance in state.instances() {
        let at = instance.registered_at.max(instance.connectivity_changed_at);
        changes.extend((at > since).then(|| (at, FeedSubject::Instance(Arc::clone(instance)))));
    }
    for service in state.services() {
        let times = service.deployments.iter().map(|deployment| deployment.updated_at);
        if let Some(at) =
            times.chain(service.events.first().map(|newest| newest.at)).max().filter(|at| *at > since)
        {
            let mut before = Service::clone(service);
            before.events.retain(|event| event.at <= since);
            before.deployments.retain(|deployment| deployment.updated_at <= since);
            changes
                .push((at, FeedSubject::Service { before: Some(before.into()), after: Arc::clone(service) }));
        }
    }
    changes
}

fn task_changed_at(task: &Task) -> Timestamp {
    let times =
        [task.times.started_at, task.times.stopping_at, task.times.stopped_at, Some(task.health_changed_at)];
    times.into_iter().flatten().fold(task.times.created_at, Timestamp::max)
}
