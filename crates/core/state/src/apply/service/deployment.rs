//! Deployments of services, and the events that services keep for people.

use super::{failure, find, history, progress, save, set_desired_count};
use crate::apply::change::{Change, clipped};
use crate::command::{AdvanceDeployment, DeploymentStep, RecordServiceEvents};
use crate::entry::Output;
use crate::rejection::Rejection;
use crate::state::State;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::{
    Deployment, DeploymentId, DeploymentStatus, FailureCause, RolloutState, SchedulingStrategy, Service,
    ServiceEvent, ServiceRevision, ServiceStatus, TaskDefinitionId, Timestamp, limits,
};

/// A deployment that begins.
pub(super) fn primary(
    id: DeploymentId,
    definition: &TaskDefinitionId,
    desired_count: u32,
    now: Timestamp,
) -> Deployment {
    Deployment {
        id,
        status: DeploymentStatus::Primary,
        definition: definition.clone(),
        desired_count,
        failed_tasks: 0,
        rollout_state: RolloutState::InProgress,
        rollout_state_reason: format!("ECS deployment {id} in progress."),
        created_at: now,
        updated_at: now,
        next_start_at: Timestamp::default(),
        task_set: None,
    }
}

/// A new PRIMARY takes the place of the former one, which stays in the list until it has no tasks.
pub(super) fn supersede(
    service: &mut Service,
    id: DeploymentId,
    definition: &TaskDefinitionId,
    now: Timestamp,
) {
    let base = progress::serving(service);
    let count = service.desired_count;
    for former in &mut service.deployments {
        let wanted = if Some(former.id) == base { count } else { 0 };
        if former.status == DeploymentStatus::Primary || former.desired_count != wanted {
            former.updated_at = now;
        }
        former.status = DeploymentStatus::Active;
        former.desired_count = wanted;
    }
    service.deployments.insert(0, primary(id, definition, count, now));
    service.definition = Some(definition.clone());
    history::begin(service, base, now);
}

/// A revision is PRIMARY again: with the tasks that are left of it, if it is still in the list.
pub(super) fn restore(
    service: &mut Service,
    revision: &ServiceRevision,
    cause: FailureCause,
    now: Timestamp,
) {
    for former in service.deployments.iter_mut().filter(|known| known.status == DeploymentStatus::Primary) {
        former.status = DeploymentStatus::Active;
        former.desired_count = 0;
        former.updated_at = now;
    }
    let listed = service.deployments.iter().position(|known| known.id == revision.id);
    let created_at = listed.map_or(now, |at| service.deployments.remove(at).created_at);
    let why = match cause {
        FailureCause::CircuitBreaker => "circuit breaker",
        FailureCause::Request => "stopped by request",
        FailureCause::Alarm => "alarm detected",
        FailureCause::Hook => "lifecycle hook",
        FailureCause::Timeout => "lifecycle stage timed out",
    };
    let rollout_state_reason = format!("ECS deployment {why}: rolling back to deploymentId {}.", revision.id);
    let again = primary(revision.id, &revision.definition, service.desired_count, now);
    service.deployments.insert(0, Deployment { created_at, rollout_state_reason, ..again });
    service.definition = Some(revision.definition.clone());
    service.network.clone_from(&revision.network);
    // What a change of capacity providers alone does is no deployment's, and stays; but not if it rules the revision out.
    if service.launch_type != revision.launch_type {
        service.launch_type = revision.launch_type;
        service.capacity_provider_strategy.clone_from(&revision.capacity_provider_strategy);
    }
}

/// Steps that have been taken already are answered as done, without their events.
pub(in crate::apply) fn advance_deployment(
    change: &mut Change<'_>,
    command: &AdvanceDeployment,
) -> Result<Output, Rejection> {
    let key = &command.key;
    let service = find(change.state, key)?;
    let missing = || Rejection::DeploymentNotFound(key.clone(), command.deployment);
    let known =
        service.deployments.iter().find(|known| known.id == command.deployment).ok_or_else(missing)?;
    // A DRAINING service still lets its old deployments go; nothing else of it comes further.
    let is_active = service.status == ServiceStatus::Active;
    if !is_active && command.step != DeploymentStep::Retire {
        return Err(Rejection::ServiceNotActive(key.clone()));
    }
    let now = change.now();
    if !is_due(change.state, service, known, command)? {
        return Ok(Output::Service(Arc::clone(service)));
    }
    let service = save(change, key, |service| {
        take_step(service, command, now);
        add_events(service, &command.events, now);
    })?;
    Ok(Output::Service(service))
}

/// Whether a step is still to be taken. An error if it does not fit how the service is.
fn is_due(
    state: &State,
    service: &Service,
    known: &Deployment,
    command: &AdvanceDeployment,
) -> Result<bool, Rejection> {
    let (key, id) = (&service.key, command.deployment);
    let is_primary = known.status == DeploymentStatus::Primary;
    let only_if = |fits: bool| if fits { Ok(true) } else { Err(Rejection::ServiceChanged(key.clone())) };
    match &command.step {
        DeploymentStep::Complete if !is_primary => Err(Rejection::DeploymentNotFound(key.clone(), id)),
        DeploymentStep::Complete if known.rollout_state == RolloutState::Completed => Ok(false),
        // It is over only when the revision before has given way.
        DeploymentStep::Complete => only_if(service.in_stages().is_none()),
        DeploymentStep::Fail { rollback_to, .. } | DeploymentStep::Alarm { rollback_to, .. } => {
            let is_its = service.under_way().is_some_and(|record| record.heads_for() == id);
            let goes_back = rollback_to.is_none_or(|to| to != id && service.revision(to).is_some());
            only_if(is_primary && is_its && goes_back)
        }
        DeploymentStep::Resize { desired_count } => {
            only_if(is_primary && service.scheduling_strategy == SchedulingStrategy::Daemon)?;
            Ok(known.desired_count != *desired_count)
        }
        DeploymentStep::Recover { proved_at } => Ok(service.under_way().is_some_and(|record| {
            record.heads_for() == id && record.failed_tasks > 0 && *proved_at > record.failing_since
        })),
        step @ (DeploymentStep::Bake
        | DeploymentStep::Proceed { .. }
        | DeploymentStep::Direct { .. }
        | DeploymentStep::Resume { .. }) => only_if(is_primary && progress::admits(service, step, state.now)),
        DeploymentStep::Retire => {
            only_if(!stays(known) && !service.is_kept(id))?;
            // As for closing a service: one that was told to stop may be on a machine that is gone for good.
            if state.tasks.wanted_of(key, id) > 0 {
                return Err(Rejection::DeploymentHasTasks(key.clone(), id));
            }
            Ok(true)
        }
        DeploymentStep::Delay { next_start_at } => Ok(known.next_start_at != *next_start_at),
        DeploymentStep::Unplaced { next_count_at, .. } => {
            only_if(service.under_way().is_some_and(|record| record.heads_for() == id))?;
            Ok(known.next_start_at != *next_count_at)
        }
    }
}

/// Whether a deployment stays in the list, with tasks or without.
fn stays(known: &Deployment) -> bool {
    match known.task_set {
        Some(_) => known.status != DeploymentStatus::Draining,
        None => known.status == DeploymentStatus::Primary,
    }
}

/// A service as it will be once this step is applied: for whoever plans what comes after it.
#[must_use]
pub fn after_step(service: &Service, command: &AdvanceDeployment, now: Timestamp) -> Service {
    let mut service = service.clone();
    take_step(&mut service, command, now);
    add_events(&mut service, &command.events, now);
    service
}

fn take_step(service: &mut Service, command: &AdvanceDeployment, now: Timestamp) {
    let Some(known) = service.deployments.iter_mut().find(|known| known.id == command.deployment) else {
        return;
    };
    match &command.step {
        DeploymentStep::Retire => {
            service.deployments.retain(|known| known.id != command.deployment);
        }
        DeploymentStep::Resize { desired_count } => {
            set_desired_count(service, *desired_count, now);
        }
        DeploymentStep::Fail { cause, rollback_to } => {
            let events = history::fail(service, *cause, *rollback_to, now);
            add_events(service, &events.into_iter().flatten().collect::<Vec<String>>(), now);
        }
        DeploymentStep::Alarm { alarms, rollback_to } => {
            if let Some(record) = service.history.first_mut() {
                record.triggered_alarms.clone_from(alarms);
            }
            let events = history::fail(service, FailureCause::Alarm, *rollback_to, now);
            add_events(service, &events.into_iter().flatten().collect::<Vec<String>>(), now);
        }
        DeploymentStep::Recover { .. } => {
            if let Some(record) = service.history.first_mut() {
                record.failed_tasks = 0;
                record.updated_at = now;
            }
        }
        DeploymentStep::Bake
        | DeploymentStep::Proceed { .. }
        | DeploymentStep::Direct { .. }
        | DeploymentStep::Resume { .. } => progress::take(service, &command.step, now),
        DeploymentStep::Delay { next_start_at } => {
            known.next_start_at = *next_start_at;
            known.updated_at = now;
        }
        DeploymentStep::Unplaced { count, next_count_at } => {
            known.failed_tasks = known.failed_tasks.saturating_add(*count);
            known.next_start_at = *next_count_at;
            known.updated_at = now;
            if let Some(record) = service.history.first_mut() {
                failure::count(record, *count, now);
            }
        }
        DeploymentStep::Complete => {
            known.rollout_state = RolloutState::Completed;
            known.rollout_state_reason = format!("ECS deployment {} completed.", known.id);
            known.updated_at = now;
            history::complete(service, now);
        }
    }
}

pub(in crate::apply) fn record_events(
    change: &mut Change<'_>,
    command: &RecordServiceEvents,
) -> Result<Output, Rejection> {
    let key = &command.key;
    let service = find(change.state, key)?;
    if service.status == ServiceStatus::Inactive {
        return Err(Rejection::ServiceNotActive(key.clone()));
    }
    if command.messages.is_empty() {
        return Ok(Output::Service(Arc::clone(service)));
    }
    let now = change.now();
    let service = save(change, key, |service| add_events(service, &command.messages, now))?;
    Ok(Output::Service(service))
}

/// Puts messages, oldest first, before the events, newest first. Ids count up and are never used again, as the newest
/// event always stays.
fn add_events(service: &mut Service, messages: &[String], now: Timestamp) {
    let mut id = service.events.first().map_or(0, |newest| newest.id);
    let passed_over = messages.len().saturating_sub(limits::SERVICE_EVENTS_MAX);
    id += passed_over as u64;
    for message in messages.iter().skip(passed_over) {
        id += 1;
        service.events.insert(0, ServiceEvent { id, at: now, message: clipped(message) });
    }
    service.events.truncate(limits::SERVICE_EVENTS_MAX);
}
