//! Staged deployments, which run alongside the serving revision. The model defines the order of stages and
//! the planner decides when a stage is over; this module validates and applies those steps.

use alloc::vec::Vec;
use barque_model::{
    Deployment, DeploymentId, DeploymentStatus, DeploymentStrategy, HookStatus, LifecycleStage, Progress,
    RolloutState, Service, ServiceDeployment, Share, Timestamp,
};

use crate::command::DeploymentStep;

/// Returns the revision that is serving traffic, alongside which a new deployment starts. Returns `None` if
/// no revision is worth retaining: one that has not completed is replaced task by task.
pub(super) fn serving_revision(service: &Service) -> Option<DeploymentId> {
    if service.deployment_configuration.rollout.strategy == DeploymentStrategy::Rolling {
        return None;
    }
    if let Some((record, progress)) = service.staged_deployment() {
        // While a rollback scales up, earlier revisions in the failed one's target group may be all that serves.
        let is_restoring = record.rollback.is_some() && progress.stage == LifecycleStage::ScaleUp;
        if is_restoring && !service.routing.load_balancers.is_empty() {
            return None;
        }
        return majority_revision(service)
            .filter(|id| service.deployments.iter().any(|entry| entry.id == *id));
    }
    let primary = service.primary().filter(|primary| primary.rollout_state == RolloutState::Completed);
    primary.map(|primary| primary.id)
}

/// Returns the revision that receives most production traffic during a staged deployment.
pub(super) fn majority_revision(service: &Service) -> Option<DeploymentId> {
    let (record, progress) = service.staged_deployment()?;
    if progress.production >= progress.production.complement() { Some(record.target) } else { progress.base }
}

/// Returns the initial progress of a deployment alongside `base`. If other revisions still exist, the
/// deployment first waits for them to be retired.
pub(super) fn begin(service: &Service, base: Option<DeploymentId>, now: Timestamp) -> Option<Progress> {
    let last = service.history.first().and_then(|record| record.progress.as_ref());
    let is_split = last.is_some_and(|last| {
        let is_side_by_side = last.base.is_some() && last.stage < LifecycleStage::CleanUp;
        !last.is_traffic_shifted
            || is_side_by_side && (last.production, last.test) != (Share::ZERO, Share::ZERO)
    });
    // The first shift adds the idle group of a pair to the rules, without which its targets are never checked.
    let has_pair =
        base.is_some() && service.routing.load_balancers.iter().any(|balancer| balancer.advanced.is_some());
    let share = if base.is_some() { Share::ZERO } else { Share::WHOLE };
    let mut progress = Progress {
        stage: LifecycleStage::CleanUp,
        entered_at: now,
        base,
        production: share,
        test: share,
        is_traffic_shifted: !is_split && !has_pair,
        pauses: Vec::new(),
    };
    if base.is_none() {
        // All tasks now serve traffic together, so an earlier traffic split must be undone.
        return is_split.then_some(progress);
    }
    let is_other = |entry: &Deployment| entry.status != DeploymentStatus::Primary && Some(entry.id) != base;
    let has_others = service.deployments.iter().any(is_other);
    let first =
        if has_others || is_split { LifecycleStage::ReconcileService } else { LifecycleStage::PreScaleUp };
    progress.enter(first, &service.deployment_configuration.rollout, now);
    Some(progress)
}

/// Returns the progress of a rollback to `revision`, which is PRIMARY again. Traffic is shifted back before
/// any task stops.
pub(super) fn begin_rollback(
    record: &mut ServiceDeployment,
    revision: DeploymentId,
    now: Timestamp,
) -> Option<Progress> {
    let mut progress = record.progress.take()?;
    let rollout = &record.configuration.rollout;
    if rollout.strategy == DeploymentStrategy::Rolling {
        progress.stage = LifecycleStage::CleanUp;
        return (!progress.is_traffic_shifted).then_some(progress);
    }
    close_pauses(&mut progress, HookStatus::Failed);
    let is_base_running = progress.base == Some(revision) && progress.stage < LifecycleStage::CleanUp;
    let has_traffic =
        !progress.is_traffic_shifted || (progress.production, progress.test) != (Share::ZERO, Share::ZERO);
    progress.base = Some(revision);
    let stage = match (has_traffic, is_base_running) {
        (true, false) => LifecycleStage::ScaleUp,
        (true, true) => LifecycleStage::ProductionTrafficShift,
        (false, _) => LifecycleStage::CleanUp,
    };
    if is_base_running {
        progress.set_traffic_shares(Share::ZERO, Share::ZERO);
    }
    // Lifecycle hooks do not run during a rollback.
    (progress.stage, progress.entered_at) = (stage, now);
    Some(progress)
}

/// Returns the progress of a rollback to a revision in the other target group of a pair, from one that has all
/// the traffic. The revision scales up before traffic is shifted to it, whatever the strategy.
pub(super) fn begin_swap(revision: DeploymentId, now: Timestamp) -> Progress {
    Progress {
        stage: LifecycleStage::ScaleUp,
        entered_at: now,
        base: Some(revision),
        production: Share::WHOLE,
        test: Share::WHOLE,
        is_traffic_shifted: true,
        pauses: Vec::new(),
    }
}

/// Closes all open pauses with `status`.
fn close_pauses(progress: &mut Progress, status: HookStatus) {
    for pause in progress.pauses.iter_mut().filter(|pause| pause.status == HookStatus::AwaitingAction) {
        pause.status = status;
    }
}

/// Returns whether `step` is valid for the deployment's current progress.
pub(super) fn is_valid_step(service: &Service, step: &DeploymentStep, now: Timestamp) -> bool {
    let Some(record) = service.history.first() else { return false };
    let is_in_progress = record.is_in_progress();
    match (step, &record.progress) {
        (DeploymentStep::Bake, progress) => is_in_progress && progress.is_none(),
        (DeploymentStep::Proceed { from, production }, Some(progress)) => {
            let due_at = progress.due_at(&record.configuration.rollout, record.rollback.is_some());
            is_in_progress
                && (progress.stage, progress.production) == (*from, *production)
                && progress.is_traffic_shifted
                && progress.open_pause().is_none()
                && now >= due_at
        }
        (DeploymentStep::ShiftTraffic { production, test }, Some(progress)) => {
            (progress.production, progress.test) == (*production, *test)
        }
        (DeploymentStep::Resume { pause, .. }, Some(progress)) => {
            is_in_progress && progress.open_pause().is_some_and(|open| open.id == *pause)
        }
        _ => false,
    }
}

/// Applies a validated step.
pub(super) fn apply_step(service: &mut Service, step: &DeploymentStep, now: Timestamp) {
    let Some(record) = service.history.first_mut() else { return };
    let is_rollback = record.rollback.is_some();
    record.updated_at = now;
    match (step, &mut record.progress) {
        (DeploymentStep::Bake, progress) => {
            *progress = Some(Progress {
                stage: LifecycleStage::BakeTime,
                entered_at: now,
                base: None,
                production: Share::WHOLE,
                test: Share::WHOLE,
                is_traffic_shifted: true,
                pauses: Vec::new(),
            });
        }
        (DeploymentStep::Proceed { .. }, Some(progress)) => {
            progress.advance(&record.configuration.rollout, is_rollback, now);
            if progress.stage == LifecycleStage::CleanUp {
                resize_previous_deployments(service, now);
            }
        }
        (DeploymentStep::ShiftTraffic { .. }, Some(progress)) => progress.is_traffic_shifted = true,
        (DeploymentStep::Resume { pause, is_timeout }, Some(progress)) => {
            let status = if *is_timeout { HookStatus::TimedOut } else { HookStatus::Succeeded };
            for entry in progress.pauses.iter_mut().filter(|entry| entry.id == *pause) {
                entry.status = status;
            }
            // Time spent paused does not count towards the stage's time limit.
            progress.entered_at = now;
        }
        _ => {}
    }
}

/// Sets each previous deployment's desired count to the service's count if it is retained, and to 0
/// otherwise.
pub(super) fn resize_previous_deployments(service: &mut Service, now: Timestamp) {
    let count = service.desired_count;
    let retained: Vec<DeploymentId> =
        service.deployments.iter().map(|entry| entry.id).filter(|id| service.is_retained(*id)).collect();
    let is_previous = |entry: &&mut Deployment| entry.status != DeploymentStatus::Primary;
    for entry in service.deployments.iter_mut().filter(is_previous) {
        let desired = if retained.contains(&entry.id) { count } else { 0 };
        if entry.desired_count != desired {
            entry.desired_count = desired;
            entry.updated_at = now;
        }
    }
}
