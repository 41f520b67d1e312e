//! Rolling deployments that are successful before all of their tasks are (`earlySuccessCriteria`).
//!
//! Once enough tasks are healthy and the bake time is over, the deployment is completed. The old tasks are gone before that
//! (`BLOCKING`), which the lower bound always allows, as the criteria are never below it; or they go as in any rolling deployment
//! (`DEFERRED`), while the rest of the new ones still come.

use super::settle;
use crate::census::Census;
use barque_model::{EarlySuccess, RevisionCleanup, Service};
use barque_state::command::DeploymentStep;

/// What a deployment does that is not whole yet but meets its criteria. `waits` if former ones still have tasks.
pub(super) fn end(service: &Service, census: &Census<'_>, waits: bool) -> Option<DeploymentStep> {
    let criteria = met(service, census)?;
    let is_held = waits && criteria.cleanup == RevisionCleanup::Blocking;
    settle::end(service).filter(|step| *step != DeploymentStep::Complete || !is_held)
}

/// Whether a deployment waits for nothing but the end of the old tasks.
pub(crate) fn lets_old_tasks_go(service: &Service, census: &Census<'_>) -> bool {
    met(service, census).is_some_and(|criteria| criteria.cleanup == RevisionCleanup::Blocking)
        && settle::end(service) == Some(DeploymentStep::Complete)
}

/// The criteria of the deployment under way, if it meets them. One that goes back has none.
pub(super) fn met(service: &Service, census: &Census<'_>) -> Option<EarlySuccess> {
    let record = service.under_way().filter(|record| record.rollback.is_none())?;
    let criteria = record.configuration.rollout.early_success;
    let is_met = criteria.enable && census.healthy_keepers() >= criteria.healthy_min(service.desired_count);
    is_met.then_some(criteria)
}
