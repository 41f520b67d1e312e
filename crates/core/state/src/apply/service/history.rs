//! The deployment history of a service: a record for each deployment, and its revision.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{
    AlarmState, DeploymentId, DeploymentStatus, FailureCause, LifecycleStage, Rollback, RolloutState,
    Service, ServiceDeployment, ServiceDeploymentStatus, ServiceRevision, Share, Timestamp, limits,
};

use super::progress;
use crate::state::State;

/// Records the start of the PRIMARY deployment, alongside `base` if that is retained. Any deployment in
/// progress is marked STOPPED.
pub(super) fn begin(service: &mut Service, base: Option<DeploymentId>, now: Timestamp) {
    let Some(primary) = service.primary() else { return };
    let id = primary.id;
    let definition = primary.definition.clone();
    end(service, ServiceDeploymentStatus::Stopped, format!("Replaced by deployment {id}."), now);
    let progress = progress::begin(service, base, now);
    // IDs are random, so a repeated ID replaces the earlier entry.
    service.revisions.retain(|entry| entry.id != id);
    service.history.retain(|entry| entry.id != id);
    let revision = ServiceRevision {
        id,
        definition,
        launch_type: service.launch_type,
        capacity_provider_strategy: service.capacity_provider_strategy.clone(),
        network: service.network.clone(),
        routing: service.routing.clone(),
        volumes: service.volumes.clone(),
        image_digests: BTreeMap::new(),
        created_at: now,
    };
    service.revisions.insert(0, revision);
    let others = service.deployments.iter().filter(|entry| entry.status != DeploymentStatus::Primary);
    let record = ServiceDeployment {
        id,
        status: ServiceDeploymentStatus::InProgress,
        status_reason: String::new(),
        sources: others.map(|entry| entry.id).collect(),
        target: id,
        rollback: None,
        configuration: service.deployment_configuration.clone(),
        failed_tasks: 0,
        failing_since: Timestamp::default(),
        tripped: false,
        preexisting_alarms: Vec::new(),
        triggered_alarms: Vec::new(),
        progress,
        created_at: now,
        updated_at: now,
        finished_at: None,
    };
    service.history.insert(0, record);
    prune(service);
}

/// Makes the new deployment ignore alarms that are already firing, which are usually the reason for
/// deploying.
pub(super) fn record_preexisting_alarms(service: &mut Service, state: &State) {
    let is_firing = |name: &&String| state.alarm(name).is_some_and(|alarm| alarm.state == AlarmState::Alarm);
    if let Some(record) = service.history.first_mut() {
        let guard = &record.configuration.rollout.alarms;
        record.preexisting_alarms = guard.names.iter().filter(is_firing).cloned().collect();
    }
}

/// Finishes the deployment in progress, if any, with the given outcome.
pub(super) fn end(service: &mut Service, status: ServiceDeploymentStatus, reason: String, now: Timestamp) {
    if let Some(record) = service.history.first_mut().filter(|record| record.is_in_progress()) {
        record.status = status;
        record.status_reason = reason;
        record.updated_at = now;
        record.finished_at = Some(now);
    }
}

/// Records that the PRIMARY deployment has reached a steady state.
pub(super) fn complete(service: &mut Service, now: Timestamp) {
    let Some(record) = service.active_deployment() else { return };
    let (status, reason) = match &record.rollback {
        None => (ServiceDeploymentStatus::Successful, String::new()),
        Some(rollback) => (ServiceDeploymentStatus::RollbackSuccessful, rollback.reason.clone()),
    };
    end(service, status, reason, now);
}

/// Fails the PRIMARY deployment and rolls back to `rollback_to` if that revision exists. Returns the service
/// event messages.
///
/// A failed rollback is recorded as such but continues, because there is no better revision.
pub(super) fn fail(
    service: &mut Service,
    cause: FailureCause,
    rollback_to: Option<DeploymentId>,
    now: Timestamp,
) -> [Option<String>; 2] {
    let Some(failed) = service.primary().map(|primary| primary.id) else { return [None, None] };
    let (reason, event_text) = match cause {
        FailureCause::CircuitBreaker => {
            ("ECS deployment circuit breaker: tasks failed to start.", "tasks failed to start")
        }
        FailureCause::Request => ("ECS deployment stopped by request.", "stopped by request"),
        FailureCause::Alarm => ("ECS deployment failed: alarm detected.", "alarm detected"),
        FailureCause::Hook => {
            ("ECS deployment failed at a lifecycle hook.", "rolled back at a lifecycle hook")
        }
        FailureCause::Timeout => ("ECS deployment lifecycle stage timed out.", "lifecycle stage timed out"),
    };
    let name = service.key.name.clone();
    let event = format!("(service {name}) (deployment {failed}) deployment failed: {event_text}.");
    if service.active_deployment().is_some_and(|record| record.rollback.is_some()) {
        end(service, ServiceDeploymentStatus::RollbackFailed, reason.into(), now);
        abandon_staged_rollback(service, now);
        return [Some(event), None];
    }
    for entry in service.deployments.iter_mut().filter(|entry| entry.id == failed) {
        entry.rollout_state = RolloutState::Failed;
        entry.rollout_state_reason = reason.into();
        entry.updated_at = now;
    }
    let tripped = cause == FailureCause::CircuitBreaker;
    if let Some(record) = service.history.first_mut() {
        record.tripped = tripped;
    }
    let Some(revision) = rollback_to.and_then(|id| service.revision(id)).cloned() else {
        end(service, ServiceDeploymentStatus::Stopped, reason.into(), now);
        return [Some(event), None];
    };
    let must_swap =
        service.side_by_side_deployment().is_none() && service.routing.alternates_with(&revision.routing);
    super::deployment::restore(service, &revision, cause, now);
    if let Some(record) = service.history.first_mut() {
        record.progress = progress::begin_rollback(record, revision.id, now);
        let is_staged = record.progress.as_ref().is_some_and(|next| next.stage < LifecycleStage::CleanUp);
        if must_swap && !is_staged {
            record.progress = Some(progress::begin_swap(revision.id, now));
        }
        record.status = ServiceDeploymentStatus::RollbackInProgress;
        record.status_reason = reason.into();
        record.rollback = Some(Rollback { reason: reason.into(), started_at: now, revision: revision.id });
        record.failed_tasks = 0;
        record.updated_at = now;
    }
    // A revision keeps its tasks for as long as it receives traffic.
    progress::resize_previous_deployments(service, now);
    [Some(event), Some(format!("(service {name}) rolling back to deployment {}.", revision.id))]
}

/// Skips a failed rollback to CLEAN_UP, because there is no other revision to wait for.
fn abandon_staged_rollback(service: &mut Service, now: Timestamp) {
    let Some(progress) = service.history.first_mut().and_then(|record| record.progress.as_mut()) else {
        return;
    };
    progress.set_traffic_shares(Share::ZERO, Share::ZERO);
    progress.stage = LifecycleStage::CleanUp;
    progress::resize_previous_deployments(service, now);
}

/// Drops the oldest records, except that of the last completed deployment, and then all unreferenced
/// revisions.
fn prune(service: &mut Service) {
    while service.history.len() > limits::SERVICE_DEPLOYMENTS_RETAINED {
        let completed = service.history.iter().position(|record| record.completed_revision().is_some());
        let oldest = (0..service.history.len()).rev().find(|index| Some(*index) != completed);
        service.history.remove(oldest.unwrap_or_default());
    }
    let Service { revisions, history, deployments, .. } = service;
    revisions.retain(|revision| {
        deployments.iter().any(|entry| entry.id == revision.id)
            || history.iter().any(|record| {
                record.target == revision.id
                    || record.effective_target() == revision.id
                    || record.sources.contains(&revision.id)
            })
    });
}
