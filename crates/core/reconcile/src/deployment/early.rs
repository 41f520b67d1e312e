//! Early success of rolling deployments (`earlySuccessCriteria`).
//!
//! A deployment completes once enough tasks are healthy and the bake time is over. With `BLOCKING`, the old
//! tasks are stopped first, which the lower bound always allows because the criteria are never below it. With
//! `DEFERRED`, they are stopped as in any rolling deployment while the remaining new tasks start.

use super::settle;
use crate::service_tasks::ServiceTasks;
use barque_model::{EarlySuccess, RevisionCleanup, Service};
use barque_state::command::DeploymentStep;

/// Returns the next step of a deployment that has not converged but meets its criteria. `has_old_tasks` is
/// true if earlier deployments still have tasks.
pub(super) fn next_step(
    service: &Service,
    service_tasks: &ServiceTasks<'_>,
    has_old_tasks: bool,
) -> Option<DeploymentStep> {
    let criteria = met_criteria(service, service_tasks)?;
    let is_held = has_old_tasks && criteria.cleanup == RevisionCleanup::Blocking;
    settle::completion_step(service).filter(|step| *step != DeploymentStep::Complete || !is_held)
}

/// Returns whether the deployment is waiting only for the old tasks to stop.
pub(crate) fn waits_only_for_old_tasks(service: &Service, service_tasks: &ServiceTasks<'_>) -> bool {
    met_criteria(service, service_tasks).is_some_and(|criteria| criteria.cleanup == RevisionCleanup::Blocking)
        && settle::completion_step(service) == Some(DeploymentStep::Complete)
}

/// Returns the current deployment's criteria if they are met. They do not apply to a rollback.
pub(super) fn met_criteria(service: &Service, service_tasks: &ServiceTasks<'_>) -> Option<EarlySuccess> {
    let record = service.active_deployment().filter(|record| record.rollback.is_none())?;
    let criteria = record.configuration.rollout.early_success;
    let is_met = criteria.enable
        && service_tasks.healthy_retained_count() >= criteria.healthy_min(service.desired_count);
    is_met.then_some(criteria)
}
