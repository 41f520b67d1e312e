//! Stops tasks. The service scheduler's decisions are validated again, because another task may have exited
//! in the meantime and the chosen one may now be needed.

use super::routing::{drain_for, record_registrations};
use super::transition::{request_stop, set_stopped};
use crate::apply::change::{Change, task_ref};
use crate::command::StopTasks;
use crate::entry::Output;
use crate::event::Event;
use crate::health::{Health, evaluate_status, keeps_disconnected_tasks};
use crate::rejection::Rejection;
use crate::state::State;
use crate::table::{TaskSummary, service_key};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{DeploymentId, ServiceKey};
use barque_model::{
    DeploymentController, DesiredStatus, Service, ServiceStatus, StopCode, Task, TaskDefinition, TaskStatus,
};

/// Requests that tasks stop. A task that clients can find is drained first, and stays on its instance until
/// its agent reports it STOPPED. A task waiting for capacity has no agent and is STOPPED immediately.
pub(in crate::apply) fn stop(change: &mut Change<'_>, command: &StopTasks) -> Result<Output, Rejection> {
    let mut accepted = Vec::new();
    let mut rejected = Vec::new();
    let mut deregistered = Vec::new();
    let mut budgets = StopBudgets::default();
    let now = change.now();
    let index = change.index;
    for &id in &command.tasks {
        let found = change.state.tasks.get(id).filter(|task| task.cluster == command.cluster);
        let Some(task) = found.cloned() else {
            rejected.push((id, Rejection::TaskNotFound(id)));
            continue;
        };
        if task.desired_status == DesiredStatus::Stopped {
            accepted.push(task);
            continue;
        }
        if command.stop_code == StopCode::ServiceSchedulerInitiated
            && let Err(rejection) = budgets.try_consume(change.state, &task)
        {
            rejected.push((id, rejection));
            continue;
        }
        let drain = drain_for(change, &task);
        change.state.tasks.change(id, |task| {
            task.drain = drain;
            request_stop(task, now, index, command.stop_code, &command.reason);
            if task.is_waiting() {
                set_stopped(task, now);
            }
            task.version += 1;
        });
        if let Some(task) = change.state.tasks.get(id).map(Arc::clone) {
            let reference = task_ref(&task);
            change.emit(if task.is_stopped() {
                Event::TaskStopped(reference)
            } else {
                Event::TaskStopRequested(reference)
            });
            deregistered.extend(drain.map(|_| Arc::clone(&task)));
            accepted.push(task);
        }
    }
    record_registrations(change, &deregistered);
    Ok(Output::Tasks { accepted, rejected })
}

/// How many more tasks each service can lose during this command. Each task set, and each of two side-by-side
/// revisions, has its own budget.
#[derive(Default)]
struct StopBudgets(BTreeMap<(ServiceKey, Option<DeploymentId>), StopBudget>);

/// Number of tasks above the lower bound.
#[derive(Clone, Copy)]
struct StopBudget {
    healthy: u32,
    /// RUNNING tasks that have not failed a health check, healthy or not.
    running: u32,
}

impl StopBudgets {
    /// Charges the task to its service's budget, or rejects the stop if the budget is exhausted. This upholds
    /// `minimumHealthyPercent` however stale the scheduler's view was.
    fn try_consume(&mut self, state: &State, task: &Task) -> Result<(), Rejection> {
        let Some((key, summary)) = service_key(task).zip(TaskSummary::of(task)) else { return Ok(()) };
        let active = state.services.get(&key).filter(|service| service.status == ServiceStatus::Active);
        let Some(service) = active else { return Ok(()) };
        let is_healthy = match health_of(state, service, &summary, definition_of(state, task)) {
            Some(Health::Healthy) => true,
            Some(Health::Pending(_)) => false,
            Some(Health::Unhealthy) | None => return Ok(()),
        };
        let task_set = Some(summary.deployment).filter(|_| has_per_deployment_counts(service));
        let budget =
            self.0.entry((key, task_set)).or_insert_with(|| compute_budget(state, service, task_set));
        let remaining = budget.healthy.checked_sub(u32::from(is_healthy)).zip(budget.running.checked_sub(1));
        let (healthy, running) = remaining.ok_or_else(|| Rejection::ServiceChanged(service.key.clone()))?;
        *budget = StopBudget { healthy, running };
        Ok(())
    }
}

/// Returns whether each of the service's deployments has its own desired count.
fn has_per_deployment_counts(service: &Service) -> bool {
    service.controller == DeploymentController::External || service.side_by_side_deployment().is_some()
}

/// Computes the budget of a service or of one deployment. This runs for every stop command and there may be
/// thousands of tasks, so it loads only one full task per deployment, for the shared definition.
fn compute_budget(state: &State, service: &Service, only: Option<DeploymentId>) -> StopBudget {
    let mut definitions = BTreeMap::new();
    let mut healthy = 0_u32;
    let mut running = 0_u32;
    let tasks = state.tasks.summaries_of_service(&service.key);
    for (id, task) in tasks.filter(|(_, task)| only.is_none_or(|only| task.deployment == only)) {
        let definition =
            definitions.entry(task.deployment).or_insert_with(|| definition_of(state, state.task(*id)?));
        let health = health_of(state, service, task, *definition);
        healthy += u32::from(health == Some(Health::Healthy));
        running += u32::from(health.is_some_and(|health| health != Health::Unhealthy));
    }
    let desired = only.map_or(service.desired_count, |id| {
        let found = service.deployments.iter().find(|deployment| deployment.id == id);
        found.map_or(0, |deployment| deployment.desired_count)
    });
    let minimum = service.deployment_configuration.healthy_min(desired);
    StopBudget { healthy: healthy.saturating_sub(minimum), running: running.saturating_sub(minimum) }
}

fn definition_of<'s>(state: &'s State, task: &Task) -> Option<&'s TaskDefinition> {
    state.task_definition(&task.definition).map(AsRef::as_ref)
}

/// Returns the task's health, or `None` unless the task is RUNNING, should keep running, and its instance is
/// connected or its service keeps disconnected tasks.
fn health_of(
    state: &State,
    service: &Service,
    task: &TaskSummary,
    definition: Option<&TaskDefinition>,
) -> Option<Health> {
    let instance = || state.instance_summary(task.instance?);
    let is_running = task.last_status == TaskStatus::Running
        && task.desired_status == DesiredStatus::Running
        && instance().is_some_and(|instance| instance.connected || keeps_disconnected_tasks(service));
    let status = (task.health, task.target_health, task.started_at);
    is_running.then(|| evaluate_status(status, definition, service, state.now))
}
