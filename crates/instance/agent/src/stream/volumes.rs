//! Lists, creates and deletes the host's shared volumes.

use super::frames::{CallerSender, Outcome};
use crate::engine::{Shared, TaskView, container_id};
use barque_model::TaskStatus;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::volumes_request::Change;
use barque_proto::agent::v1::{NfsDirectory, SharedVolume, VolumesRequest};
use barque_runtime::{RuntimeError, RuntimeErrorKind};
use std::sync::Arc;

/// The exit code for a volume that cannot be deleted because it is in use.
const EXIT_IN_USE: i32 = 1;

pub(super) async fn serve(shared: &Shared, request: VolumesRequest, caller: &CallerSender) -> Outcome {
    let principal = request.caller;
    match request.change {
        None => list(shared, caller).await,
        Some(Change::Create(volume)) => {
            tracing::info!(principal, volume, "creating a shared volume");
            shared.runtime.create_shared_volume(&volume).await?;
            Ok(0)
        }
        Some(Change::Delete(volume)) => {
            tracing::info!(principal, volume, "deleting a shared volume");
            delete(shared, &volume).await
        }
        Some(Change::DeleteDirectory(directory)) => {
            tracing::info!(principal, name = directory.name, "deleting the directory of a file system");
            delete_directory(shared, directory).await
        }
    }
}

async fn list(shared: &Shared, caller: &CallerSender) -> Outcome {
    let mut volumes = shared.runtime.shared_volumes().await?;
    volumes.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    for volume in volumes {
        let live =
            users(shared, &volume.name).into_iter().filter(|task| task.last_status != TaskStatus::Stopped);
        let tasks = live.map(|task| task.id.to_string()).collect();
        let driver = if volume.driver.is_empty() { "local".to_owned() } else { volume.driver };
        caller
            .send(Frame::Volume(SharedVolume { name: volume.name, driver, labels: volume.labels, tasks }))
            .await?;
    }
    Ok(0)
}

async fn delete(shared: &Shared, name: &str) -> Outcome {
    let _exclusive = shared.shared_volumes.write().await;
    let users = users(shared, name);
    if users.iter().any(|task| task.last_status != TaskStatus::Stopped) {
        return Ok(EXIT_IN_USE);
    }
    // The containers of stopped tasks keep their volumes until they are cleaned up. Their logs are retained.
    for task in users {
        for container in &task.containers {
            shared.runtime.remove_container(&container_id(task.id, &container.name)).await?;
        }
    }
    Ok(if shared.runtime.remove_shared_volume(name).await? { 0 } else { EXIT_IN_USE })
}

async fn delete_directory(shared: &Shared, directory: NfsDirectory) -> Outcome {
    let failed = |cause: String| RuntimeError::new(RuntimeErrorKind::Unavailable, cause);

    let file_systems =
        shared.file_systems.as_ref().ok_or_else(|| failed("the host has no writable tmpfs".into()))?;
    file_systems.delete(directory).await.map_err(|error| failed(error.to_string()))?;
    Ok(0)
}

/// Returns the tasks that name a volume, including stopped ones.
pub(super) fn users(shared: &Shared, name: &str) -> Vec<Arc<TaskView>> {
    let mut tasks = shared.views.all();
    tasks.retain(|task| shared.task_volumes.uses(task, name));
    tasks
}
