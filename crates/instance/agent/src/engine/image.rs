//! Selects the source and the credentials of a task's image, and pulls it.

use super::Shared;
use super::execute::ActionError;
use crate::builtin_registry::Image;
use crate::checkpoint::TaskState;
use barque_model::{ContainerDefinition, TaskId};
use barque_runtime::{ImageInfo, PullBehavior, RegistryCredentials, RuntimeError};

/// Maximum number of attempts at a pull from the built-in registry that changes of master interrupt.
const ATTEMPTS_MAX: u32 = 3;

/// Pulls an image for all containers of the task that use it.
pub(super) async fn pull(
    shared: &Shared,
    state: &TaskState,
    reference: &str,
) -> Result<ImageInfo, ActionError> {
    if let Some(image) = builtin(shared, state, reference) {
        return Ok(pull_builtin(shared, state.task.id, &image).await?.1);
    }
    let credentials = match container_with_secret(state, reference) {
        Some(container) => shared.secrets.registry_credentials(&state.task, &container).await?,
        None => host_credentials(shared, state, reference).cloned(),
    };

    let _permit = shared.pulls.permit(reference).await;
    let pull = |behavior| shared.runtime.pull(reference, behavior, credentials.as_ref());
    if !shared.pool.includes(&state.task) {
        return Ok(pull(shared.pull_behavior).await?);
    }

    // A cached image may be the private one of another cluster. Only an image that an operator loaded is for all.
    match pull(PullBehavior::Always).await {
        Ok(pulled) => Ok(pulled),
        Err(error) => Ok(pull(PullBehavior::PreferCached)
            .await
            .ok()
            .filter(|image| image.digest.is_empty())
            .ok_or(error)?),
    }
}

fn host_credentials<'a>(
    shared: &'a Shared,
    state: &TaskState,
    reference: &str,
) -> Option<&'a RegistryCredentials> {
    shared.registry_auth.for_image(reference).filter(|_| !shared.pool.includes(&state.task))
}

/// Returns the runtime's name of a container's image.
pub(super) async fn local_name(
    shared: &Shared,
    state: &TaskState,
    container: &ContainerDefinition,
) -> Result<String, ActionError> {
    let reference = state.image_reference(container);
    let Some(image) = builtin(shared, state, &reference) else { return Ok(reference) };
    match shared.builtin_registry.local_name(state.task.id, &image) {
        Some(local) => Ok(local),
        // The relay has a new port. The layers are still cached.
        None => Ok(pull_builtin(shared, state.task.id, &image).await?.0),
    }
}

/// Returns the image if it comes from the built-in registry. Explicit credentials mean that the host is to be
/// contacted directly: it may be Amazon ECR itself.
fn builtin<'a>(shared: &Shared, state: &TaskState, reference: &'a str) -> Option<Image<'a>> {
    let has_credentials = || {
        host_credentials(shared, state, reference).is_some()
            || container_with_secret(state, reference).is_some()
    };
    shared.builtin_registry.find(reference).filter(|image| image.names_relay() || !has_credentials())
}

/// Containers that share an image share one pull, which uses the secret that any of them names.
fn container_with_secret(state: &TaskState, reference: &str) -> Option<ContainerDefinition> {
    let mut containers = state.containers().into_iter();
    containers.find(|container| container.image == reference && !container.repository_credentials.is_empty())
}

/// Pulls through the relay, and returns the runtime's name of the image with its description.
async fn pull_builtin(
    shared: &Shared,
    task: TaskId,
    image: &Image<'_>,
) -> Result<(String, ImageInfo), ActionError> {
    let registry = &shared.builtin_registry;
    let mut attempts = 1;
    loop {
        let login = registry.login(task).await?;
        let local = registry.authorize(image, &login).await?;
        let _permit = shared.pulls.permit(&local).await;
        let mut session = shared.secrets.masters.connections.clone();
        session.mark_unchanged();
        match shared.runtime.pull(&local, shared.pull_behavior, Some(&login)).await {
            Ok(pulled) => {
                registry.record_pull(task, image, local.clone());
                return Ok((local, pulled));
            }
            // Runtimes resume layers, but not manifests.
            Err(error) if attempts < ATTEMPTS_MAX && session.has_changed().unwrap_or(false) => {
                tracing::info!(image = image.reference, %error, "the master changed during a pull; retrying");
                attempts += 1;
            }
            Err(error) => {
                return Err(
                    RuntimeError::new(error.kind, error.message.replace(&local, image.reference)).into()
                );
            }
        }
    }
}
