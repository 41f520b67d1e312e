//! Removes all of a stopped agent's tasks, for `barque uninstall` and `barque dev --delete`.

use super::{AgentFile, driver, stop_on_exit};
use crate::error::Error;
use barque_runtime::TaskKey;
use std::collections::BTreeSet;

/// Stops the proxy and the containers, and removes their sandboxes. Images stay. Returns the number of tasks.
///
/// # Errors
///
/// Returns an error if the runtime cannot be opened or fails to remove a task.
pub async fn remove_tasks(config: &AgentFile) -> Result<usize, Error> {
    crate::proxy::stop(config).await;
    let (runtime, _) = driver(config).await?;
    let mut tasks: BTreeSet<TaskKey> =
        runtime.list().await?.into_iter().map(|container| container.id.task).collect();
    // A sandbox of the `oci` runtime may have no containers.
    let sandboxes = std::fs::read_dir(config.data_dir.join("oci/tasks")).into_iter().flatten().flatten();
    tasks.extend(sandboxes.filter_map(|entry| entry.file_name().into_string().ok()).map(TaskKey));
    if let Err(error) = stop_on_exit::stop_all(runtime.as_ref()).await {
        eprintln!("warning: failed to stop the containers gracefully: {error}");
    }
    for task in &tasks {
        runtime.remove_sandbox(task).await?;
        barque_agent::remove_secret_files(task);
    }
    Ok(tasks.len())
}
