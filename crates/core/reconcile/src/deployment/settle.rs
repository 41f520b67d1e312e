//! The end of a deployment: old ones leave the list, the primary one completes, the service is steady.

use super::early;
use crate::census::{Census, blocks_end, deployment_of};
use crate::message;
use crate::plan::{Note, Plan};
use crate::stop;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{
    Deployment, DeploymentId, DeploymentStatus, LifecycleStage, RolloutState, Service, Task, TaskId,
    Timestamp,
};
use barque_state::command::{AdvanceDeployment, DeploymentStep};
use barque_state::{Command, State};

/// The last part of every plan: what has ended is closed, and what is new is said.
pub(crate) fn finish(
    plan: &mut Plan,
    mut messages: Vec<String>,
    (state, service, primary, now): (&State, &Service, &Deployment, Timestamp),
    census: &Census<'_>,
) {
    message::retain_news(service, &mut messages, now);
    advance(plan, &mut messages, (state, service, primary), census);
    plan.record(&service.key, messages);
}

/// Retires deployments without tasks, and completes the primary one if everything is as it should be.
fn advance(
    plan: &mut Plan,
    messages: &mut Vec<String>,
    (state, service, primary): (&State, &Service, &Deployment),
    census: &Census<'_>,
) {
    let untouched = plan.is_empty() && plan.report.notes.is_empty();
    let leftovers = leftovers(service, census);
    stop::command(plan, service, &leftovers);
    let waits = retire(plan, (state, service), &census.lost, census.fallback);
    let is_steady = !waits && untouched && census.is_whole(service.desired_count);
    let steady = message::steady(&service.key);
    if primary.rollout_state == RolloutState::InProgress {
        // No deployment is called successful for what is left of it while its losses are not replaced.
        let is_held = plan.report.has_alarm();
        let early = || early::end(service, census, waits).filter(|_| !is_held);
        let step = if is_steady { end(service) } else { early() };
        let Some(step) = step else { return };
        let mut events = Vec::new();
        if step == DeploymentStep::Complete {
            events.push(message::completed(&service.key, primary.id));
            events.extend(is_steady.then_some(steady));
            plan.note(Note::Completed);
        }
        plan.commands.push(advance_to(service, primary, step, events));
    } else if is_steady && !message::is_last(service, &steady) {
        messages.push(steady);
    }
}

/// Lost tasks of former deployments, to be told to stop once the primary one is whole. Not earlier: if their agents only
/// lost their way, they may be all that serves.
fn leftovers<'a>(service: &Service, census: &Census<'a>) -> Vec<&'a Task> {
    if census.healthy_keepers() < service.desired_count {
        return Vec::new();
    }
    census.lost.iter().filter(|task| deployment_of(task) != census.primary).copied().collect()
}

/// Former deployments without tasks leave the list, except for the `fallback`. Says whether some still have any.
pub(crate) fn retire(
    plan: &mut Plan,
    (state, service): (&State, &Service),
    lost: &[&Task],
    fallback: Option<DeploymentId>,
) -> bool {
    // A service with one deployment, which nearly every one is, needs no second look at its tasks.
    if service.deployments.len() < 2 {
        return false;
    }
    // Lost tasks that this plan tells to stop do not keep their deployment either.
    let told = plan.tasks_told_to_stop();
    let given_up: BTreeSet<TaskId> = lost.iter().map(|task| task.id).filter(|id| told.contains(id)).collect();
    let mut holding: BTreeSet<DeploymentId> = fallback.into_iter().collect();
    for task in state.live_tasks_of_service(&service.key) {
        if blocks_end(state, task) && !given_up.contains(&task.id) {
            holding.extend(deployment_of(task));
        }
    }
    let mut waits = false;
    let former =
        |known: &&Deployment| known.status != DeploymentStatus::Primary && !service.is_kept(known.id);
    for known in service.deployments.iter().filter(former) {
        if holding.contains(&known.id) {
            waits = true;
            continue;
        }
        plan.commands.push(advance_to(service, known, DeploymentStep::Retire, Vec::new()));
        plan.note(Note::Retired);
    }
    waits
}

/// What a deployment does that has reached its steady state, if anything: where it should be watched for a while, it waits.
pub(super) fn end(service: &Service) -> Option<DeploymentStep> {
    let Some(record) = service.under_way() else { return Some(DeploymentStep::Complete) };
    let bakes = record.configuration.rollout.bake_min > 0 && record.rollback.is_none();
    match &record.progress {
        None if bakes => Some(DeploymentStep::Bake),
        Some(progress) if progress.stage < LifecycleStage::CleanUp => None,
        None | Some(_) => Some(DeploymentStep::Complete),
    }
}

/// The command that takes a deployment one step further.
pub(crate) fn advance_to(
    service: &Service,
    deployment: &Deployment,
    step: DeploymentStep,
    events: Vec<String>,
) -> Command {
    Command::AdvanceDeployment(AdvanceDeployment {
        key: service.key.clone(),
        deployment: deployment.id,
        step,
        events,
    })
}
