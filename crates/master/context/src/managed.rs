//! The services and tasks that EKS manages: the identity that owns them, and the source of their secrets.
//!
//! **Invariants**
//! - Every command that a caller proposes passes `guard`, whichever surface or service it comes from.
//! - Only a live task of a managed definition receives values from the [`SecretSource`].

mod guard;

use crate::access::AccessRequest;
use crate::access::{Principal, Requester};
use crate::{Caller, ErrorKind, MasterContext, OperationError};
use barque_model::managed::{self, NAME_PREFIX, PRINCIPAL};
use barque_model::{Service, Task, TaskDefinition};
use barque_state::State;
use std::sync::Arc;

/// Provides the values of secrets whose `valueFrom` starts with [`managed::SECRET_PREFIX`].
#[async_trait::async_trait]
pub trait SecretSource: Send + Sync {
    /// Returns a value for a live managed task. `reference` is the `valueFrom` without the prefix. The local state
    /// is at least as recent as the agent's request.
    ///
    /// # Errors
    ///
    /// `ClientException`, `AccessDeniedException` and `ResourceNotFoundException` stop the task with their message.
    /// After any other error, the agent repeats its request.
    async fn secret(
        &self,
        master: &MasterContext,
        task: &Task,
        reference: &str,
    ) -> Result<Vec<u8>, OperationError>;
}

/// Returns the caller that owns managed resources.
#[must_use]
pub fn caller() -> Caller {
    Caller { principal: PRINCIPAL.to_owned() }
}

/// Returns the requester with which EKS calls other services. No policy restricts it, so EKS must authorize what
/// its own callers ask for.
#[must_use]
pub fn requester() -> Requester {
    Requester::service(PRINCIPAL, "")
}

pub(crate) fn is_owner(principal: &Principal) -> bool {
    matches!(principal, Principal::Service { name, .. } if **name == *PRINCIPAL)
}

/// Returns the task's definition if EKS manages the task.
#[must_use]
pub fn definition_of<'s>(state: &'s State, task: &Task) -> Option<&'s Arc<TaskDefinition>> {
    state.task_definition(&task.definition).filter(|definition| managed::is_managed_definition(definition))
}

/// Checks that callers may change a service.
fn check_service(service: &Service) -> Result<(), OperationError> {
    if managed::is_managed_service(service) { Err(denied("service", &service.key.name)) } else { Ok(()) }
}

/// Checks that callers may change or access a task.
pub fn check_task(state: &State, task: &Task) -> Result<(), OperationError> {
    definition_of(state, task).map_or(Ok(()), |_| Err(denied("task", &task.id)))
}

/// Checks that a name does not have the prefix that only EKS can use.
pub fn unreserved(kind: &str, name: &str) -> Result<(), OperationError> {
    if !name.starts_with(NAME_PREFIX) {
        return Ok(());
    }
    let message = format!("The {kind} '{name}' starts with '{NAME_PREFIX}', which is reserved for EKS.");
    Err(OperationError::invalid(message))
}

/// Returns the `AccessDeniedException` for a resource that EKS manages.
pub fn denied(kind: &str, name: &dyn std::fmt::Display) -> OperationError {
    let message = format!(
        "The {kind} {name} is managed by EKS and cannot be changed, used or accessed. Use the EKS API to update or \
         delete its Kubernetes cluster."
    );
    OperationError::new(ErrorKind::AccessDenied, message)
}

/// The permission to change the images from which EKS starts control planes and nodes. They run with the keys of
/// every Kubernetes cluster.
pub const IMAGES_ACTION: &str = "barque:ManageKubernetesImages";

/// Returns the request for [`IMAGES_ACTION`] if `request` changes one of the repositories `eks/*`.
pub(crate) fn image_permission(request: &AccessRequest) -> Option<AccessRequest> {
    let operation = request.action.strip_prefix("ecr:")?;
    let is_read =
        ["BatchCheck", "BatchGet", "Describe", "Get", "List"].iter().any(|verb| operation.starts_with(verb));
    let is_reserved = request.resource.as_ref()?.contains(":repository/eks/");
    (is_reserved && !is_read).then(|| AccessRequest::new(IMAGES_ACTION, request.resource.clone()))
}

impl MasterContext {
    /// Sets the source of the secrets of managed tasks.
    #[must_use]
    pub fn with_secret_source(self, source: Arc<dyn SecretSource>) -> Self {
        Self { secret_source: Some(source), ..self }
    }

    /// Returns a value of the [`SecretSource`] for a live task.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` unless EKS manages the task, or the error of [`SecretSource::secret`].
    pub async fn managed_secret(&self, task: &Task, reference: &str) -> Result<Vec<u8>, OperationError> {
        match self.secret_source.as_ref().filter(|_| self.is_managed(task)) {
            Some(source) => source.secret(self, task, reference).await,
            None => {
                Err(OperationError::new(ErrorKind::AccessDenied, "Only tasks of EKS can read this secret."))
            }
        }
    }

    /// Returns whether EKS manages a task.
    #[must_use]
    pub fn is_managed(&self, task: &Task) -> bool {
        self.replica().with_state(|state| definition_of(state, task).is_some())
    }

    /// Checks that a command does not change or use a managed resource, unless EKS proposes it.
    pub(crate) fn check_ownership(
        &self,
        caller: &Caller,
        command: &barque_state::Command,
    ) -> Result<(), OperationError> {
        if caller.principal == PRINCIPAL {
            return guard::check_owner(command.inner());
        }
        self.replica().with_state(|state| guard::check(state, command.inner()))
    }
}
