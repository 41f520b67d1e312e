//! What is remembered of the deployments of a service: a record for each, and the revision that it brought.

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

/// The PRIMARY deployment has just begun, beside `base` if that is kept for it. What was under way before is over.
pub(super) fn begin(service: &mut Service, base: Option<DeploymentId>, now: Timestamp) {
    let Some(primary) = service.primary() else { return };
    let (id, definition) = (primary.id, primary.definition.clone());
    end(service, ServiceDeploymentStatus::Stopped, format!("Replaced by deployment {id}."), now);
    let progress = progress::begin(service, base, now);
    // Numbers are drawn at random: one that comes again takes the place of the first.
    service.revisions.retain(|known| known.id != id);
    service.history.retain(|known| known.id != id);
    let revision = ServiceRevision {
        id,
        definition,
        launch_type: service.launch_type,
        capacity_provider_strategy: service.capacity_provider_strategy.clone(),
        network: service.network.clone(),
        image_digests: BTreeMap::new(),
        created_at: now,
    };
    service.revisions.insert(0, revision);
    let others = service.deployments.iter().filter(|known| known.status != DeploymentStatus::Primary);
    let record = ServiceDeployment {
        id,
        status: ServiceDeploymentStatus::InProgress,
        status_reason: String::new(),
        sources: others.map(|known| known.id).collect(),
        target: id,
        rollback: None,
        configuration: service.deployment_configuration.clone(),
        failed_tasks: 0,
        failing_since: Timestamp::default(),
        tripped: false,
        former_alarms: Vec::new(),
        triggered_alarms: Vec::new(),
        progress,
        created_at: now,
        updated_at: now,
        finished_at: None,
    };
    service.history.insert(0, record);
    forget(service);
}

/// The deployment that has just begun does not listen to alarms that are on already: as a rule they are why it begins.
pub(super) fn pass_over_alarms(service: &mut Service, state: &State) {
    let is_on = |name: &&String| state.alarm(name).is_some_and(|alarm| alarm.state == AlarmState::Alarm);
    if let Some(record) = service.history.first_mut() {
        let guard = &record.configuration.rollout.alarms;
        record.former_alarms = guard.names.iter().filter(is_on).cloned().collect();
    }
}

/// Whatever is under way is over, and this is what became of it.
pub(super) fn end(service: &mut Service, status: ServiceDeploymentStatus, reason: String, now: Timestamp) {
    if let Some(record) = service.history.first_mut().filter(|record| record.is_under_way()) {
        record.status = status;
        record.status_reason = reason;
        record.updated_at = now;
        record.finished_at = Some(now);
    }
}

/// The PRIMARY deployment has reached its steady state.
pub(super) fn complete(service: &mut Service, now: Timestamp) {
    let Some(record) = service.under_way() else { return };
    let (status, reason) = match &record.rollback {
        None => (ServiceDeploymentStatus::Successful, String::new()),
        Some(rollback) => (ServiceDeploymentStatus::RollbackSuccessful, rollback.reason.clone()),
    };
    end(service, status, reason, now);
}

/// The PRIMARY deployment is given up, for the one of `rollback_to` if there is such a revision. Answers what people
/// should read of it.
///
/// A rollback that fails too is recorded as that, but goes on: what it brings is the best there is.
pub(super) fn fail(
    service: &mut Service,
    cause: FailureCause,
    rollback_to: Option<DeploymentId>,
    now: Timestamp,
) -> [Option<String>; 2] {
    let Some(failed) = service.primary().map(|primary| primary.id) else { return [None, None] };
    let (reason, words) = match cause {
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
    let event = format!("(service {name}) (deployment {failed}) deployment failed: {words}.");
    if service.under_way().is_some_and(|record| record.rollback.is_some()) {
        end(service, ServiceDeploymentStatus::RollbackFailed, reason.into(), now);
        give_way(service, now);
        return [Some(event), None];
    }
    for known in service.deployments.iter_mut().filter(|known| known.id == failed) {
        known.rollout_state = RolloutState::Failed;
        known.rollout_state_reason = reason.into();
        known.updated_at = now;
    }
    let tripped = cause == FailureCause::CircuitBreaker;
    if let Some(record) = service.history.first_mut() {
        record.tripped = tripped;
    }
    let Some(revision) = rollback_to.and_then(|id| service.revision(id)).cloned() else {
        end(service, ServiceDeploymentStatus::Stopped, reason.into(), now);
        return [Some(event), None];
    };
    super::deployment::restore(service, &revision, cause, now);
    if let Some(record) = service.history.first_mut() {
        record.progress = progress::go_back(record, revision.id, now);
        record.status = ServiceDeploymentStatus::RollbackInProgress;
        record.status_reason = reason.into();
        record.rollback = Some(Rollback { reason: reason.into(), started_at: now, revision: revision.id });
        record.failed_tasks = 0;
        record.updated_at = now;
    }
    // What gets traffic keeps its tasks until it does not any more.
    progress::keep(service, now);
    [Some(event), Some(format!("(service {name}) rolling back to deployment {}.", revision.id))]
}

/// A way back that failed too comes to its end at once: what it brings is all there is.
fn give_way(service: &mut Service, now: Timestamp) {
    let Some(progress) = service.history.first_mut().and_then(|record| record.progress.as_mut()) else {
        return;
    };
    progress.direct(Share::NOTHING, Share::NOTHING);
    progress.stage = LifecycleStage::CleanUp;
    progress::keep(service, now);
}

/// Lets old records go, but never that of the last deployment that was completed, and then the revisions that nothing
/// names any more.
fn forget(service: &mut Service) {
    while service.history.len() > limits::SERVICE_DEPLOYMENTS_KEPT {
        let completed = service.history.iter().position(|record| record.reached().is_some());
        let oldest = (0..service.history.len()).rev().find(|at| Some(*at) != completed);
        service.history.remove(oldest.unwrap_or_default());
    }
    let Service { revisions, history, deployments, .. } = service;
    revisions.retain(|revision| {
        deployments.iter().any(|known| known.id == revision.id)
            || history.iter().any(|record| {
                record.target == revision.id
                    || record.heads_for() == revision.id
                    || record.sources.contains(&revision.id)
            })
    });
}
