//! Simulated file and port access, sufficient for testing the code that relays the data.
//!
//! A container's files live in a temporary directory that is created empty on first access. The container
//! runs an echo server on each mapped port.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use barque_files::FilesError;
use barque_runtime::{ContainerId, ContainerState, RuntimeError, RuntimeErrorKind};
use tempfile::TempDir;
use tokio::io::DuplexStream;

use super::SimRuntime;
use super::instance::Container;

/// Buffer size for each direction of a connection.
const BUFFER_BYTES: usize = 64 * 1024;

impl SimRuntime {
    /// Calls `action` with a running container.
    pub(super) fn with_running<T>(
        &self,
        id: &ContainerId,
        action: impl FnOnce(&mut Container) -> T,
    ) -> Result<T, RuntimeError> {
        self.update(|host| {
            host.container(id)?;
            let container = host.containers.get_mut(id);
            let running =
                container.filter(|container| matches!(container.state, ContainerState::Running { .. }));
            let message = || format!("container {id} is not running");
            running
                .map(action)
                .ok_or_else(|| RuntimeError::new(RuntimeErrorKind::CannotStartContainer, message()))
        })
    }

    /// Returns the root directory of a running container and the guard that keeps it from being deleted.
    pub(super) fn root(&self, id: &ContainerId) -> Result<(OwnedFd, Arc<TempDir>), FilesError> {
        let files = self.with_running(id, |container| match &container.files {
            Some(files) => Ok(Arc::clone(files)),
            None => TempDir::with_prefix("barque-sim-").map(|directory| {
                let directory = Arc::new(directory);
                container.files = Some(Arc::clone(&directory));
                directory
            }),
        });
        let files = files.map_err(|error| FilesError::Rejected(error.message))?;
        let files = files.map_err(|error| FilesError::Rejected(error.to_string()))?;
        let root = std::fs::File::open(files.path()).map_err(|error| FilesError::at(files.path(), error))?;
        Ok((root.into(), files))
    }

    /// Connects to a port of a running container.
    pub(super) fn dial(&self, id: &ContainerId, port: u16) -> io::Result<DuplexStream> {
        let listens = self.with_running(id, |container| container.listens(port));
        if !listens.map_err(|error| io::Error::other(error.message))? {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let (client, server) = tokio::io::duplex(BUFFER_BYTES);
        let cancel = self.cancel.clone();
        self.tasks.spawn(async move {
            let (mut reader, mut writer) = tokio::io::split(server);
            // An error only means that the client disconnected.
            let _ignored = cancel.run_until_cancelled(tokio::io::copy(&mut reader, &mut writer)).await;
        });
        Ok(client)
    }
}
