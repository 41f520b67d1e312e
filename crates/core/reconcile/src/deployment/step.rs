//! The steps that a deployment takes by itself: it recovers, it is given up, or it goes on to its next stage.
//!
//! Stages follow each other at once where nothing is waited for, so a plan takes all steps that are due, one on top of the
//! other, and then plans tasks for the service as it will be.

use crate::census::{Census, blocks_end, deployment_of};
use crate::deployment::breaker;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::rollout::STAGE_MS_MAX;
use barque_model::{
    AlarmState, FailureCause, HookAction, LifecycleStage, Progress, Service, ServiceDeployment, Timestamp,
};
use barque_state::command::{AdvanceDeployment, DeploymentStep};
use barque_state::{State, after_step};

/// Steps in a row at most. A LINEAR deployment has 34 steps of traffic, and waits for each to be carried out.
const STEPS_MAX: usize = 64;

/// All steps that are due, and the service as it is after them.
pub(crate) fn due(
    state: &State,
    service: &Service,
    now: Timestamp,
) -> (Vec<AdvanceDeployment>, Option<Service>) {
    let mut steps = Vec::new();
    let mut after: Option<Service> = None;
    while steps.len() < STEPS_MAX {
        let current = after.as_ref().unwrap_or(service);
        let Some(step) = next(state, current, now) else { break };
        let Some(primary) = current.primary() else { break };
        let (key, deployment) = (service.key.clone(), primary.id);
        let command = AdvanceDeployment { key, deployment, step, events: Vec::new() };
        after = Some(after_step(current, &command, now));
        steps.push(command);
    }
    (steps, after)
}

/// The next step of the deployment under way. Nearly every service has none, and this costs it nothing.
fn next(state: &State, service: &Service, now: Timestamp) -> Option<DeploymentStep> {
    let record = service.under_way()?;
    if let Some(step) = breaker::judgement(state, service, now) {
        return Some(step);
    }
    if let Some(step) = alarm(state, service, record) {
        return Some(step);
    }
    let progress = record.progress.as_ref().filter(|progress| progress.stage < LifecycleStage::CleanUp)?;
    stage(state, service, (record, progress), now)
}

/// Alarms that went off since the deployment began. One that was on before says nothing about it, even if it comes again.
fn alarm(state: &State, service: &Service, record: &ServiceDeployment) -> Option<DeploymentStep> {
    let guard = &service.deployment_configuration.rollout.alarms;
    if !guard.enable || record.rollback.is_some() {
        return None;
    }
    let is_on = |name: &&String| {
        let alarm = state.alarm(name).filter(|_| !record.former_alarms.contains(name));
        alarm.is_some_and(|alarm| alarm.state == AlarmState::Alarm && alarm.changed_at >= record.created_at)
    };
    let alarms: Vec<String> = guard.names.iter().filter(is_on).cloned().collect();
    let rollback_to = service.way_back(record.heads_for()).filter(|_| guard.rollback);
    (!alarms.is_empty()).then_some(DeploymentStep::Alarm { alarms, rollback_to })
}

/// The end of a stage, if it has come.
fn stage(
    state: &State,
    service: &Service,
    (record, progress): (&ServiceDeployment, &Progress),
    now: Timestamp,
) -> Option<DeploymentStep> {
    let give_up = |cause| {
        let rollback_to = service.way_back(record.heads_for());
        Some(DeploymentStep::Fail { cause, rollback_to })
    };
    if let Some(pause) = progress.open_pause() {
        return match pause.timeout_action {
            _ if now < pause.expires_at => None,
            HookAction::Continue => Some(DeploymentStep::Resume { pause: pause.id, is_timeout: true }),
            HookAction::Rollback => give_up(FailureCause::Hook),
        };
    }
    let due_at = due_at(record, progress);
    let is_over = progress.is_directed && now >= due_at && is_reached(state, service, progress, now);
    if is_over {
        return Some(DeploymentStep::Proceed { from: progress.stage, production: progress.production });
    }
    // The way back has nothing better behind it.
    let is_late = record.rollback.is_none() && now >= due_at.plus_ms(STAGE_MS_MAX);
    is_late.then(|| give_up(FailureCause::Timeout)).flatten()
}

/// When the stage may end, as far as it was told to wait.
fn due_at(record: &ServiceDeployment, progress: &Progress) -> Timestamp {
    progress.due_at(&record.configuration.rollout, record.rollback.is_some())
}

/// When to look again though nothing happens.
pub(crate) fn wake_at(service: &Service, now: Timestamp) -> Option<Timestamp> {
    let record = service.under_way()?;
    let progress = record.progress.as_ref().filter(|progress| progress.stage < LifecycleStage::CleanUp)?;
    if let Some(pause) = progress.open_pause() {
        return Some(pause.expires_at);
    }
    let due_at = due_at(record, progress);
    Some(if now < due_at { due_at } else { due_at.plus_ms(STAGE_MS_MAX) })
}

/// Whether a stage has brought what it is for.
fn is_reached(state: &State, service: &Service, progress: &Progress, now: Timestamp) -> bool {
    let Some(primary) = service.primary() else { return false };
    match progress.stage {
        LifecycleStage::ReconcileService => service.deployments.iter().all(|known| {
            let mut tasks = state.tasks_of_service(&service.key);
            known.id == primary.id
                || service.is_kept(known.id)
                || !tasks.any(|task| deployment_of(task) == Some(known.id) && blocks_end(state, task))
        }),
        LifecycleStage::ScaleUp => {
            Census::take_apart(state, service, now).healthy_keepers() >= service.desired_count
        }
        LifecycleStage::PreScaleUp
        | LifecycleStage::PostScaleUp
        | LifecycleStage::TestTrafficShift
        | LifecycleStage::PostTestTrafficShift
        | LifecycleStage::PreProductionTrafficShift
        | LifecycleStage::ProductionTrafficShift
        | LifecycleStage::PostProductionTrafficShift
        | LifecycleStage::BakeTime
        | LifecycleStage::CleanUp => true,
    }
}
