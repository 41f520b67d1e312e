//! What is "inside" a simulated container for those who copy files and connect to ports: enough to try what carries their bytes.
//!
//! A container has files of its own in a directory that comes with the first question for them, empty. It listens on the ports that it
//! maps, and says back what it is told.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use barque_files::FilesError;
use barque_runtime::{ContainerId, ContainerState, RuntimeError, RuntimeErrorKind};
use tempfile::TempDir;
use tokio::io::DuplexStream;

use super::SimRuntime;
use super::instance::Container;

/// Bytes that may be under way in one direction.
const UNDER_WAY_MAX: usize = 64 * 1024;

impl SimRuntime {
    /// Looks at a running container.
    pub(super) fn inside<T>(
        &self,
        id: &ContainerId,
        look: impl FnOnce(&mut Container) -> T,
    ) -> Result<T, RuntimeError> {
        self.change(|machine| {
            machine.container(id)?;
            let container = machine.containers.get_mut(id);
            let running = container.filter(|it| matches!(it.state, ContainerState::Running { .. }));
            let message = || format!("container {id} does not run");
            running
                .map(look)
                .ok_or_else(|| RuntimeError::new(RuntimeErrorKind::CannotStartContainer, message()))
        })
    }

    /// The root directory of a running container, and what keeps it.
    pub(super) fn root(&self, id: &ContainerId) -> Result<(OwnedFd, Arc<TempDir>), FilesError> {
        let files = self.inside(id, |container| match &container.files {
            Some(files) => Ok(Arc::clone(files)),
            None => TempDir::with_prefix("barque-sim-").map(|made| {
                let made = Arc::new(made);
                container.files = Some(Arc::clone(&made));
                made
            }),
        });
        let files = files.map_err(|error| FilesError::Refused(error.message))?;
        let files = files.map_err(|error| FilesError::Refused(error.to_string()))?;
        let root = std::fs::File::open(files.path()).map_err(|error| FilesError::at(files.path(), error))?;
        Ok((root.into(), files))
    }

    /// Connects to a port of a running container.
    pub(super) fn dial(&self, id: &ContainerId, port: u16) -> io::Result<DuplexStream> {
        let listens = self.inside(id, |container| container.listens(port));
        if !listens.map_err(|error| io::Error::other(error.message))? {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let (ours, theirs) = tokio::io::duplex(UNDER_WAY_MAX);
        let cancel = self.cancel.clone();
        self.tasks.spawn(async move {
            let (mut heard, mut said) = tokio::io::split(theirs);
            // Whoever breaks it off has heard enough.
            let _broken = cancel.run_until_cancelled(tokio::io::copy(&mut heard, &mut said)).await;
        });
        Ok(ours)
    }
}
