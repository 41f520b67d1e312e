//! Suspends and resumes the processes of a container.

use barque_runtime::{ContainerId, RuntimeError, RuntimeErrorKind};

use super::engine::Engine;
use super::failure::{failure, with_timeout};

pub(super) async fn pause(engine: &Engine, id: &ContainerId) -> Result<(), RuntimeError> {
    let Some(runtime_id) = find(engine, id, false).await? else { return Ok(()) };

    let call = engine.client.pause_container(&runtime_id);
    let paused = with_timeout(engine.config.timeouts.signal, "paused", call).await?;
    paused.map_err(|error| failure(RuntimeErrorKind::Unavailable, &error))
}

pub(super) async fn resume(engine: &Engine, id: &ContainerId) -> Result<(), RuntimeError> {
    let runtime_id = match find(engine, id, true).await {
        Ok(Some(runtime_id)) => runtime_id,
        Err(error) if error.kind != RuntimeErrorKind::NotFound => return Err(error),
        Ok(None) | Err(_) => return Ok(()),
    };

    let call = engine.client.unpause_container(&runtime_id);
    let resumed = with_timeout(engine.config.timeouts.signal, "resumed", call).await?;
    resumed.map_err(|error| failure(RuntimeErrorKind::Unavailable, &error))
}

/// Returns the container's Docker ID if it is in the given state. The Docker Engine rejects a repeated request.
async fn find(engine: &Engine, id: &ContainerId, is_paused: bool) -> Result<Option<String>, RuntimeError> {
    let container = engine.inspect(id).await?;
    let paused = container.state.and_then(|state| state.paused).unwrap_or_default();
    Ok(container.id.filter(|_| paused == is_paused))
}
