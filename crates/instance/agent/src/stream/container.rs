//! Resolves the running container that a stream targets.

use super::error::StreamError;
use crate::engine::{ContainerView, Shared, container_id};
use barque_model::TaskId;
use barque_runtime::ContainerId;

/// A running container.
pub(super) struct RunningContainer<'a> {
    shared: &'a Shared,
    task: TaskId,
    name: String,
}

impl<'a> RunningContainer<'a> {
    /// Selects the named container or, if the name is empty, the only container or the first essential one.
    pub(super) fn find(shared: &'a Shared, task: &str, requested_name: &str) -> Result<Self, StreamError> {
        let task: TaskId = task.parse().map_err(|_| StreamError::InvalidTaskId(task.to_owned()))?;
        let view = shared.views.get(task);
        let view = view.ok_or(StreamError::TaskNotFound(task))?;
        Ok(Self { shared, task, name: select_container(&view.containers, requested_name)? })
    }

    pub(super) fn id(&self) -> ContainerId {
        container_id(self.task, &self.name)
    }

    pub(super) async fn wait_for_exit(&self) {
        self.shared.views.wait_for_exit(self.task, &self.name).await;
    }

    /// Returns the error message for streams that are still open when the container exits.
    pub(super) fn exit_message(&self) -> StreamError {
        StreamError::ContainerExited { task: self.task, name: self.name.clone() }
    }
}

fn select_container(containers: &[ContainerView], requested_name: &str) -> Result<String, StreamError> {
    let container = find_container(containers, requested_name)?;

    let name = container.name.clone();
    if container.is_running { Ok(name) } else { Err(StreamError::ContainerNotRunning(name)) }
}

/// Selects a container as [`RunningContainer::find`] does, whether or not it is running.
pub(super) fn find_container<'a>(
    containers: &'a [ContainerView],
    requested_name: &str,
) -> Result<&'a ContainerView, StreamError> {
    let found = match (requested_name, containers) {
        ("", [only]) => Some(only),
        ("", _) => containers.iter().find(|container| container.essential),
        (name, _) => containers.iter().find(|container| container.name == name),
    };

    found.ok_or_else(|| {
        let known = containers.iter().map(|container| container.name.clone()).collect();
        StreamError::ContainerNotFound { name: requested_name.to_owned(), known }
    })
}
