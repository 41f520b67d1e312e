//! `[timeouts]` of an agent's file.

use super::error::ConfigError;
use super::span::{Span, at_least};
use barque_agent::AgentConfig;
use barque_image::PullOptions;
use barque_runtime_docker::Deadlines;
use serde::{Deserialize, Serialize};

/// How long things may take that others do: containers, registries. What is not set is as with ECS's agent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct TimeoutTable {
    /// Between the polite signal and the other one, for containers that say nothing themselves.
    #[serde(skip_serializing_if = "Option::is_none")]
    stop: Option<Span>,
    /// Creating a container.
    #[serde(skip_serializing_if = "Option::is_none")]
    create: Option<Span>,
    /// Starting a container.
    #[serde(skip_serializing_if = "Option::is_none")]
    start: Option<Span>,
    /// Pulling an image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pull: Option<Span>,
    /// A pull during which nothing comes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pull_inactivity: Option<Span>,
    /// Asking a registry what an image consists of.
    #[serde(skip_serializing_if = "Option::is_none")]
    manifest: Option<Span>,
}

impl TimeoutTable {
    /// What the agent itself waits for.
    ///
    /// # Errors
    /// A sentence that says which time cannot be, as with all of them.
    pub(super) fn of_agent(&self, to: &mut AgentConfig) -> Result<(), ConfigError> {
        to.stop_timeout = at_least(1, "timeouts.stop", self.stop, to.stop_timeout)?;
        to.create_timeout = at_least(1, "timeouts.create", self.create, to.create_timeout)?;
        to.start_timeout = at_least(1, "timeouts.start", self.start, to.start_timeout)?;
        to.pull_timeout = at_least(1, "timeouts.pull", self.pull, to.pull_timeout)?;
        Ok(())
    }

    pub(super) fn of_pulls(&self, to: &mut PullOptions) -> Result<(), ConfigError> {
        to.deadline = at_least(1, "timeouts.pull", self.pull, to.deadline)?;
        to.inactivity = at_least(1, "timeouts.pull_inactivity", self.pull_inactivity, to.inactivity)?;
        to.manifest_deadline = at_least(1, "timeouts.manifest", self.manifest, to.manifest_deadline)?;
        Ok(())
    }

    pub(super) fn of_engine(&self, to: &mut Deadlines) -> Result<(), ConfigError> {
        to.create = at_least(1, "timeouts.create", self.create, to.create)?;
        to.start = at_least(1, "timeouts.start", self.start, to.start)?;
        to.pull = at_least(1, "timeouts.pull", self.pull, to.pull)?;
        to.pull_inactivity =
            at_least(1, "timeouts.pull_inactivity", self.pull_inactivity, to.pull_inactivity)?;
        Ok(())
    }
}
