//! Tasks told to stop. What a service's own scheduler decided is checked again: since then another task may have ended, and
//! the one that it chose may be the one that is missed.

use super::transition::{set_stopped, want_stopped};
use crate::SCHEDULING_LEVEL;
use crate::apply::change::{Change, task_ref};
use crate::command::StopTasks;
use crate::entry::Output;
use crate::event::Event;
use crate::health::{Health, judge_by, keeps_silent};
use crate::rejection::Rejection;
use crate::state::State;
use crate::table::{TaskBrief, service_key};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{DeploymentId, ServiceKey};
use barque_model::{
    DeploymentController, DesiredStatus, Service, ServiceStatus, StopCode, Task, TaskDefinition, TaskStatus,
};

/// A task that should stop keeps its room and its ports until its agent says that it has. One that waits for capacity has
/// no agent, and is STOPPED at once.
pub(in crate::apply) fn stop(change: &mut Change<'_>, command: &StopTasks) -> Result<Output, Rejection> {
    let mut accepted = Vec::new();
    let mut refused = Vec::new();
    let mut reserves = Reserves::default();
    let (now, index) = (change.now(), change.index);
    for &id in &command.tasks {
        let known = change.state.tasks.get(id).filter(|task| task.cluster == command.cluster);
        let Some(task) = known.cloned() else {
            refused.push((id, Rejection::TaskNotFound(id)));
            continue;
        };
        if task.desired_status == DesiredStatus::Stopped {
            accepted.push(task);
            continue;
        }
        if command.stop_code == StopCode::ServiceSchedulerInitiated
            && let Err(rejection) = reserves.spare(change.state, &task)
        {
            refused.push((id, rejection));
            continue;
        }
        change.state.tasks.change(id, |task| {
            want_stopped(task, now, index, command.stop_code, &command.reason);
            if task.is_waiting() {
                set_stopped(task, now);
            }
            task.version += 1;
        });
        if let Some(task) = change.state.tasks.get(id).map(Arc::clone) {
            let reference = task_ref(&task);
            change.tell(if task.is_stopped() {
                Event::TaskStopped(reference)
            } else {
                Event::TaskStopRequested(reference)
            });
            accepted.push(task);
        }
    }
    Ok(Output::Tasks { accepted, refused })
}

/// How many tasks services can spare, as this command goes on. Each task set stands for itself, and so does each of
/// two revisions that are kept beside each other.
#[derive(Default)]
struct Reserves(BTreeMap<(ServiceKey, Option<DeploymentId>), Reserve>);

/// Tasks above the lower bound.
#[derive(Clone, Copy)]
struct Reserve {
    healthy: u32,
    /// RUNNING tasks that have not failed a health check, healthy or not.
    running: u32,
}

impl Reserves {
    /// Takes a task out if its service can spare it: the lower bound of `minimumHealthyPercent` holds however stale the
    /// scheduler's view was.
    fn spare(&mut self, state: &State, task: &Task) -> Result<(), Rejection> {
        let Some((key, brief)) = service_key(task).zip(TaskBrief::of(task)) else { return Ok(()) };
        let active = state.services.get(&key).filter(|service| service.status == ServiceStatus::Active);
        let Some(service) = active else { return Ok(()) };
        let is_healthy = match health_of(state, service, &brief, definition_of(state, task)) {
            Some(Health::Well) => true,
            Some(Health::Open(_)) if state.feature_level() >= SCHEDULING_LEVEL => false,
            Some(Health::Open(_) | Health::Unwell) | None => return Ok(()),
        };
        let task_set = Some(brief.deployment).filter(|_| has_counts_of_its_own(service));
        let reserve = self.0.entry((key, task_set)).or_insert_with(|| reserve_of(state, service, task_set));
        let left = reserve.healthy.checked_sub(u32::from(is_healthy)).zip(reserve.running.checked_sub(1));
        let (healthy, running) = left.ok_or_else(|| Rejection::ServiceChanged(service.key.clone()))?;
        *reserve = Reserve { healthy, running };
        Ok(())
    }
}

/// Whether each deployment of a service has a count of its own.
fn has_counts_of_its_own(service: &Service) -> bool {
    service.controller == DeploymentController::External || service.apart().is_some()
}

/// The reserve of a service, or of one of its deployments. There may be thousands of tasks, and each command of a deployment
/// asks: of each deployment one task is read, for the definition that all of them have.
fn reserve_of(state: &State, service: &Service, only: Option<DeploymentId>) -> Reserve {
    let mut definitions = BTreeMap::new();
    let (mut healthy, mut running) = (0_u32, 0_u32);
    let tasks = state.tasks.briefs_of_service(&service.key);
    for (id, task) in tasks.filter(|(_, task)| only.is_none_or(|only| task.deployment == only)) {
        let definition =
            definitions.entry(task.deployment).or_insert_with(|| definition_of(state, state.task(*id)?));
        let health = health_of(state, service, task, *definition);
        healthy += u32::from(health == Some(Health::Well));
        running += u32::from(health.is_some_and(|health| health != Health::Unwell));
    }
    let desired = only.map_or(service.desired_count, |id| {
        let found = service.deployments.iter().find(|deployment| deployment.id == id);
        found.map_or(0, |deployment| deployment.desired_count)
    });
    let least = service.deployment_configuration.healthy_min(desired);
    Reserve { healthy: healthy.saturating_sub(least), running: running.saturating_sub(least) }
}

fn definition_of<'s>(state: &'s State, task: &Task) -> Option<&'s TaskDefinition> {
    state.task_definition(&task.definition).map(AsRef::as_ref)
}

/// The health of a task; `None` unless it is RUNNING, should stay so, and its instance counts.
fn health_of(
    state: &State,
    service: &Service,
    task: &TaskBrief,
    definition: Option<&TaskDefinition>,
) -> Option<Health> {
    let instance = || state.instance_brief(task.instance?);
    let runs = task.last_status == TaskStatus::Running
        && task.desired_status == DesiredStatus::Running
        && instance().is_some_and(|instance| instance.connected || keeps_silent(service));
    runs.then(|| judge_by((task.health, task.started_at), definition, service, state.now))
}
