//! Task sets: deployments of services with the EXTERNAL controller. The controller specifies each set's task
//! definition and scale; Barque maintains the resulting task count.

use super::{deployment, find, save};
use crate::apply::change::Change;
use crate::apply::{security_group, task_definition};
use crate::command::{CreateTaskSet, DeleteTaskSet, PromoteTaskSet, ScaleTaskSet};
use crate::entry::Output;
use crate::rejection::Rejection;
use crate::request::TokenRecord;
use crate::state::State;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::ServiceKey;
use barque_model::{
    Deployment, DeploymentController, DeploymentId, DeploymentStatus, Invalid, Service, ServiceStatus, limits,
};

const NOT_EXTERNAL: &str = "Task sets belong to services with the EXTERNAL deployment controller.";
const SCALED: &str =
    "The task set cannot be deleted while it is scaled above 0. Scale it to 0, or delete it with force.";

/// Creates a task set. A repeated client token returns the current service, even if the task set has since
/// changed or been deleted.
pub(in crate::apply) fn create(
    change: &mut Change<'_>,
    command: &CreateTaskSet,
) -> Result<Output, Rejection> {
    let CreateTaskSet { key, id, definition, task_set, token } = command;
    let service = find_external_service(change.state, key)?;
    if let Some(token) = token
        && let Some(token_record) = change.state.tokens.get(&token.token)
    {
        if token_record.parameters_digest != token.parameters_digest {
            return Err(Rejection::TokenConflict(Vec::new()));
        }
        return Ok(Output::Service(Arc::clone(service)));
    }
    task_definition::find_active(change.state, definition)?;
    security_group::check_groups_exist(change.state, task_set.network.as_ref())?;
    if service.deployments.len() >= limits::TASK_SETS_MAX {
        return Err(Rejection::TooManyTaskSets(key.clone()));
    }
    if service.deployments.iter().any(|entry| entry.id == *id) {
        return Err(Invalid::parameter("The id of the task set is in use.").into());
    }
    let now = change.now();
    let service = save(change, key, |service| {
        let desired_count = task_set.scale.of(service.desired_count);
        let new = Deployment {
            status: DeploymentStatus::Active,
            task_set: Some(task_set.clone()),
            ..deployment::new_primary(*id, definition, desired_count, now)
        };
        service.deployments.insert(0, new);
    })?;
    if let Some(token) = token {
        let token_record = TokenRecord::new(token.parameters_digest, now);
        change.state.tokens.insert(token.token.clone(), token_record);
    }
    Ok(Output::Service(service))
}

pub(in crate::apply) fn scale(change: &mut Change<'_>, command: &ScaleTaskSet) -> Result<Output, Rejection> {
    let ScaleTaskSet { key, id, scale } = command;
    let entry = find_live_task_set(change.state, key, *id)?;
    if entry.task_set.as_ref().is_some_and(|task_set| task_set.scale == *scale) {
        return Ok(Output::Service(Arc::clone(find(change.state, key)?)));
    }
    let now = change.now();
    let service = save(change, key, |service| {
        let desired_count = scale.of(service.desired_count);
        for entry in service.deployments.iter_mut().filter(|entry| entry.id == *id) {
            if let Some(task_set) = &mut entry.task_set {
                task_set.scale = *scale;
            }
            entry.desired_count = desired_count;
            entry.updated_at = now;
        }
    })?;
    Ok(Output::Service(service))
}

pub(in crate::apply) fn promote(
    change: &mut Change<'_>,
    command: &PromoteTaskSet,
) -> Result<Output, Rejection> {
    let PromoteTaskSet { key, id } = command;
    if find_live_task_set(change.state, key, *id)?.status == DeploymentStatus::Primary {
        return Ok(Output::Service(Arc::clone(find(change.state, key)?)));
    }
    let now = change.now();
    let service = save(change, key, |service| {
        for entry in &mut service.deployments {
            let status = match entry.status {
                _ if entry.id == *id => DeploymentStatus::Primary,
                DeploymentStatus::Primary => DeploymentStatus::Active,
                DeploymentStatus::Active | DeploymentStatus::Inactive | DeploymentStatus::Draining => {
                    continue;
                }
            };
            entry.status = status;
            entry.updated_at = now;
        }
        sync_from_primary(service);
    })?;
    Ok(Output::Service(service))
}

/// Deletes a task set. Idempotent for one that is already DRAINING.
pub(in crate::apply) fn delete(
    change: &mut Change<'_>,
    command: &DeleteTaskSet,
) -> Result<Output, Rejection> {
    let DeleteTaskSet { key, id, force } = command;
    let service = find_external_service(change.state, key)?;
    let entry = entry(service, *id)?;
    if entry.status == DeploymentStatus::Draining {
        return Ok(Output::Service(Arc::clone(service)));
    }
    if entry.desired_count > 0 && !force {
        return Err(Invalid::parameter(SCALED).into());
    }
    let now = change.now();
    let service = save(change, key, |service| {
        for entry in service.deployments.iter_mut().filter(|entry| entry.id == *id) {
            entry.status = DeploymentStatus::Draining;
            entry.desired_count = 0;
            entry.updated_at = now;
        }
        sync_from_primary(service);
    })?;
    Ok(Output::Service(service))
}

/// Copies the primary task set's definition and launch settings to the service.
fn sync_from_primary(service: &mut Service) {
    let primary = service.primary().cloned();
    service.definition = primary.as_ref().map(|primary| primary.definition.clone());
    if let Some(task_set) = primary.and_then(|primary| primary.task_set) {
        service.launch_type = task_set.launch_type;
        service.capacity_provider_strategy = task_set.capacity_provider_strategy;
    }
}

/// Returns the service if it is ACTIVE and its controller is EXTERNAL.
fn find_external_service<'a>(state: &'a State, key: &ServiceKey) -> Result<&'a Arc<Service>, Rejection> {
    let service = find(state, key)?;
    if service.status != ServiceStatus::Active {
        return Err(Rejection::ServiceNotActive(key.clone()));
    }
    if service.controller != DeploymentController::External {
        return Err(Invalid::parameter(NOT_EXTERNAL).into());
    }
    Ok(service)
}

fn entry(service: &Service, id: DeploymentId) -> Result<&Deployment, Rejection> {
    let known = service.deployments.iter().find(|known| known.id == id);
    known.ok_or_else(|| Rejection::DeploymentNotFound(service.key.clone(), id))
}

/// Returns the task set unless it has been deleted.
fn find_live_task_set<'a>(
    state: &'a State,
    key: &ServiceKey,
    id: DeploymentId,
) -> Result<&'a Deployment, Rejection> {
    let entry = entry(find_external_service(state, key)?, id)?;
    if entry.status == DeploymentStatus::Draining {
        return Err(Invalid::parameter("The task set was deleted and is DRAINING.").into());
    }
    Ok(entry)
}
