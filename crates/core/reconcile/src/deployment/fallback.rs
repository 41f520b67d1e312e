//! Selects the fallback of a rolling deployment: the last revision known to work.
//!
//! Until the primary deployment has taken over, the tasks of earlier deployments are *stand-ins*. A stand-in
//! that exits, fails its health check or is drained is replaced by a task of the *fallback*, whether or not
//! the new tasks are healthy. The fallback stays in the service's deployment list for that time, even without
//! tasks.

use super::early;
use crate::service_tasks::{MemberStatus, ServiceTasks, count, deployment_of};
use barque_model::{Deployment, DeploymentId, RolloutState, Service, Task, Timestamp};
use barque_state::State;

/// Sets the fallback revision, if the service needs one, and marks the stand-ins.
pub(crate) fn choose(state: &State, service: &Service, service_tasks: &mut ServiceTasks<'_>) {
    let Some(fallback) = working_revision(state, service, service_tasks) else { return };
    service_tasks.fallback = Some(fallback);
    for member in &mut service_tasks.members {
        let deployment = deployment_of(member.task);
        let is_useful =
            member.is_up() || member.status == MemberStatus::Starting && deployment == Some(fallback);
        // A protected task cannot be drained yet, so it needs no replacement either.
        let stays = !member.is_draining() || member.protected;
        let has_traffic = deployment.is_some_and(|id| !is_in_idle_group(service, id));
        member.stand_in = deployment != service_tasks.primary && is_useful && stays && has_traffic;
    }
}

/// Returns whether a revision is in the target group of a pair that gets no traffic, so that its tasks cannot
/// stand in for others.
fn is_in_idle_group(service: &Service, revision: DeploymentId) -> bool {
    service.routing_of(revision).is_some_and(|routing| service.routing.alternates_with(routing))
}

/// Returns the newest completed deployment or, if none completed, the one with the most running tasks. It
/// must have had running tasks when it was superseded, so a service that was scaled to zero does not restart
/// its old revision.
fn working_revision(
    state: &State,
    service: &Service,
    service_tasks: &ServiceTasks<'_>,
) -> Option<DeploymentId> {
    let primary = service.primary().filter(|_| service.deployments.len() > 1)?;
    let has_taken_over = primary.rollout_state == RolloutState::Completed
        || service_tasks.healthy_retained_count() >= service.desired_count
        || early::met_criteria(service, service_tasks).is_some();
    if has_taken_over {
        return None;
    }
    let began_at = began_at(service);
    let candidates = service.deployments.iter().filter(|previous| {
        let mut tasks = state.tasks_of_deployment(&service.key, previous.id);
        previous.id != primary.id
            && previous.rollout_state != RolloutState::Failed
            && !is_in_idle_group(service, previous.id)
            && tasks.any(|task| task.times.started_at.is_some() && outlived(task, began_at))
    });
    let running = |previous: &&Deployment| {
        service_tasks.count(|member| member.is_up() && deployment_of(member.task) == Some(previous.id))
    };
    let completed = candidates.clone().find(|previous| previous.rollout_state == RolloutState::Completed);
    completed.or_else(|| candidates.max_by_key(running)).map(|previous| previous.id)
}

/// Returns the number of tasks that the service had when the current deployment started.
pub(crate) fn count_before(state: &State, service: &Service) -> u32 {
    let began_at = began_at(service);
    let previous_deployments = service.deployments.iter().skip(1);
    let tasks =
        previous_deployments.flat_map(|previous| state.tasks_of_deployment(&service.key, previous.id));
    count(tasks.filter(|task| task.times.created_at < began_at && outlived(task, began_at)))
}

/// Returns when the current deployment started.
fn began_at(service: &Service) -> Timestamp {
    service.history.first().map(|record| record.created_at).unwrap_or_default()
}

/// Returns whether the task had not begun to stop before `time`.
fn outlived(task: &Task, time: Timestamp) -> bool {
    task.times.stopping_at.is_none_or(|at| at >= time)
}
