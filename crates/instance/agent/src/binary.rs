//! Access to the agent's binary when the agent runs as a standalone process.

use crate::error::ProviderError;
use std::path::Path;
use tempfile::TempPath;

/// Operator actions on the agent's binary. Not available for an agent embedded in another process.
#[async_trait::async_trait]
pub trait AgentBinary: std::fmt::Debug + Send + Sync + 'static {
    /// Returns diagnostic files as pairs of name (such as `agent.log`) and contents.
    async fn report(&self) -> Vec<(String, Vec<u8>)>;

    /// Returns the directory in which a replacement binary is staged.
    fn directory(&self) -> &Path;

    /// Validates a staged binary.
    ///
    /// # Errors
    ///
    /// Returns a human-readable reason if the binary cannot run as this host's agent.
    async fn validate(&self, file: &Path) -> Result<Candidate, ProviderError>;

    /// Restarts the agent with the binary in `file`, rolling back if the new agent cannot reach a master. The
    /// instance attribute `barque.agent-update` reports the outcome under the ID `update`.
    fn replace(&self, file: TempPath, update: String);
}

/// A validated replacement binary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// The binary's version.
    pub version: String,
    /// Whether it is identical to the running binary.
    pub is_same: bool,
}
