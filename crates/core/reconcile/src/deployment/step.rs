//! Automatic deployment steps: recovery, failure and stage transitions.
//!
//! Stages without a wait follow each other immediately, so a plan takes all due steps in sequence and then
//! plans tasks for the resulting service.

use crate::deployment::breaker;
use crate::service_tasks::{ServiceTasks, blocks_retirement, deployment_of};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::rollout::STAGE_MS_MAX;
use barque_model::{
    AlarmState, FailureCause, HookAction, LifecycleStage, Progress, Service, ServiceDeployment, Timestamp,
};
use barque_state::command::{AdvanceDeployment, DeploymentStep};
use barque_state::{State, after_step};

/// Maximum number of consecutive steps. A LINEAR deployment has up to 34 traffic steps and waits for each to
/// be carried out.
const STEPS_MAX: usize = 64;

/// Returns all due steps, and the service after them.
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
        let key = service.key.clone();
        let deployment = primary.id;
        let command = AdvanceDeployment { key, deployment, step, events: Vec::new() };
        after = Some(after_step(current, &command, now));
        steps.push(command);
    }
    (steps, after)
}

/// Returns the next step of the deployment in progress. Returns early for the many services that have none.
fn next(state: &State, service: &Service, now: Timestamp) -> Option<DeploymentStep> {
    let record = service.active_deployment()?;
    if let Some(step) = breaker::evaluate(state, service, now) {
        return Some(step);
    }
    if let Some(step) = alarm(state, service, record) {
        return Some(step);
    }
    let progress = record.progress.as_ref().filter(|progress| progress.stage < LifecycleStage::CleanUp)?;
    stage(state, service, (record, progress), now)
}

/// Returns a failure step for alarms that fired since the deployment started. An alarm that was already
/// firing is ignored, even if it fires again.
fn alarm(state: &State, service: &Service, record: &ServiceDeployment) -> Option<DeploymentStep> {
    let guard = &service.deployment_configuration.rollout.alarms;
    if !guard.enable || record.rollback.is_some() {
        return None;
    }
    let is_firing = |name: &&String| {
        let alarm = state.alarm(name).filter(|_| !record.preexisting_alarms.contains(name));
        alarm.is_some_and(|alarm| alarm.state == AlarmState::Alarm && alarm.changed_at >= record.created_at)
    };
    let alarms: Vec<String> = guard.names.iter().filter(is_firing).cloned().collect();
    let rollback_to = service.rollback_target(record.effective_target()).filter(|_| guard.rollback);
    (!alarms.is_empty()).then_some(DeploymentStep::Alarm { alarms, rollback_to })
}

/// Returns the step that ends the current stage, if it is due.
fn stage(
    state: &State,
    service: &Service,
    (record, progress): (&ServiceDeployment, &Progress),
    now: Timestamp,
) -> Option<DeploymentStep> {
    let fail = |cause| {
        let rollback_to = service.rollback_target(record.effective_target());
        Some(DeploymentStep::Fail { cause, rollback_to })
    };
    if let Some(pause) = progress.open_pause() {
        return match pause.timeout_action {
            _ if now < pause.expires_at => None,
            HookAction::Continue => Some(DeploymentStep::Resume { pause: pause.id, is_timeout: true }),
            HookAction::Rollback => fail(FailureCause::Hook),
        };
    }
    let due_at = due_at(record, progress);
    let is_finished =
        progress.is_traffic_shifted && now >= due_at && is_reached(state, service, progress, now);
    if is_finished {
        return Some(DeploymentStep::Proceed { from: progress.stage, production: progress.production });
    }
    // A rollback never times out, because there is nothing to fall back to.
    let is_timed_out = record.rollback.is_none() && now >= due_at.plus_ms(STAGE_MS_MAX);
    is_timed_out.then(|| fail(FailureCause::Timeout)).flatten()
}

/// Returns the earliest time at which the stage may end, given its bake time.
fn due_at(record: &ServiceDeployment, progress: &Progress) -> Timestamp {
    progress.due_at(&record.configuration.rollout, record.rollback.is_some())
}

/// Returns when to replan if no event occurs.
pub(crate) fn wake_at(service: &Service, now: Timestamp) -> Option<Timestamp> {
    let record = service.active_deployment()?;
    let progress = record.progress.as_ref().filter(|progress| progress.stage < LifecycleStage::CleanUp)?;
    if let Some(pause) = progress.open_pause() {
        return Some(pause.expires_at);
    }
    let due_at = due_at(record, progress);
    Some(if now < due_at { due_at } else { due_at.plus_ms(STAGE_MS_MAX) })
}

/// Returns whether the current stage has reached its goal.
fn is_reached(state: &State, service: &Service, progress: &Progress, now: Timestamp) -> bool {
    let Some(primary) = service.primary() else { return false };
    match progress.stage {
        LifecycleStage::ReconcileService => service.deployments.iter().all(|deployment| {
            let mut tasks = state.tasks_of_service(&service.key);
            deployment.id == primary.id
                || service.is_retained(deployment.id)
                || !tasks
                    .any(|task| deployment_of(task) == Some(deployment.id) && blocks_retirement(state, task))
        }),
        LifecycleStage::ScaleUp => {
            ServiceTasks::for_primary(state, service, now).healthy_retained_count() >= service.desired_count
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
