//! Services: created, changed, deleted, closed. Deployments and events have a file of their own.

mod deployment;
mod failure;
mod history;
mod image;
mod progress;
mod task_set;

pub use deployment::after_step;
pub(super) use deployment::{advance_deployment, record_events};
pub(super) use failure::{task_became_healthy, task_came_to_run, task_ended, task_was_unhealthy};
pub(super) use image::images_were_pulled;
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
use crate::request::TokenUse;
use crate::state::State;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{DeploymentId, ServiceKey, TaskDefinitionId};
use barque_model::{
    Deployment, DeploymentController, DeploymentStatus, Invalid, NetworkConfiguration, SchedulingStrategy,
    Service, ServiceDeploymentStatus, ServiceRevision, ServiceStatus, Timestamp, fargate,
};

/// ECS's words.
const DAEMON_COUNT: &str = "The daemon scheduling strategy does not support a desired count for services. Remove the \
                            desired count value and try again.";

const EXTERNAL_DAEMON: &str =
    "The EXTERNAL deployment controller does not support the DAEMON scheduling strategy.";
const NOT_OURS: &str = "Unable to update the task definition, the capacity provider strategy or the tasks of a service \
                        with an EXTERNAL deployment controller. Create a new task set.";
const TASK_SETS_LEFT: &str = "The service cannot be stopped while deployments are active.";

pub(super) fn create(change: &mut Change<'_>, command: &CreateService) -> Result<Output, Rejection> {
    let key = &command.key;
    active_cluster(change.state, &key.cluster)?;
    if let Some(service) = created_before(change.state, command)? {
        return Ok(Output::Service(service));
    }
    let former = change.state.services.get(key);
    if former.is_some_and(|former| former.status != ServiceStatus::Inactive) {
        return Err(Rejection::ServiceExists(key.clone()));
    }
    // Versions of a name go on, so that a decision about the former service cannot be taken for one about this.
    let version = former.map_or(1, |former| former.version + 1);
    if let Some(definition) = &command.definition {
        task_definition::find_active(change.state, definition)?;
    } else if command.scheduling_strategy != SchedulingStrategy::Replica {
        return Err(Invalid::parameter(EXTERNAL_DAEMON).into());
    }
    security_group::known(change.state, command.network.as_ref())?;

    let now = change.now();
    let first = |definition| deployment::primary(command.deployment, definition, command.desired_count, now);
    let is_ours = command.definition.is_some();
    let mut service = Service {
        key: key.clone(),
        status: ServiceStatus::Active,
        scheduling_strategy: command.scheduling_strategy,
        controller: if is_ours { DeploymentController::Ecs } else { DeploymentController::External },
        definition: command.definition.clone(),
        desired_count: command.desired_count,
        deployment_configuration: command.deployment_configuration.clone(),
        placement_constraints: command.placement_constraints.clone(),
        placement_strategy: command.placement_strategy.clone(),
        launch_type: command.launch_type,
        capacity_provider_strategy: command.capacity_provider_strategy.clone(),
        network: command.network.clone().filter(|network| !network.says_nothing()),
        settings: command.settings,
        tags: command.tags.clone(),
        deployments: command.definition.iter().map(first).collect(),
        revisions: Vec::new(),
        history: Vec::new(),
        events: Vec::new(),
        version,
        created_at: now,
        created_by: command.created_by.clone(),
    };
    history::begin(&mut service, None, now);
    history::pass_over_alarms(&mut service, change.state);
    let service = Arc::new(service);
    change.state.services.put(Arc::clone(&service));
    if let Some(token) = &command.token {
        let used = TokenUse::new(token.parameters_digest, now);
        change.state.tokens.insert(token.token.clone(), used);
    }
    change.tell(Event::ServiceCreated(key.clone()));
    Ok(Output::Service(service))
}

/// The service that this token created, if it is still there.
fn created_before(state: &State, command: &CreateService) -> Result<Option<Arc<Service>>, Rejection> {
    let Some(token) = &command.token else { return Ok(None) };
    let Some(used) = state.tokens.get(&token.token) else { return Ok(None) };
    if used.parameters_digest != token.parameters_digest {
        return Err(Rejection::TokenConflict(used.tasks.clone()));
    }
    // A service of the same name that somebody made after this token's was deleted is not this token's.
    let made_by_token = |service: &&Arc<Service>| {
        service.status != ServiceStatus::Inactive && service.created_at == used.used_at
    };
    Ok(state.services.get(&command.key).filter(made_by_token).cloned())
}

pub(super) fn update(change: &mut Change<'_>, command: &UpdateService) -> Result<Output, Rejection> {
    let (key, changes) = (&command.key, &command.changes);
    let service = find(change.state, key)?;
    if service.status != ServiceStatus::Active {
        return Err(Rejection::ServiceNotActive(key.clone()));
    }
    let is_ours = service.controller == DeploymentController::Ecs;
    let runs_anew =
        changes.definition.is_some() || changes.revision.is_some() || changes.force_new_deployment;
    if !is_ours && (runs_anew || changes.capacity_provider_strategy.is_some()) {
        return Err(Invalid::parameter(NOT_OURS).into());
    }
    let wanted = Wanted::of(change.state, service, changes)?;
    security_group::known(change.state, wanted.network)?;
    let is_other = is_ours && wanted.is_other_than(service);
    let begins = wanted.definition.filter(|_| is_other || changes.force_new_deployment);
    if begins.is_some() && service.deployments.iter().any(|known| known.id == command.deployment) {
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

    let now = change.now();
    let mut next = Service::clone(service);
    next.deployment_configuration = configuration;
    next.settings = changes.settings.applied_to(next.settings);
    next.network = wanted.network.cloned();
    if let Some(strategy) = &changes.capacity_provider_strategy {
        next.launch_type = fargate::launch_type(next.launch_type, strategy);
        next.capacity_provider_strategy.clone_from(strategy);
    }
    if let Some(definition) = begins {
        wanted.launch(&mut next);
        deployment::supersede(&mut next, command.deployment, definition, now);
        history::pass_over_alarms(&mut next, change.state);
        wanted.keep_images(&mut next);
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

/// What a service is to run after a change.
struct Wanted<'a> {
    definition: Option<&'a TaskDefinitionId>,
    network: Option<&'a NetworkConfiguration>,
    /// The revision that it goes back to.
    former: Option<&'a ServiceRevision>,
}

impl<'a> Wanted<'a> {
    fn of(state: &State, service: &'a Service, changes: &'a ServiceChanges) -> Result<Self, Rejection> {
        let (definition, network, former) = match changes.revision {
            Some(id) => {
                let missing = || Rejection::DeploymentNotFound(service.key.clone(), id);
                let former = service.revision(id).ok_or_else(missing)?;
                task_definition::find(state, &former.definition)?;
                (Some(&former.definition), former.network.as_ref(), Some(former))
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
        Ok(Self { definition, network: network.filter(|network| !network.says_nothing()), former })
    }

    fn is_other_than(&self, service: &Service) -> bool {
        self.definition != service.definition.as_ref()
            || self.network != service.network.as_ref()
            || self.former.is_some_and(|former| former.launch_type != service.launch_type)
    }

    /// As for going back by itself: what a change of capacity providers alone did stays, unless it rules the revision out.
    fn launch(&self, service: &mut Service) {
        if let Some(former) = self.former.filter(|former| former.launch_type != service.launch_type) {
            service.launch_type = former.launch_type;
            service.capacity_provider_strategy.clone_from(&former.capacity_provider_strategy);
        }
    }

    /// Tags may have come to mean other images since.
    fn keep_images(&self, service: &mut Service) {
        if let (Some(former), Some(revision)) = (self.former, service.revisions.first_mut()) {
            revision.image_digests.clone_from(&former.image_digests);
        }
    }
}

/// A service that is DRAINING already is answered as it is. DAEMON services have no count of their own to bring down.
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
    let lives = |known: &Deployment| known.task_set.is_some() && known.status != DeploymentStatus::Draining;
    if !command.force && service.deployments.iter().any(lives) {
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

/// A service that is INACTIVE already is answered as it is.
pub(super) fn close(change: &mut Change<'_>, command: &CloseService) -> Result<Output, Rejection> {
    let key = &command.key;
    let service = find(change.state, key)?;
    match service.status {
        ServiceStatus::Draining => {}
        ServiceStatus::Inactive => return Ok(Output::Service(Arc::clone(service))),
        // Somebody deleted it, and somebody else made it again since the decision.
        ServiceStatus::Active => return Err(Rejection::ServiceChanged(key.clone())),
    }
    // A task that was told to stop but whose machine is gone for good must not keep the service from ending.
    if change.state.tasks.counts_of_service(key).wanted > 0 {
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
    change.tell(Event::ServiceDeleted(key.clone()));
    Ok(Output::Service(service))
}

fn set_desired_count(service: &mut Service, count: u32, now: Timestamp) {
    service.desired_count = count;
    let kept: Vec<DeploymentId> =
        service.deployments.iter().map(|known| known.id).filter(|id| service.is_kept(*id)).collect();
    for known in &mut service.deployments {
        let part = match (&known.task_set, known.status) {
            (_, DeploymentStatus::Draining) => 0,
            (Some(task_set), _) => task_set.scale.of(count),
            (None, DeploymentStatus::Primary) => count,
            (None, _) if kept.contains(&known.id) => count,
            (None, DeploymentStatus::Active | DeploymentStatus::Inactive) => continue,
        };
        if known.desired_count != part {
            known.desired_count = part;
            known.updated_at = now;
        }
    }
}

fn find<'a>(state: &'a State, key: &ServiceKey) -> Result<&'a Arc<Service>, Rejection> {
    state.services.get(key).ok_or_else(|| Rejection::ServiceNotFound(key.clone()))
}

/// Changes a service, counts its version and tells.
fn save(
    change: &mut Change<'_>,
    key: &ServiceKey,
    with: impl FnOnce(&mut Service),
) -> Result<Arc<Service>, Rejection> {
    let service = change.state.services.change(key, |service| {
        with(service);
        service.version += 1;
    });
    let service = service.ok_or_else(|| Rejection::ServiceNotFound(key.clone()))?;
    change.tell(Event::ServiceUpdated(key.clone()));
    Ok(service)
}
