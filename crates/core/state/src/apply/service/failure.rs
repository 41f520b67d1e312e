//! Counts failed tasks for `failedTasks` and the circuit breaker. The planner detects when a task without
//! health checks has run long enough to count as healthy, and reports that with a deployment step.

use super::save;
use crate::apply::change::Change;
use crate::state::State;
use crate::table::service_key;
use barque_model::{Deployment, Service, ServiceDeployment, Task, Timestamp};

/// Resets the deployment's count of failed starts when one of its tasks reaches RUNNING.
pub(in crate::apply) fn on_task_running(change: &mut Change<'_>, task: &Task) {
    if deployment(change.state, task).is_some_and(|entry| entry.failed_tasks > 0) {
        update_deployment(change, task, |entry, _, _| entry.failed_tasks = 0);
    }
}

/// Counts a service task that stopped without being asked to.
pub(in crate::apply) fn on_task_exited(change: &mut Change<'_>, task: &Task) {
    let has_run = task.times.started_at.is_some();
    if deployment(change.state, task).is_none() || has_run && record(change.state, task).is_none() {
        return;
    }
    update_deployment(change, task, |entry, record, now| {
        if !has_run {
            entry.failed_tasks = entry.failed_tasks.saturating_add(1);
        }
        if let Some(record) = record {
            add_failures(record, 1, now);
        }
    });
}

/// Counts a service task that is now STOPPED because its health checks failed.
pub(in crate::apply) fn on_unhealthy_task_stopped(change: &mut Change<'_>, task: &Task) {
    if record(change.state, task).is_none() {
        return;
    }
    update_deployment(change, task, |_, record, now| {
        if let Some(record) = record {
            add_failures(record, 1, now);
        }
    });
}

/// Resets the circuit breaker's count, if so configured, when a service task passes its health checks.
pub(in crate::apply) fn on_task_healthy(change: &mut Change<'_>, task: &Task) {
    let has_failures = |record: &ServiceDeployment| record.failed_tasks > 0;
    if record(change.state, task).is_some_and(has_failures) && resets_on_healthy_task(change.state, task) {
        update_deployment(change, task, |_, record, _| {
            if let Some(record) = record {
                record.failed_tasks = 0;
            }
        });
    }
}

pub(super) fn add_failures(record: &mut ServiceDeployment, tasks: u32, now: Timestamp) {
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
    service(state, task)?.deployments.iter().find(|entry| entry.id == *id)
}

/// Returns the record of the deployment in progress, if the task belongs to its target revision.
fn record<'a>(state: &'a State, task: &Task) -> Option<&'a ServiceDeployment> {
    let (_, id) = task.service.as_ref()?;
    service(state, task)?.active_deployment().filter(|record| record.effective_target() == *id)
}

fn resets_on_healthy_task(state: &State, task: &Task) -> bool {
    let service = service(state, task);
    service.is_some_and(|service| service.deployment_configuration.circuit_breaker.reset_on_healthy_task)
}

/// Mutates the task's deployment and, if that deployment is in progress, its record.
fn update_deployment(
    change: &mut Change<'_>,
    task: &Task,
    mutate: impl FnOnce(&mut Deployment, Option<&mut ServiceDeployment>, Timestamp),
) {
    let (Some(key), Some((_, id))) = (service_key(task), &task.service) else { return };
    let now = change.now();
    // The caller has already looked up the service.
    let _saved = save(change, &key, |service| {
        let Service { deployments, history, .. } = service;
        let record =
            history.first_mut().filter(|record| record.is_in_progress() && record.effective_target() == *id);
        if let Some(entry) = deployments.iter_mut().find(|entry| entry.id == *id) {
            mutate(entry, record, now);
            entry.updated_at = now;
        }
    });
}
