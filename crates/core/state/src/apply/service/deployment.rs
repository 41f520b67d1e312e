//! Service deployments and service events.

use super::{failure, find, history, progress, save, set_desired_count};
use crate::apply::change::{Change, truncate_reason};
use crate::command::{AdvanceDeployment, DeploymentStep, RecordServiceEvents};
use crate::entry::Output;
use crate::rejection::Rejection;
use crate::state::State;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::{
    Deployment, DeploymentId, DeploymentStatus, FailureCause, RolloutState, Routing, SchedulingStrategy,
    Service, ServiceEvent, ServiceRevision, ServiceStatus, TaskDefinitionId, Timestamp, limits,
};

/// Creates a new PRIMARY deployment.
pub(super) fn new_primary(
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

/// Replaces the PRIMARY deployment. The previous one stays in the list until it has no tasks.
pub(super) fn supersede(
    service: &mut Service,
    id: DeploymentId,
    definition: &TaskDefinitionId,
    mut routing: Routing,
    now: Timestamp,
) {
    let base = progress::serving_revision(service);
    let serving = base.or_else(|| progress::majority_revision(service)).and_then(|id| service.routing_of(id));
    routing.choose_groups(Some(serving.unwrap_or(&service.routing)), base.is_some());
    service.routing = routing;
    let count = service.desired_count;
    for previous in &mut service.deployments {
        let desired = if Some(previous.id) == base { count } else { 0 };
        if previous.status == DeploymentStatus::Primary || previous.desired_count != desired {
            previous.updated_at = now;
        }
        previous.status = DeploymentStatus::Active;
        previous.desired_count = desired;
    }
    service.deployments.insert(0, new_primary(id, definition, count, now));
    service.definition = Some(definition.clone());
    history::begin(service, base, now);
}

/// Makes a revision PRIMARY again, reusing its remaining tasks if it is still in the list.
pub(super) fn restore(
    service: &mut Service,
    revision: &ServiceRevision,
    cause: FailureCause,
    now: Timestamp,
) {
    for previous in service.deployments.iter_mut().filter(|entry| entry.status == DeploymentStatus::Primary) {
        previous.status = DeploymentStatus::Active;
        previous.desired_count = 0;
        previous.updated_at = now;
    }
    let listed = service.deployments.iter().position(|entry| entry.id == revision.id);
    let created_at = listed.map_or(now, |index| service.deployments.remove(index).created_at);
    let cause_text = match cause {
        FailureCause::CircuitBreaker => "circuit breaker",
        FailureCause::Request => "stopped by request",
        FailureCause::Alarm => "alarm detected",
        FailureCause::Hook => "lifecycle hook",
        FailureCause::Timeout => "lifecycle stage timed out",
    };
    let rollout_state_reason =
        format!("ECS deployment {cause_text}: rolling back to deploymentId {}.", revision.id);
    let restored = new_primary(revision.id, &revision.definition, service.desired_count, now);
    service.deployments.insert(0, Deployment { created_at, rollout_state_reason, ..restored });
    service.definition = Some(revision.definition.clone());
    service.network.clone_from(&revision.network);
    service.routing.clone_from(&revision.routing);
    service.volumes.clone_from(&revision.volumes);
    // A change of capacity providers alone is not part of a deployment and is kept, unless the revision has a
    // different launch type.
    if service.launch_type != revision.launch_type {
        service.launch_type = revision.launch_type;
        service.capacity_provider_strategy.clone_from(&revision.capacity_provider_strategy);
    }
}

/// Applies a deployment step. A step that has already been taken succeeds without recording its events.
pub(in crate::apply) fn advance_deployment(
    change: &mut Change<'_>,
    command: &AdvanceDeployment,
) -> Result<Output, Rejection> {
    let key = &command.key;
    let service = find(change.state, key)?;
    let missing = || Rejection::DeploymentNotFound(key.clone(), command.deployment);
    let entry =
        service.deployments.iter().find(|entry| entry.id == command.deployment).ok_or_else(missing)?;
    // A DRAINING service can still retire deployments, but takes no other steps.
    let is_active = service.status == ServiceStatus::Active;
    if !is_active && command.step != DeploymentStep::Retire {
        return Err(Rejection::ServiceNotActive(key.clone()));
    }
    let now = change.now();
    if !is_due(change.state, service, entry, command)? {
        return Ok(Output::Service(Arc::clone(service)));
    }
    let service = save(change, key, |service| {
        apply_step(service, command, now);
        add_events(service, &command.events, now);
    })?;
    Ok(Output::Service(service))
}

/// Returns whether the step has yet to be taken, or an error if it does not match the service's state.
fn is_due(
    state: &State,
    service: &Service,
    entry: &Deployment,
    command: &AdvanceDeployment,
) -> Result<bool, Rejection> {
    let key = &service.key;
    let id = command.deployment;
    let is_primary = entry.status == DeploymentStatus::Primary;
    let require =
        |condition: bool| if condition { Ok(true) } else { Err(Rejection::ServiceChanged(key.clone())) };
    match &command.step {
        DeploymentStep::Complete if !is_primary => Err(Rejection::DeploymentNotFound(key.clone(), id)),
        DeploymentStep::Complete if entry.rollout_state == RolloutState::Completed => Ok(false),
        // A staged deployment completes only after it has reached CLEAN_UP.
        DeploymentStep::Complete => require(service.staged_deployment().is_none()),
        DeploymentStep::Fail { rollback_to, .. } | DeploymentStep::Alarm { rollback_to, .. } => {
            let is_active_deployment =
                service.active_deployment().is_some_and(|record| record.effective_target() == id);
            let has_valid_rollback =
                rollback_to.is_none_or(|target| target != id && service.revision(target).is_some());
            require(is_primary && is_active_deployment && has_valid_rollback)
        }
        DeploymentStep::Resize { desired_count } => {
            require(is_primary && service.scheduling_strategy == SchedulingStrategy::Daemon)?;
            Ok(entry.desired_count != *desired_count)
        }
        DeploymentStep::Recover { healthy_at: proved_at } => {
            Ok(service.active_deployment().is_some_and(|record| {
                record.effective_target() == id
                    && record.failed_tasks > 0
                    && *proved_at > record.failing_since
            }))
        }
        step @ (DeploymentStep::Bake
        | DeploymentStep::Proceed { .. }
        | DeploymentStep::ShiftTraffic { .. }
        | DeploymentStep::Resume { .. }) => {
            require(is_primary && progress::is_valid_step(service, step, state.now))
        }
        DeploymentStep::Retire => {
            require(!is_pinned(entry) && !service.is_retained(id))?;
            // As when closing a service, ignore stopping tasks: their host may be permanently lost.
            if state.tasks.desired_running_count(key, id) > 0 {
                return Err(Rejection::DeploymentHasTasks(key.clone(), id));
            }
            Ok(true)
        }
        DeploymentStep::Unplaced { next_count_at, .. } => {
            require(service.active_deployment().is_some_and(|record| record.effective_target() == id))?;
            Ok(entry.next_start_at != *next_count_at)
        }
    }
}

/// Returns whether a deployment stays in the list even without tasks.
fn is_pinned(entry: &Deployment) -> bool {
    match entry.task_set {
        Some(_) => entry.status != DeploymentStatus::Draining,
        None => entry.status == DeploymentStatus::Primary,
    }
}

/// Returns the service as it will be after the step is applied, so that a planner can plan subsequent steps.
#[must_use]
pub fn after_step(service: &Service, command: &AdvanceDeployment, now: Timestamp) -> Service {
    let mut service = service.clone();
    apply_step(&mut service, command, now);
    add_events(&mut service, &command.events, now);
    service
}

fn apply_step(service: &mut Service, command: &AdvanceDeployment, now: Timestamp) {
    let Some(entry) = service.deployments.iter_mut().find(|entry| entry.id == command.deployment) else {
        return;
    };
    match &command.step {
        DeploymentStep::Retire => {
            service.deployments.retain(|entry| entry.id != command.deployment);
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
        | DeploymentStep::ShiftTraffic { .. }
        | DeploymentStep::Resume { .. } => progress::apply_step(service, &command.step, now),
        DeploymentStep::Unplaced { count, next_count_at } => {
            entry.failed_tasks = entry.failed_tasks.saturating_add(*count);
            entry.next_start_at = *next_count_at;
            entry.updated_at = now;
            if let Some(record) = service.history.first_mut() {
                failure::add_failures(record, *count, now);
            }
        }
        DeploymentStep::Complete => {
            entry.rollout_state = RolloutState::Completed;
            entry.rollout_state_reason = format!("ECS deployment {} completed.", entry.id);
            entry.updated_at = now;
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

/// Prepends `messages`, given oldest first, to the newest-first event list. IDs increase and are never
/// reused, because the newest event is always retained.
fn add_events(service: &mut Service, messages: &[String], now: Timestamp) {
    let mut id = service.events.first().map_or(0, |newest| newest.id);
    let skipped = messages.len().saturating_sub(limits::SERVICE_EVENTS_MAX);
    id += skipped as u64;
    for message in messages.iter().skip(skipped) {
        id += 1;
        service.events.insert(0, ServiceEvent { id, at: now, message: truncate_reason(message) });
    }
    service.events.truncate(limits::SERVICE_EVENTS_MAX);
}
