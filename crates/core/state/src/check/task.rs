//! What holds of every task.

use crate::state::State;
use crate::table::service_key;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{DesiredStatus, LaunchType, Task, TaskStatus};

pub(super) fn check(state: &State, wrong: &mut Vec<String>) {
    for task in state.tasks() {
        let broken = broken_facts(task).chain(broken_references(state, task));
        wrong.extend(broken.map(|what| format!("task {}: {what}", task.id)));
        if task.generation > state.last_applied() {
            wrong.push(format!("task {}: its generation is in the future", task.id));
        }
    }
}

/// What a task says of itself fits together.
fn broken_facts(task: &Task) -> impl Iterator<Item = &'static str> + use<> {
    let is_wanted = task.desired_status == DesiredStatus::Running;
    let all_stopped = task.containers.iter().all(|container| container.last_status == TaskStatus::Stopped);
    let ran = task.times.started_at.is_some();
    [
        (task.is_stopped() && is_wanted, "is STOPPED, but should run"),
        (task.is_stopped() != task.times.stopped_at.is_some(), "stopped_at does not fit its status"),
        (task.is_stopped() && !all_stopped, "is STOPPED, but a container is not"),
        (is_wanted != task.stop_code.is_none(), "stop code does not fit its desired status"),
        (is_wanted != task.times.stopping_at.is_none(), "stopping_at does not fit its desired status"),
        (is_wanted && !task.stopped_reason.is_empty(), "has a reason to stop, but should run"),
        (is_wanted && task.last_status > TaskStatus::Running, "is on its way down, but should run"),
        (task.last_status == TaskStatus::Running && !ran, "is RUNNING since never"),
        (task.last_status < TaskStatus::Running && ran, "has run, but is not that far"),
        (task.version == 0 || task.generation == 0, "has no version or generation"),
        (!task.ports.is_sorted_by(|a, b| a < b), "its ports are out of order"),
    ]
    .into_iter()
    .filter_map(|(is_broken, what)| is_broken.then_some(what))
}

/// What a task refers to exists, as long as it is not STOPPED.
fn broken_references(state: &State, task: &Task) -> Option<&'static str> {
    if state.task_definition(&task.definition).is_none() {
        return Some("its definition is missing");
    }
    if task.is_stopped() {
        return None;
    }
    if task.is_waiting() {
        let waits_for_some = task.capacity_provider.is_some() || task.launch_type == LaunchType::Fargate;
        if task.last_status != TaskStatus::Provisioning || !waits_for_some {
            return Some("it waits, but for no capacity");
        }
    } else if state.instance_of(task).is_none_or(|instance| instance.cluster != task.cluster) {
        return Some("its instance is missing");
    }
    if task.desired_status == DesiredStatus::Stopped {
        // Its service or deployment may have ended before it, if its machine is silent.
        return None;
    }
    let (Some(key), Some((_, deployment))) = (service_key(task), &task.service) else { return None };
    let Some(service) = state.service(&key) else { return Some("its service is missing") };
    let known = service.deployments.iter().any(|known| known.id == *deployment);
    (!known).then_some("its deployment is missing")
}
