//! Creates, updates, deletes and closes services. Deployments and events are in the submodules.

mod completion;
mod deployment;
mod failure;
mod history;
mod image;
mod progress;
mod task_set;

pub(super) use completion::on_essential_container_exited;
pub use deployment::after_step;
pub(super) use deployment::{advance_deployment, record_events};
pub(super) use failure::{on_task_exited, on_task_healthy, on_task_running, on_unhealthy_task_stopped};
pub(super) use image::pin_image_digests;
pub(super) use task_set::{
    create as create_task_set, delete as delete_task_set, promote as promote_task_set,
    scale as scale_task_set,
};

use super::change::{Change, active_cluster};
use super::{security_group, task_definition};
use crate::command::{CloseService, CreateService, DeleteService, ServiceChanges, UpdateService};
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::Rejection;
use crate::request::TokenRecord;
use crate::state::State;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{DeploymentId, ServiceKey, TaskDefinitionId};
use barque_model::volume::VolumeConfiguration;
use barque_model::{
    Deployment, DeploymentController, DeploymentStatus, Invalid, NetworkConfiguration, Routing,
    SchedulingStrategy, Service, ServiceDeploymentStatus, ServiceRevision, ServiceStatus, Timestamp, fargate,
};

/// ECS's error message.
const DAEMON_COUNT: &str = "The daemon scheduling strategy does not support a desired count for services. Remove the \
                            desired count value and try again.";

const EXTERNAL_DAEMON: &str =
    "The EXTERNAL deployment controller does not support the DAEMON scheduling strategy.";
const EXTERNAL_UPDATE: &str = "Unable to update the task definition, the capacity provider strategy or the tasks of a service \
                        with an EXTERNAL deployment controller. Create a new task set.";
const TASK_SETS_LEFT: &str = "The service cannot be stopped while deployments are active.";

pub(super) fn create(change: &mut Change<'_>, command: &CreateService) -> Result<Output, Rejection> {
    let key = &command.key;
    active_cluster(change.state, &key.cluster)?;
    if let Some(service) = find_by_token(change.state, command)? {
        return Ok(Output::Service(service));
    }
    let previous = change.state.services.get(key);
    if previous.is_some_and(|previous| previous.status != ServiceStatus::Inactive) {
        return Err(Rejection::ServiceExists(key.clone()));
    }
    command.verbatim.validate()?;
    // Versions continue across re-creation, so that a decision about the old service cannot apply to the new
    // one.
    let version = previous.map_or(1, |previous| previous.version + 1);
    if let Some(definition) = &command.definition {
        let definition = task_definition::find_active(change.state, definition)?;
        VolumeConfiguration::validate(&command.volumes, &definition.spec.volumes)?;
    } else if command.scheduling_strategy != SchedulingStrategy::Replica {
        return Err(Invalid::parameter(EXTERNAL_DAEMON).into());
    }
    security_group::check_groups_exist(change.state, command.network.as_ref())?;

    let now = change.now();
    let first =
        |definition| deployment::new_primary(command.deployment, definition, command.desired_count, now);
    let is_ecs_controlled = command.definition.is_some();
    let mut service = Service {
        key: key.clone(),
        status: ServiceStatus::Active,
        scheduling_strategy: command.scheduling_strategy,
        controller: if is_ecs_controlled {
            DeploymentController::Ecs
        } else {
            DeploymentController::External
        },
        definition: command.definition.clone(),
        desired_count: command.desired_count,
        deployment_configuration: command.deployment_configuration.clone(),
        placement_constraints: command.placement_constraints.clone(),
        placement_strategy: command.placement_strategy.clone(),
        launch_type: command.launch_type,
        capacity_provider_strategy: command.capacity_provider_strategy.clone(),
        network: command.network.clone().filter(|network| !network.is_unspecified()),
        settings: command.settings,
        tags: command.tags.clone(),
        deployments: command.definition.iter().map(first).collect(),
        revisions: Vec::new(),
        history: Vec::new(),
        events: Vec::new(),
        version,
        created_at: now,
        created_by: command.created_by.clone(),
        verbatim: command.verbatim.clone(),
        routing: command.routing.clone(),
        volumes: command.volumes.clone(),
    };
    history::begin(&mut service, None, now);
    history::record_preexisting_alarms(&mut service, change.state);
    let service = Arc::new(service);
    change.state.services.put(Arc::clone(&service));
    if let Some(token) = &command.token {
        let token_record = TokenRecord::new(token.parameters_digest, now);
        change.state.tokens.insert(token.token.clone(), token_record);
    }
    change.emit(Event::ServiceCreated(key.clone()));
    Ok(Output::Service(service))
}

/// Returns the service that this client token created, if it still exists.
fn find_by_token(state: &State, command: &CreateService) -> Result<Option<Arc<Service>>, Rejection> {
    let Some(token) = &command.token else { return Ok(None) };
    let Some(token_record) = state.tokens.get(&token.token) else { return Ok(None) };
    if token_record.parameters_digest != token.parameters_digest {
        return Err(Rejection::TokenConflict(token_record.tasks.clone()));
    }
    // A service that was re-created under the same name does not belong to this token.
    let is_created_by_token = |service: &&Arc<Service>| {
        service.status != ServiceStatus::Inactive && service.created_at == token_record.used_at
    };
    Ok(state.services.get(&command.key).filter(is_created_by_token).cloned())
}

pub(super) fn update(change: &mut Change<'_>, command: &UpdateService) -> Result<Output, Rejection> {
    let key = &command.key;
    let changes = &command.changes;
    let service = find(change.state, key)?;
    if service.status != ServiceStatus::Active {
        return Err(Rejection::ServiceNotActive(key.clone()));
    }
    let is_ecs_controlled = service.controller == DeploymentController::Ecs;
    let requests_deployment = changes.definition.is_some()
        || changes.revision.is_some()
        || changes.force_new_deployment
        || changes.volumes.as_ref().is_some_and(|volumes| !volumes.is_empty())
        || !changes.routing.is_empty();
    if !is_ecs_controlled && (requests_deployment || changes.capacity_provider_strategy.is_some()) {
        return Err(Invalid::parameter(EXTERNAL_UPDATE).into());
    }
    let desired = DesiredWorkload::resolve(change.state, service, changes)?;
    security_group::check_groups_exist(change.state, desired.network)?;
    let differs = is_ecs_controlled && desired.differs_from(service);
    let new_definition = desired.definition.filter(|_| differs || changes.force_new_deployment);
    if new_definition.is_some() && service.deployments.iter().any(|entry| entry.id == command.deployment) {
        return Err(Invalid::parameter("The id of the deployment is in use.").into());
    }

    if changes.desired_count.is_some() && service.scheduling_strategy == SchedulingStrategy::Daemon {
        return Err(Invalid::parameter(DAEMON_COUNT).into());
    }
    let before = service.deployment_configuration.clone();
    let configuration = changes.deployment_configuration.clone().applied_to(before);
    if configuration != service.deployment_configuration {
        configuration.validate(service.scheduling_strategy)?;
    }
    // The task definition or the strategy may have changed since the request was validated.
    let definition = desired.definition.and_then(|id| change.state.task_definition(id));
    desired
        .routing
        .validate(definition.map(|definition| &definition.spec), configuration.rollout.strategy)?;
    if let Some(definition) = definition.filter(|_| differs) {
        VolumeConfiguration::validate(desired.volumes, &definition.spec.volumes)?;
    }

    let now = change.now();
    let mut next = Service::clone(service);
    next.deployment_configuration = configuration;
    next.settings = changes.settings.applied_to(next.settings);
    next.verbatim.update(&changes.verbatim);
    next.verbatim.validate()?;
    next.network = desired.network.cloned();
    next.volumes = desired.volumes.to_vec();
    if let Some(strategy) = &changes.capacity_provider_strategy {
        next.launch_type = fargate::launch_type(next.launch_type, strategy);
        next.capacity_provider_strategy.clone_from(strategy);
    }
    if let Some(definition) = new_definition {
        desired.restore_launch_type(&mut next);
        deployment::supersede(&mut next, command.deployment, definition, desired.routing.clone(), now);
        history::record_preexisting_alarms(&mut next, change.state);
        desired.restore_image_digests(&mut next);
    }
    if let Some(count) = changes.desired_count {
        set_desired_count(&mut next, count, now);
    }
    if let Some(constraints) = &changes.placement_constraints {
        next.placement_constraints.clone_from(constraints);
    }
    if let Some(strategy) = &changes.placement_strategy {
        next.placement_strategy.clone_from(strategy);
    }
    if next == **service {
        return Ok(Output::Service(Arc::clone(service)));
    }
    Ok(Output::Service(save(change, key, |service| *service = next)?))
}

/// The workload that a service runs after an update.
struct DesiredWorkload<'a> {
    definition: Option<&'a TaskDefinitionId>,
    network: Option<&'a NetworkConfiguration>,
    routing: Routing,
    volumes: &'a [VolumeConfiguration],
    /// The revision to roll back to.
    previous: Option<&'a ServiceRevision>,
}

impl<'a> DesiredWorkload<'a> {
    fn resolve(state: &State, service: &'a Service, changes: &'a ServiceChanges) -> Result<Self, Rejection> {
        let (definition, network, previous) = match changes.revision {
            Some(id) => {
                let missing = || Rejection::DeploymentNotFound(service.key.clone(), id);
                let previous = service.revision(id).ok_or_else(missing)?;
                task_definition::find(state, &previous.definition)?;
                (Some(&previous.definition), previous.network.as_ref(), Some(previous))
            }
            None => {
                let new = changes.definition.as_ref();
                if let Some(new) = new.filter(|new| service.definition.as_ref() != Some(*new)) {
                    task_definition::find_active(state, new)?;
                }
                let network = changes.network.as_ref().or(service.network.as_ref());
                (new.or(service.definition.as_ref()), network, None)
            }
        };
        let routing = match previous {
            Some(previous) => previous.routing.clone(),
            None => changes.routing.applied_to(&service.routing),
        };
        let volumes = previous.map(|previous| &previous.volumes).or(changes.volumes.as_ref());
        Ok(Self {
            definition,
            volumes: volumes.unwrap_or(&service.volumes),
            network: network.filter(|network| !network.is_unspecified()),
            routing,
            previous,
        })
    }

    fn differs_from(&self, service: &Service) -> bool {
        self.definition != service.definition.as_ref()
            || self.network != service.network.as_ref()
            || self.volumes != service.volumes
            || !self.routing.has_same_members(&service.routing)
            || self.previous.is_some_and(|previous| previous.launch_type != service.launch_type)
    }

    /// Restores the revision's launch type and strategy if the launch type differs. As in an automatic
    /// rollback, a change of capacity providers alone is kept.
    fn restore_launch_type(&self, service: &mut Service) {
        if let Some(previous) = self.previous.filter(|previous| previous.launch_type != service.launch_type) {
            service.launch_type = previous.launch_type;
            service.capacity_provider_strategy.clone_from(&previous.capacity_provider_strategy);
        }
    }

    /// Reuses the revision's image digests, because the tags may now point to other images.
    fn restore_image_digests(&self, service: &mut Service) {
        if let (Some(previous), Some(revision)) = (self.previous, service.revisions.first_mut()) {
            revision.image_digests.clone_from(&previous.image_digests);
        }
    }
}

/// Deletes a service. A DRAINING service is returned unchanged, and a DAEMON service need not be scaled to
/// zero first.
pub(super) fn delete(change: &mut Change<'_>, command: &DeleteService) -> Result<Output, Rejection> {
    let key = &command.key;
    let service = find(change.state, key)?;
    match service.status {
        ServiceStatus::Active => {}
        ServiceStatus::Draining => return Ok(Output::Service(Arc::clone(service))),
        ServiceStatus::Inactive => return Err(Rejection::ServiceNotFound(key.clone())),
    }
    let is_scaled = service.desired_count > 0 && service.scheduling_strategy == SchedulingStrategy::Replica;
    if is_scaled && !command.force {
        return Err(Rejection::ServiceScaledAboveZero(key.clone()));
    }
    let is_live_task_set =
        |entry: &Deployment| entry.task_set.is_some() && entry.status != DeploymentStatus::Draining;
    if !command.force && service.deployments.iter().any(is_live_task_set) {
        return Err(Invalid::parameter(TASK_SETS_LEFT).into());
    }
    let now = change.now();
    let service = save(change, key, |service| {
        service.status = ServiceStatus::Draining;
        history::end(service, ServiceDeploymentStatus::Stopped, "The service was deleted.".into(), now);
        set_desired_count(service, 0, now);
    })?;
    Ok(Output::Service(service))
}

/// Sets a DRAINING service to INACTIVE. An INACTIVE service is returned unchanged.
pub(super) fn close(change: &mut Change<'_>, command: &CloseService) -> Result<Output, Rejection> {
    let key = &command.key;
    let service = find(change.state, key)?;
    match service.status {
        ServiceStatus::Draining => {}
        ServiceStatus::Inactive => return Ok(Output::Service(Arc::clone(service))),
        // The service was deleted and re-created since the decision.
        ServiceStatus::Active => return Err(Rejection::ServiceChanged(key.clone())),
    }
    // A stopping task on a permanently lost host must not keep the service from closing.
    if change.state.tasks.counts_of_service(key).desired_running > 0 {
        return Err(Rejection::ServiceHasTasks(key.clone()));
    }
    let service = change.state.services.change(key, |service| {
        service.status = ServiceStatus::Inactive;
        service.deployments.clear();
        service.version += 1;
    });
    let service = service.ok_or_else(|| Rejection::ServiceNotFound(key.clone()))?;
    let now = change.now();
    change.state.services.close(key.clone(), now);
    change.emit(Event::ServiceDeleted(key.clone()));
    Ok(Output::Service(service))
}

fn set_desired_count(service: &mut Service, count: u32, now: Timestamp) {
    service.desired_count = count;
    let retained: Vec<DeploymentId> =
        service.deployments.iter().map(|entry| entry.id).filter(|id| service.is_retained(*id)).collect();
    for entry in &mut service.deployments {
        let desired = match (&entry.task_set, entry.status) {
            (_, DeploymentStatus::Draining) => 0,
            (Some(task_set), _) => task_set.scale.of(count),
            (None, DeploymentStatus::Primary) => count,
            (None, _) if retained.contains(&entry.id) => count,
            (None, DeploymentStatus::Active | DeploymentStatus::Inactive) => continue,
        };
        if entry.desired_count != desired {
            entry.desired_count = desired;
            entry.updated_at = now;
        }
    }
}

fn find<'a>(state: &'a State, key: &ServiceKey) -> Result<&'a Arc<Service>, Rejection> {
    state.services.get(key).ok_or_else(|| Rejection::ServiceNotFound(key.clone()))
}

/// Mutates a service, increments its version and emits an event.
fn save(
    change: &mut Change<'_>,
    key: &ServiceKey,
    mutate: impl FnOnce(&mut Service),
) -> Result<Arc<Service>, Rejection> {
    let service = change.state.services.change(key, |service| {
        mutate(service);
        service.version += 1;
    });
    let service = service.ok_or_else(|| Rejection::ServiceNotFound(key.clone()))?;
    change.emit(Event::ServiceUpdated(key.clone()));
    Ok(service)
}
