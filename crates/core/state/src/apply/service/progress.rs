//! Deployments that come about in stages, beside the revision that serves. Which stage follows which is the model's; whether
//! one is over is decided by whoever plans; here it is checked and done.

use alloc::vec::Vec;
use barque_model::{
    Deployment, DeploymentId, DeploymentStatus, DeploymentStrategy, HookStatus, LifecycleStage, Progress,
    RolloutState, Service, ServiceDeployment, Share, Timestamp,
};

use crate::command::DeploymentStep;

/// The revision that serves now, and what a new deployment begins beside; `None` if there is nothing to keep for it: what has not
/// proved itself yet is replaced task by task.
pub(super) fn serving(service: &Service) -> Option<DeploymentId> {
    if service.deployment_configuration.rollout.strategy == DeploymentStrategy::Rolling {
        return None;
    }
    if let Some((record, progress)) = service.in_stages() {
        let has_most = progress.production >= progress.production.rest();
        let serving = if has_most { Some(record.target) } else { progress.base };
        return serving.filter(|id| service.deployments.iter().any(|known| known.id == *id));
    }
    let primary = service.primary().filter(|primary| primary.rollout_state == RolloutState::Completed);
    primary.map(|primary| primary.id)
}

/// How a deployment begins beside `base`. Former revisions are waited for if there are others than that.
pub(super) fn begin(service: &Service, base: Option<DeploymentId>, now: Timestamp) -> Option<Progress> {
    let last = service.history.first().and_then(|record| record.progress.as_ref());
    let is_split = last.is_some_and(|last| {
        let is_apart = last.base.is_some() && last.stage < LifecycleStage::CleanUp;
        !last.is_directed || is_apart && (last.production, last.test) != (Share::NOTHING, Share::NOTHING)
    });
    let share = if base.is_some() { Share::NOTHING } else { Share::WHOLE };
    let mut progress = Progress {
        stage: LifecycleStage::CleanUp,
        entered_at: now,
        base,
        production: share,
        test: share,
        is_directed: !is_split,
        pauses: Vec::new(),
    };
    if base.is_none() {
        // All tasks serve together from now on, which somebody may have to be told.
        return is_split.then_some(progress);
    }
    let is_other = |known: &Deployment| known.status != DeploymentStatus::Primary && Some(known.id) != base;
    let has_others = service.deployments.iter().any(is_other);
    let first =
        if has_others || is_split { LifecycleStage::ReconcileService } else { LifecycleStage::PreScaleUp };
    progress.enter(first, &service.deployment_configuration.rollout, now);
    Some(progress)
}

/// How a deployment goes back to `revision`, after that has become PRIMARY again. Traffic returns before anything stops.
pub(super) fn go_back(
    record: &mut ServiceDeployment,
    revision: DeploymentId,
    now: Timestamp,
) -> Option<Progress> {
    let mut progress = record.progress.take()?;
    let rollout = &record.configuration.rollout;
    if rollout.strategy == DeploymentStrategy::Rolling {
        progress.stage = LifecycleStage::CleanUp;
        return (!progress.is_directed).then_some(progress);
    }
    close_pauses(&mut progress, HookStatus::Failed);
    let is_there = progress.base == Some(revision) && progress.stage < LifecycleStage::CleanUp;
    let has_traffic =
        !progress.is_directed || (progress.production, progress.test) != (Share::NOTHING, Share::NOTHING);
    progress.base = Some(revision);
    let stage = match (has_traffic, is_there) {
        (true, false) => LifecycleStage::ScaleUp,
        (true, true) => LifecycleStage::ProductionTrafficShift,
        (false, _) => LifecycleStage::CleanUp,
    };
    if is_there {
        progress.direct(Share::NOTHING, Share::NOTHING);
    }
    // On the way back nobody is asked again.
    (progress.stage, progress.entered_at) = (stage, now);
    Some(progress)
}

/// Ends the pauses that are still open.
fn close_pauses(progress: &mut Progress, status: HookStatus) {
    for pause in progress.pauses.iter_mut().filter(|pause| pause.status == HookStatus::AwaitingAction) {
        pause.status = status;
    }
}

/// Whether a step fits how far the deployment is.
pub(super) fn admits(service: &Service, step: &DeploymentStep, now: Timestamp) -> bool {
    let Some(record) = service.history.first() else { return false };
    let is_under_way = record.is_under_way();
    match (step, &record.progress) {
        (DeploymentStep::Bake, progress) => is_under_way && progress.is_none(),
        (DeploymentStep::Proceed { from, production }, Some(progress)) => {
            let due_at = progress.due_at(&record.configuration.rollout, record.rollback.is_some());
            is_under_way
                && (progress.stage, progress.production) == (*from, *production)
                && progress.is_directed
                && progress.open_pause().is_none()
                && now >= due_at
        }
        (DeploymentStep::Direct { production, test }, Some(progress)) => {
            (progress.production, progress.test) == (*production, *test)
        }
        (DeploymentStep::Resume { pause, .. }, Some(progress)) => {
            is_under_way && progress.open_pause().is_some_and(|open| open.id == *pause)
        }
        _ => false,
    }
}

/// Takes a step that fits.
pub(super) fn take(service: &mut Service, step: &DeploymentStep, now: Timestamp) {
    let Some(record) = service.history.first_mut() else { return };
    let goes_back = record.rollback.is_some();
    record.updated_at = now;
    match (step, &mut record.progress) {
        (DeploymentStep::Bake, progress) => {
            *progress = Some(Progress {
                stage: LifecycleStage::BakeTime,
                entered_at: now,
                base: None,
                production: Share::WHOLE,
                test: Share::WHOLE,
                is_directed: true,
                pauses: Vec::new(),
            });
        }
        (DeploymentStep::Proceed { .. }, Some(progress)) => {
            progress.advance(&record.configuration.rollout, goes_back, now);
            if progress.stage == LifecycleStage::CleanUp {
                keep(service, now);
            }
        }
        (DeploymentStep::Direct { .. }, Some(progress)) => progress.is_directed = true,
        (DeploymentStep::Resume { pause, is_timeout }, Some(progress)) => {
            let status = if *is_timeout { HookStatus::TimedOut } else { HookStatus::Succeeded };
            for known in progress.pauses.iter_mut().filter(|known| known.id == *pause) {
                known.status = status;
            }
            // How long somebody took to answer is not the stage's fault.
            progress.entered_at = now;
        }
        _ => {}
    }
}

/// Former deployments have all their tasks if they are kept, and need none otherwise.
pub(super) fn keep(service: &mut Service, now: Timestamp) {
    let count = service.desired_count;
    let kept: Vec<DeploymentId> =
        service.deployments.iter().map(|known| known.id).filter(|id| service.is_kept(*id)).collect();
    let former = |known: &&mut Deployment| known.status != DeploymentStatus::Primary;
    for known in service.deployments.iter_mut().filter(former) {
        let wanted = if kept.contains(&known.id) { count } else { 0 };
        if known.desired_count != wanted {
            known.desired_count = wanted;
            known.updated_at = now;
        }
    }
}
