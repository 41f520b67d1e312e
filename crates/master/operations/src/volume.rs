//! Operations on the shared volumes of instances. Only an instance's agent knows which volumes exist.

use crate::{Caller, ErrorKind, OperationError, Operations, managed};
use barque_model::PersistentVolume;
use barque_model::managed::{NAME_PREFIX, PRINCIPAL, is_managed_service};
use barque_model::persistent_volume::parse_copy_name;
use barque_model::{InstanceId, ServiceStatus, TaskDefinitionId};
use barque_proto::agent::v1::volumes_request::Change;
use barque_proto::agent::v1::{SharedVolume, VolumesRequest};
use barque_state::State;
use std::sync::Arc;

impl Operations {
    /// Lists the shared volumes of an instance, ordered by name.
    ///
    /// # Errors
    ///
    /// Returns `TargetNotConnectedException` if the agent is unreachable, or `ClientException` if it fails.
    pub async fn list_volumes(&self, instance: InstanceId) -> Result<Vec<SharedVolume>, OperationError> {
        self.request_volumes(instance, VolumesRequest::default()).await
    }

    /// Creates an empty shared volume. Succeeds if the volume exists.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an invalid or reserved name, or an error of
    /// [`Operations::list_volumes`].
    pub async fn create_volume(
        &self,
        caller: &Caller,
        instance: InstanceId,
        name: &str,
    ) -> Result<(), OperationError> {
        validate_name(name)?;
        if parse_copy_name(name).0 != name {
            return Err(OperationError::invalid(
                "Names that end with `.gNUMBER` are reserved for the copies of volumes.",
            ));
        }
        if caller.principal != PRINCIPAL {
            managed::unreserved("shared volume name", name)?;
        }
        let request =
            VolumesRequest { caller: caller.principal.clone(), change: Some(Change::Create(name.into())) };
        self.request_volumes(instance, request).await.map(drop)
    }

    /// Deletes a shared volume and its data. Succeeds if the volume does not exist.
    ///
    /// # Errors
    ///
    /// Returns `ResourceInUseException` while a task that names the volume has not stopped,
    /// `AccessDeniedException` while a service of EKS names it, or an error of [`Operations::list_volumes`].
    pub async fn delete_volume(
        &self,
        caller: &Caller,
        instance: InstanceId,
        name: &str,
    ) -> Result<(), OperationError> {
        validate_name(name)?;
        self.read(crate::Consistency::Linearizable, |state| check_unused(state, caller, instance, name))
            .await?;
        let request =
            VolumesRequest { caller: caller.principal.clone(), change: Some(Change::Delete(name.into())) };
        self.request_volumes(instance, request).await.map(drop)
    }
}

/// The agent repeats the check for tasks, but it does not know those that have only just been placed.
fn check_unused(
    state: &State,
    caller: &Caller,
    instance: InstanceId,
    name: &str,
) -> Result<(), OperationError> {
    let names_volume = |id: &TaskDefinitionId| {
        state.task_definition(id).is_some_and(|found| found.spec.shared_volumes().any(|own| own == name))
    };
    // An operator may remove what a Kubernetes cluster left on an instance that was unreachable at its deletion.
    if caller.principal != PRINCIPAL && name.starts_with(NAME_PREFIX) {
        let mut services = state.services().filter(|service| service.status != ServiceStatus::Inactive);
        if services.any(|service| is_managed_service(service) && service.definition.iter().any(names_volume))
        {
            return Err(managed::denied("volume", &name));
        }
    }

    let is_incoming = |volume: &&Arc<PersistentVolume>| {
        volume.hold_at(state.now()).is_some_and(|hold| volume.key.copy_name(hold.id) == name)
    };
    if let Some(volume) = state.volumes().find(is_incoming) {
        let message = format!(
            "The volume {name} is receiving the data of {}. Wait for its move or restore.",
            volume.key.name()
        );
        return Err(OperationError::new(ErrorKind::ResourceInUse, message));
    }

    let recorded = || state.volumes_on(instance).filter(|volume| volume.is_provisioned);
    if let Some(volume) = recorded().find(|volume| volume.copy_name() == name) {
        let persistent = volume.key.name();
        let message = format!(
            "The volume {name} has the data of the persistent volume {persistent}. Delete that with `barque volume rm \
             --persistent {persistent}`."
        );
        return Err(OperationError::new(ErrorKind::ResourceInUse, message));
    }
    // The tasks use a later copy.
    if recorded().any(|volume| volume.key.name() == name) {
        return Ok(());
    }

    let user = state.tasks_on(instance).find(|task| !task.is_stopped() && names_volume(&task.definition));
    user.map_or(Ok(()), |task| {
        let message = format!("The volume {name} cannot be deleted, because the task {} uses it.", task.id);
        Err(OperationError::new(ErrorKind::ResourceInUse, message))
    })
}

/// Accepts the names of task definitions, and those with periods that Docker allows.
fn validate_name(name: &str) -> Result<(), OperationError> {
    if !name.starts_with('.') && barque_model::id::is_name(&name.replace('.', "_")) {
        return Ok(());
    }
    Err(OperationError::invalid(format!(
        "Invalid volume name '{name}': use up to 255 letters, digits, hyphens, underscores and inner periods."
    )))
}
