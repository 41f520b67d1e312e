//! The container that a caller wants to reach into, for as long as it runs.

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
    pub(super) fn find(shared: &'a Shared, task: &str, named: &str) -> Result<Self, String> {
        let task: TaskId = task.parse().map_err(|_| format!("{task} is no task id"))?;
        let view = shared.views.get(task);
        let view = view.ok_or_else(|| format!("task {task} is not on this instance (any more)"))?;
        Ok(Self { shared, task, name: choose(&view.containers, named)? })
    }

    pub(super) fn id(&self) -> ContainerId {
        container_id(self.task, &self.name)
    }

    pub(super) async fn until_ended(&self) {
        self.shared.views.until_ended(self.task, &self.name).await;
    }

    /// What is said to whoever is still inside when it ends.
    pub(super) fn has_ended(&self) -> String {
        format!("container {} of task {} has ended", self.name, self.task)
    }
}

fn choose(containers: &[ContainerView], named: &str) -> Result<String, String> {
    let found = match (named, containers) {
        ("", [only]) => Some(only),
        ("", _) => containers.iter().find(|container| container.essential),
        (name, _) => containers.iter().find(|container| container.name == name),
    };
    match found {
        Some(container) if container.is_running => Ok(container.name.clone()),
        Some(container) => Err(format!("container {} does not run", container.name)),
        None => {
            let names: Vec<&str> = containers.iter().map(|container| container.name.as_str()).collect();
            Err(format!("the task has no container {named}: it has {}", names.join(", ")))
        }
    }
}
