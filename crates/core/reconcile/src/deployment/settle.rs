//! Completes deployments: retires old ones, completes the primary one and reports the steady state.

use super::early;
use crate::message;
use crate::plan::{Note, Plan};
use crate::service_tasks::{ServiceTasks, blocks_retirement, deployment_of};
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

/// The final phase of every plan: advances finished deployments and records new service events.
pub(crate) fn finish(
    plan: &mut Plan,
    mut messages: Vec<String>,
    (state, service, primary, now): (&State, &Service, &Deployment, Timestamp),
    service_tasks: &ServiceTasks<'_>,
) {
    let held = service_tasks.members.iter().filter(|member| member.held);
    messages.extend(held.map(|member| message::held(&service.key, member.task.id)));
    message::retain_new(service, &mut messages, now);
    advance(plan, &mut messages, (state, service, primary), service_tasks);
    plan.record(&service.key, messages);
}

/// Retires deployments without tasks, and completes the primary one if the service has converged.
fn advance(
    plan: &mut Plan,
    messages: &mut Vec<String>,
    (state, service, primary): (&State, &Service, &Deployment),
    service_tasks: &ServiceTasks<'_>,
) {
    let untouched = plan.is_empty() && plan.report.notes.is_empty();
    let leftovers = leftovers(service, service_tasks);
    stop::emit(plan, service, &leftovers);
    let has_old_tasks = retire(plan, (state, service), &service_tasks.lost, service_tasks.fallback);
    let is_steady = !has_old_tasks && untouched && service_tasks.is_converged(service.desired_count);
    let steady = message::steady(&service.key);
    if primary.rollout_state == RolloutState::InProgress {
        // A deployment does not succeed early while its lost tasks are not being replaced.
        let is_held = plan.report.has_alarm();
        let early = || early::next_step(service, service_tasks, has_old_tasks).filter(|_| !is_held);
        let step = if is_steady { completion_step(service) } else { early() };
        let Some(step) = step else { return };
        let mut events = Vec::new();
        if step == DeploymentStep::Complete {
            events.push(message::completed(&service.key, primary.id));
            events.extend(is_steady.then_some(steady));
            plan.note(Note::Completed);
        }
        plan.commands.push(advance_to(service, primary, step, events));
    } else if is_steady && !message::is_latest(service, &steady) && service_tasks.count(|it| it.held) == 0 {
        messages.push(steady);
    }
}

/// Returns the lost tasks of earlier deployments, to be stopped once the primary one is fully healthy. Until
/// then they may be the only tasks serving, if their agents are merely disconnected.
fn leftovers<'a>(service: &Service, service_tasks: &ServiceTasks<'a>) -> Vec<&'a Task> {
    if service_tasks.healthy_retained_count() < service.desired_count {
        return Vec::new();
    }
    service_tasks.lost.iter().filter(|task| deployment_of(task) != service_tasks.primary).copied().collect()
}

/// Retires earlier deployments without tasks, except for the `fallback`. Returns whether any remain.
pub(crate) fn retire(
    plan: &mut Plan,
    (state, service): (&State, &Service),
    lost: &[&Task],
    fallback: Option<DeploymentId>,
) -> bool {
    // Fast path: nearly every service has a single deployment.
    if service.deployments.len() < 2 {
        return false;
    }
    // A lost task that this plan stops does not block the retirement of its deployment.
    let stop_requested = plan.stopped_tasks();
    let abandoned: BTreeSet<TaskId> =
        lost.iter().map(|task| task.id).filter(|id| stop_requested.contains(id)).collect();
    let mut holding: BTreeSet<DeploymentId> = fallback.into_iter().collect();
    for task in state.live_tasks_of_service(&service.key) {
        if blocks_retirement(state, task) && !abandoned.contains(&task.id) {
            holding.extend(deployment_of(task));
        }
    }
    let mut has_old_tasks = false;
    let is_previous = |deployment: &&Deployment| {
        deployment.status != DeploymentStatus::Primary && !service.is_retained(deployment.id)
    };
    for deployment in service.deployments.iter().filter(is_previous) {
        if holding.contains(&deployment.id) {
            has_old_tasks = true;
            continue;
        }
        plan.commands.push(advance_to(service, deployment, DeploymentStep::Retire, Vec::new()));
        plan.note(Note::Retired);
    }
    has_old_tasks
}

/// Returns the step for a deployment that has reached a steady state, or `None` while it is in its bake time
/// or another stage.
pub(super) fn completion_step(service: &Service) -> Option<DeploymentStep> {
    let Some(record) = service.active_deployment() else { return Some(DeploymentStep::Complete) };
    let bakes = record.configuration.rollout.bake_minutes > 0 && record.rollback.is_none();
    match &record.progress {
        None if bakes => Some(DeploymentStep::Bake),
        Some(progress) if progress.stage < LifecycleStage::CleanUp => None,
        None | Some(_) => Some(DeploymentStep::Complete),
    }
}

/// Builds the command that advances a deployment by `step`.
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
