//! The container that a caller wants to reach into, for as long as it runs.

use super::error::StreamError;
use crate::engine::{ContainerView, Shared, container_id};
use barque_model::TaskId;
use barque_runtime::ContainerId;

/// A running container.
pub(super) struct Running<'a> {
    shared: &'a Shared,
    task: TaskId,
    name: String,
}

impl<'a> Running<'a> {
    /// The container that is meant: the one named, else the only one, else the first essential one.
    pub(super) fn find(shared: &'a Shared, task: &str, named: &str) -> Result<Self, StreamError> {
        let task: TaskId = task.parse().map_err(|_| StreamError::InvalidTaskId(task.to_owned()))?;
        let view = shared.views.get(task);
        let view = view.ok_or(StreamError::TaskNotFound(task))?;
        Ok(Self { shared, task, name: choose(&view.containers, named)? })
    }

    pub(super) fn id(&self) -> ContainerId {
        container_id(self.task, &self.name)
    }

    pub(super) async fn until_ended(&self) {
        self.shared.views.until_ended(self.task, &self.name).await;
    }

    /// What is said to whoever is still inside when it ends.
    pub(super) fn has_ended(&self) -> StreamError {
        StreamError::ContainerExited { task: self.task, name: self.name.clone() }
    }
}

fn choose(containers: &[ContainerView], named: &str) -> Result<String, StreamError> {
    let found = match (named, containers) {
        ("", [only]) => Some(only),
        ("", _) => containers.iter().find(|container| container.essential),
        (name, _) => containers.iter().find(|container| container.name == name),
    };
    match found {
        Some(container) if container.is_running => Ok(container.name.clone()),
        Some(container) => Err(StreamError::ContainerNotRunning(container.name.clone())),
        None => {
            let known = containers.iter().map(|container| container.name.clone()).collect();
            Err(StreamError::ContainerNotFound { name: named.to_owned(), known })
        }
    }
}
