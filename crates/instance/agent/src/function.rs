//! Runs the tasks of Lambda functions.
//!
//! ```text
//! master --stream--> stream::function --> Slot <-- endpoint::runtime_api <--HTTP-- the function's runtime
//! ```
//!
//! **Invariants**
//! - A task serves one invocation at a time, whichever masters send them: see [`Slot`].
//! - Only a function's own container can receive its invocations, because the listener identifies the caller.
//! - Unpacking code writes only below the task's directory, and is bounded in bytes and files.

mod slot;
mod unpack;

pub(crate) use slot::{Invocation, Outcome, Slot, error_document};

use crate::checkpoint::TaskState;
use crate::config::AgentConfig;
use crate::engine::{TaskView, container_id};
use crate::task_client::{InitializationError, TaskClient};
use barque_model::TaskId;
use barque_model::function::{CONTAINER, is_function_task};
use barque_proto::agent::v1::GetFunctionPackageResponse;
use barque_runtime::{ContainerSpec, METADATA_ADDR, Mount, MountSource, Runtime};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::fs;
use tokio::io::AsyncWriteExt;
use tonic::Streaming;

/// The directory in which a container finds its function's code.
const CODE_PATH: &str = "/var/task";
const SIGKILL: i32 = 9;

/// A function's code could not be installed.
#[derive(Debug, thiserror::Error)]
enum CodeError {
    #[error("the download was interrupted: {}", .0.message())]
    Download(#[from] tonic::Status),
    #[error("this agent has no data directory")]
    NoDirectory,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Unpack(#[from] unpack::UnpackError),
}

/// The code and the invocations of an agent's function tasks.
#[derive(Default)]
pub(crate) struct Functions {
    /// Holds one directory of code per task.
    root: Option<PathBuf>,
    slots: Mutex<BTreeMap<TaskId, Arc<Slot>>>,
}

impl Functions {
    pub(crate) fn new(config: &AgentConfig) -> Self {
        Self { root: config.state.mountable_dir().map(|dir| dir.join("functions")), slots: Mutex::default() }
    }

    /// Returns the slot of a task, or `None` if the task runs no function.
    pub(crate) fn slot(&self, view: &TaskView) -> Option<Arc<Slot>> {
        let is_function = is_function_task(&view.state.task, &view.state.definition);
        is_function.then(|| Arc::clone(self.slots.lock().entry(view.id).or_default()))
    }

    /// Adds the environment and the code of a function to its container. Other containers are left unchanged.
    pub(crate) async fn prepare_container(
        &self,
        masters: &TaskClient,
        container: &mut ContainerSpec,
        state: &TaskState,
    ) -> Result<(), InitializationError> {
        if !is_function_task(&state.task, &state.definition) {
            return Ok(());
        }
        let failed = |cause: &dyn std::fmt::Display| {
            InitializationError::Refused(format!("Failed to install the function's code: {cause}"))
        };
        let mut package = masters.function_package(state.task.id).await.map_err(|error| failed(&error))?;
        let first = package.message().await.map_err(|status| failed(&status.message()))?;
        let variables = first.unwrap_or_default().environment;
        let stream = format!("$LATEST/{CONTAINER}/{}", state.task.id);
        let own = [
            ("AWS_LAMBDA_RUNTIME_API", METADATA_ADDR.to_string()),
            ("AWS_LAMBDA_LOG_STREAM_NAME", stream),
            ("AWS_EXECUTION_ENV", "AWS_Lambda_Image".to_owned()),
            // The role's credentials are valid only at the masters, to which the agent relays calls.
        ];
        container.environment.extend(own.map(|(name, value)| (name.to_owned(), value)));
        container.secret_names.extend(variables.keys().cloned());
        container.environment.extend(variables);
        let code = self.install(state.task.id, package).await.map_err(|error| failed(&error))?;
        container.mounts.extend(code.map(|directory| Mount {
            source: MountSource::Host(directory),
            container_path: CODE_PATH.to_owned(),
            read_only: true,
        }));
        Ok(())
    }

    /// Downloads and unpacks the zip file, if the package has one, and returns its directory.
    async fn install(
        &self,
        task: TaskId,
        mut package: Streaming<GetFunctionPackageResponse>,
    ) -> Result<Option<PathBuf>, CodeError> {
        let Some(first) = package.message().await? else { return Ok(None) };
        let root = self.root.as_ref().ok_or(CodeError::NoDirectory)?;
        let directory = root.join(task.to_string());
        // The creation of a container may be repeated, and the first one may already have mounted the code.
        if fs::try_exists(directory.join("code")).await? {
            return Ok(Some(directory.join("code")));
        }
        remove_directory(&directory).await?;
        fs::create_dir_all(&directory).await?;
        // The code is readable by any user of the container, so the parent keeps other host users out.
        fs::set_permissions(root, Permissions::from_mode(0o700)).await?;
        let mut archive = fs::File::from_std(tempfile::tempfile_in(&directory)?);
        archive.write_all(&first.code).await?;
        while let Some(part) = package.message().await? {
            archive.write_all(&part.code).await?;
        }
        archive.flush().await?;
        let archive = archive.into_std().await;
        let partial = directory.join("partial");
        let unpacked = tokio::task::spawn_blocking(move || unpack::unpack(archive, &partial));
        unpacked.await.map_err(io::Error::other)??;
        fs::rename(directory.join("partial"), directory.join("code")).await?;
        Ok(Some(directory.join("code")))
    }

    /// Removes the code of a task that has stopped.
    pub(crate) async fn remove_code(&self, task: TaskId) {
        if let Some(root) = &self.root
            && let Err(error) = remove_directory(&root.join(task.to_string())).await
        {
            tracing::warn!(%error, %task, "failed to remove a function's code");
        }
    }

    /// Removes everything that remains of a task.
    pub(crate) async fn remove_task(&self, task: TaskId) {
        self.slots.lock().remove(&task);
        self.remove_code(task).await;
    }
}

/// Kills a function's container, which stops its task. As on AWS, the runtime receives no warning.
pub(crate) async fn kill(runtime: &dyn Runtime, task: TaskId) {
    if let Err(error) = runtime.signal_container(&container_id(task, CONTAINER), SIGKILL).await {
        tracing::debug!(%task, %error, "failed to kill a function's container");
    }
}

async fn remove_directory(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory).await {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}
