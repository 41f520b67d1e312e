//! Task sets: deployments of services whose controller is EXTERNAL. It says what each of them runs and which part of the
//! service's count it has; to keep it at that is ours.

use super::{deployment, find, save};
use crate::apply::change::Change;
use crate::apply::{security_group, task_definition};
use crate::command::{CreateTaskSet, DeleteTaskSet, PromoteTaskSet, ScaleTaskSet};
use crate::entry::Output;
use crate::rejection::Rejection;
use crate::request::TokenUse;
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

/// A token that was used answers with the service as it is, whatever became of the task set since.
pub(in crate::apply) fn create(
    change: &mut Change<'_>,
    command: &CreateTaskSet,
) -> Result<Output, Rejection> {
    let CreateTaskSet { key, id, definition, task_set, token } = command;
    let service = steered(change.state, key)?;
    if let Some(token) = token
        && let Some(used) = change.state.tokens.get(&token.token)
    {
        if used.parameters_digest != token.parameters_digest {
            return Err(Rejection::TokenConflict(Vec::new()));
        }
        return Ok(Output::Service(Arc::clone(service)));
    }
    task_definition::find_active(change.state, definition)?;
    security_group::known(change.state, task_set.network.as_ref())?;
    if service.deployments.len() >= limits::TASK_SETS_MAX {
        return Err(Rejection::TooManyTaskSets(key.clone()));
    }
    if service.deployments.iter().any(|known| known.id == *id) {
        return Err(Invalid::parameter("The id of the task set is in use.").into());
    }
    let now = change.now();
    let service = save(change, key, |service| {
        let desired_count = task_set.scale.of(service.desired_count);
        let new = Deployment {
            status: DeploymentStatus::Active,
            task_set: Some(task_set.clone()),
            ..deployment::primary(*id, definition, desired_count, now)
        };
        service.deployments.insert(0, new);
    })?;
    if let Some(token) = token {
        let used = TokenUse::new(token.parameters_digest, now);
        change.state.tokens.insert(token.token.clone(), used);
    }
    Ok(Output::Service(service))
}

pub(in crate::apply) fn scale(change: &mut Change<'_>, command: &ScaleTaskSet) -> Result<Output, Rejection> {
    let ScaleTaskSet { key, id, scale } = command;
    let known = live(change.state, key, *id)?;
    if known.task_set.as_ref().is_some_and(|task_set| task_set.scale == *scale) {
        return Ok(Output::Service(Arc::clone(find(change.state, key)?)));
    }
    let now = change.now();
    let service = save(change, key, |service| {
        let desired_count = scale.of(service.desired_count);
        for known in service.deployments.iter_mut().filter(|known| known.id == *id) {
            if let Some(task_set) = &mut known.task_set {
                task_set.scale = *scale;
            }
            known.desired_count = desired_count;
            known.updated_at = now;
        }
    })?;
    Ok(Output::Service(service))
}

pub(in crate::apply) fn promote(
    change: &mut Change<'_>,
    command: &PromoteTaskSet,
) -> Result<Output, Rejection> {
    let PromoteTaskSet { key, id } = command;
    if live(change.state, key, *id)?.status == DeploymentStatus::Primary {
        return Ok(Output::Service(Arc::clone(find(change.state, key)?)));
    }
    let now = change.now();
    let service = save(change, key, |service| {
        for known in &mut service.deployments {
            let status = match known.status {
                _ if known.id == *id => DeploymentStatus::Primary,
                DeploymentStatus::Primary => DeploymentStatus::Active,
                DeploymentStatus::Active | DeploymentStatus::Inactive | DeploymentStatus::Draining => {
                    continue;
                }
            };
            known.status = status;
            known.updated_at = now;
        }
        show_primary(service);
    })?;
    Ok(Output::Service(service))
}

/// One that is DRAINING already is answered as it is.
pub(in crate::apply) fn delete(
    change: &mut Change<'_>,
    command: &DeleteTaskSet,
) -> Result<Output, Rejection> {
    let DeleteTaskSet { key, id, force } = command;
    let service = steered(change.state, key)?;
    let known = known(service, *id)?;
    if known.status == DeploymentStatus::Draining {
        return Ok(Output::Service(Arc::clone(service)));
    }
    if known.desired_count > 0 && !force {
        return Err(Invalid::parameter(SCALED).into());
    }
    let now = change.now();
    let service = save(change, key, |service| {
        for known in service.deployments.iter_mut().filter(|known| known.id == *id) {
            known.status = DeploymentStatus::Draining;
            known.desired_count = 0;
            known.updated_at = now;
        }
        show_primary(service);
    })?;
    Ok(Output::Service(service))
}

/// What the primary task set runs is what its service shows.
fn show_primary(service: &mut Service) {
    let primary = service.primary().cloned();
    service.definition = primary.as_ref().map(|primary| primary.definition.clone());
    if let Some(task_set) = primary.and_then(|primary| primary.task_set) {
        service.launch_type = task_set.launch_type;
        service.capacity_provider_strategy = task_set.capacity_provider_strategy;
    }
}

/// An ACTIVE service whose controller is EXTERNAL.
fn steered<'a>(state: &'a State, key: &ServiceKey) -> Result<&'a Arc<Service>, Rejection> {
    let service = find(state, key)?;
    if service.status != ServiceStatus::Active {
        return Err(Rejection::ServiceNotActive(key.clone()));
    }
    if service.controller != DeploymentController::External {
        return Err(Invalid::parameter(NOT_EXTERNAL).into());
    }
    Ok(service)
}

fn known(service: &Service, id: DeploymentId) -> Result<&Deployment, Rejection> {
    let known = service.deployments.iter().find(|known| known.id == id);
    known.ok_or_else(|| Rejection::DeploymentNotFound(service.key.clone(), id))
}

/// A task set that was not deleted.
fn live<'a>(state: &'a State, key: &ServiceKey, id: DeploymentId) -> Result<&'a Deployment, Rejection> {
    let known = known(steered(state, key)?, id)?;
    if known.status == DeploymentStatus::Draining {
        return Err(Invalid::parameter("The task set was deleted and is DRAINING.").into());
    }
    Ok(known)
}
