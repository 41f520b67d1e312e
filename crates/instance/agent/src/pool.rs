//! Which of this host's tasks belong to the Fargate pool.
//!
//! Any cluster can send such a task, so it runs under the untrusted policy, and gets nothing that the operator has
//! configured for the host's own cluster: secrets, the wildcard role, registry credentials or cached images.

use crate::config::AgentConfig;
use barque_model::{LaunchType, Task, attribute, fargate};

/// This host's part in the pool.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Pool {
    /// Whether the host was launched for one `FARGATE` task at a time, and so is not shared.
    is_dedicated: bool,
}

impl Pool {
    pub(crate) fn new(config: &AgentConfig) -> Self {
        let group = config.attributes.iter().find(|each| each.name == attribute::INSTANCE_GROUP);
        Self { is_dedicated: group.and_then(|group| group.value.as_deref()).is_some_and(fargate::is_group) }
    }

    /// Returns whether a task was placed on this host as a member of the pool.
    pub(crate) fn includes(self, task: &Task) -> bool {
        task.launch_type == LaunchType::Fargate && !self.is_dedicated
    }
}
