//! The `[timeouts]` table of the agent configuration file.

use super::error::ConfigError;
use super::span::{Span, at_least};
use barque_agent::AgentConfig;
use barque_image::PullOptions;
use barque_runtime_docker::Timeouts;
use serde::{Deserialize, Serialize};

/// Timeouts for container and registry operations. Defaults match the ECS agent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TimeoutTable {
    /// Time between the stop signal and `SIGKILL`, unless the container definition sets one.
    #[serde(skip_serializing_if = "Option::is_none")]
    stop: Option<Span>,
    /// Timeout for creating a container.
    #[serde(skip_serializing_if = "Option::is_none")]
    create: Option<Span>,
    /// Timeout for starting a container.
    #[serde(skip_serializing_if = "Option::is_none")]
    start: Option<Span>,
    /// Timeout for pulling an image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pull: Option<Span>,
    /// Timeout for a pull that receives no data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pull_inactivity: Option<Span>,
    /// Timeout for fetching an image manifest.
    #[serde(skip_serializing_if = "Option::is_none")]
    manifest: Option<Span>,
}

impl TimeoutTable {
    /// Applies the timeouts that the agent itself enforces.
    ///
    /// # Errors
    ///
    /// Returns an error if a timeout is shorter than 1 s, as do the other methods of this type.
    pub(super) fn apply_to_agent(&self, config: &mut AgentConfig) -> Result<(), ConfigError> {
        config.stop_timeout = at_least(1, "timeouts.stop", self.stop, config.stop_timeout)?;
        config.create_timeout = at_least(1, "timeouts.create", self.create, config.create_timeout)?;
        config.start_timeout = at_least(1, "timeouts.start", self.start, config.start_timeout)?;
        config.pull_timeout = at_least(1, "timeouts.pull", self.pull, config.pull_timeout)?;
        Ok(())
    }

    pub(super) fn apply_to_pulls(&self, options: &mut PullOptions) -> Result<(), ConfigError> {
        options.timeout = at_least(1, "timeouts.pull", self.pull, options.timeout)?;
        options.inactivity_timeout =
            at_least(1, "timeouts.pull_inactivity", self.pull_inactivity, options.inactivity_timeout)?;
        options.manifest_timeout = at_least(1, "timeouts.manifest", self.manifest, options.manifest_timeout)?;
        Ok(())
    }

    pub(super) fn apply_to_docker(&self, deadlines: &mut Timeouts) -> Result<(), ConfigError> {
        deadlines.create = at_least(1, "timeouts.create", self.create, deadlines.create)?;
        deadlines.start = at_least(1, "timeouts.start", self.start, deadlines.start)?;
        deadlines.pull = at_least(1, "timeouts.pull", self.pull, deadlines.pull)?;
        deadlines.pull_inactivity =
            at_least(1, "timeouts.pull_inactivity", self.pull_inactivity, deadlines.pull_inactivity)?;
        Ok(())
    }
}
