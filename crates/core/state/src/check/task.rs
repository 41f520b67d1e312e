//! Invariants of tasks.

use crate::state::State;
use crate::table::service_key;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{DesiredStatus, LaunchType, Task, TaskStatus};

pub(super) fn check(state: &State, violations: &mut Vec<String>) {
    for task in state.tasks() {
        let broken = field_violations(task).chain(reference_violation(state, task));
        violations.extend(broken.map(|violation| format!("task {}: {violation}", task.id)));
        if task.generation > state.last_applied() {
            violations.push(format!("task {}: its generation is in the future", task.id));
        }
    }
}

/// Returns inconsistencies between a task's own fields.
fn field_violations(task: &Task) -> impl Iterator<Item = &'static str> + use<> {
    let should_run = task.desired_status == DesiredStatus::Running;
    let all_stopped = task.containers.iter().all(|container| container.last_status == TaskStatus::Stopped);
    let ran = task.times.started_at.is_some();
    [
        (task.is_stopped() && should_run, "is STOPPED, but should run"),
        (task.is_stopped() != task.times.stopped_at.is_some(), "stopped_at does not match its status"),
        (task.is_stopped() && !all_stopped, "is STOPPED, but a container is not"),
        (should_run != task.stop_code.is_none(), "stop code does not match its desired status"),
        (should_run != task.times.stopping_at.is_none(), "stopping_at does not match its desired status"),
        (should_run && !task.stopped_reason.is_empty(), "has a stop reason, but should run"),
        (should_run && task.last_status > TaskStatus::Running, "is past RUNNING, but should run"),
        (task.last_status == TaskStatus::Running && !ran, "is RUNNING without started_at"),
        (task.last_status < TaskStatus::Running && ran, "has started_at, but has not reached RUNNING"),
        (
            task.drain.is_some() && (should_run || task.last_status != TaskStatus::Running),
            "drains out of turn",
        ),
        (task.version == 0 || task.generation == 0, "has no version or generation"),
        (!task.ports.is_sorted_by(|a, b| a < b), "its ports are out of order"),
    ]
    .into_iter()
    .filter_map(|(is_broken, violation)| is_broken.then_some(violation))
}

/// Returns the first dangling reference of a task. A STOPPED task needs only its definition.
fn reference_violation(state: &State, task: &Task) -> Option<&'static str> {
    if state.task_definition(&task.definition).is_none() {
        return Some("its definition is missing");
    }
    if task.is_stopped() {
        return None;
    }
    if task.is_waiting() {
        let has_capacity_source = task.capacity_provider.is_some() || task.launch_type == LaunchType::Fargate;
        if task.last_status != TaskStatus::Provisioning || !has_capacity_source {
            return Some("is unplaced, but is not PROVISIONING or has no capacity provider");
        }
    } else if state
        .instance_of(task)
        .is_none_or(|instance| instance.cluster != task.cluster && task.launch_type != LaunchType::Fargate)
    {
        return Some("its instance is missing");
    }
    if task.desired_status == DesiredStatus::Stopped {
        // A stopping task on a disconnected host may outlive its service or deployment.
        return None;
    }
    let (Some(key), Some((_, deployment))) = (service_key(task), &task.service) else { return None };
    let Some(service) = state.service(&key) else { return Some("its service is missing") };
    let existing = service.deployments.iter().any(|existing| existing.id == *deployment);
    (!existing).then_some("its deployment is missing")
}
