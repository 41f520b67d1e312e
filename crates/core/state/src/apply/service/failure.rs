//! Counting tasks that fail: for `failedTasks`, and for the circuit breaker. That a task without health checks
//! has proved itself by running for long enough is found by whoever plans, and said with a step of the deployment.

use super::save;
use crate::apply::change::Change;
use crate::state::State;
use crate::table::service_key;
use barque_model::{Deployment, Service, ServiceDeployment, Task, Timestamp};

/// A task of a service is or was RUNNING: its deployment starts tasks without fail.
pub(in crate::apply) fn task_came_to_run(change: &mut Change<'_>, task: &Task) {
    if deployment(change.state, task).is_some_and(|known| known.failed_tasks > 0) {
        write(change, task, |known, _, _| known.failed_tasks = 0);
    }
}

/// A task of a service ended by itself.
pub(in crate::apply) fn task_ended(change: &mut Change<'_>, task: &Task) {
    let has_run = task.times.started_at.is_some();
    if deployment(change.state, task).is_none() || has_run && record(change.state, task).is_none() {
        return;
    }
    write(change, task, |known, record, now| {
        if !has_run {
            known.failed_tasks = known.failed_tasks.saturating_add(1);
        }
        if let Some(record) = record {
            count(record, 1, now);
        }
    });
}

/// A task of a service was stopped because its health checks failed, and is STOPPED now.
pub(in crate::apply) fn task_was_unhealthy(change: &mut Change<'_>, task: &Task) {
    if record(change.state, task).is_none() {
        return;
    }
    write(change, task, |_, record, now| {
        if let Some(record) = record {
            count(record, 1, now);
        }
    });
}

/// The health checks of a task of a service passed.
pub(in crate::apply) fn task_became_healthy(change: &mut Change<'_>, task: &Task) {
    let resets = |record: &ServiceDeployment| record.failed_tasks > 0;
    if record(change.state, task).is_some_and(resets) && resets_on_healthy_task(change.state, task) {
        write(change, task, |_, record, _| {
            if let Some(record) = record {
                record.failed_tasks = 0;
            }
        });
    }
}

pub(super) fn count(record: &mut ServiceDeployment, tasks: u32, now: Timestamp) {
    if record.failed_tasks == 0 {
        record.failing_since = now;
    }
    record.failed_tasks = record.failed_tasks.saturating_add(tasks);
    record.updated_at = now;
}

fn service<'a>(state: &'a State, task: &Task) -> Option<&'a Service> {
    state.services.get(&service_key(task)?).map(AsRef::as_ref)
}

fn deployment<'a>(state: &'a State, task: &Task) -> Option<&'a Deployment> {
    let (_, id) = task.service.as_ref()?;
    service(state, task)?.deployments.iter().find(|known| known.id == *id)
}

/// The record of the deployment under way, if the task is of what it brings.
fn record<'a>(state: &'a State, task: &Task) -> Option<&'a ServiceDeployment> {
    let (_, id) = task.service.as_ref()?;
    service(state, task)?.under_way().filter(|record| record.heads_for() == *id)
}

fn resets_on_healthy_task(state: &State, task: &Task) -> bool {
    let service = service(state, task);
    service.is_some_and(|service| service.deployment_configuration.circuit_breaker.reset_on_healthy_task)
}

/// Changes the task's deployment, and the record of it if it is under way.
fn write(
    change: &mut Change<'_>,
    task: &Task,
    with: impl FnOnce(&mut Deployment, Option<&mut ServiceDeployment>, Timestamp),
) {
    let (Some(key), Some((_, id))) = (service_key(task), &task.service) else { return };
    let now = change.now();
    // Whoever calls has found the service.
    let _saved = save(change, &key, |service| {
        let Service { deployments, history, .. } = service;
        let record = history.first_mut().filter(|record| record.is_under_way() && record.heads_for() == *id);
        if let Some(known) = deployments.iter_mut().find(|known| known.id == *id) {
            with(known, record, now);
            known.updated_at = now;
        }
    });
}
