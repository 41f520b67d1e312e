//! The program that an agent is, where it is one of its own.

use crate::error::ProviderError;
use std::path::Path;
use tempfile::TempPath;

/// What operators want of that program. An agent that shares its process with others has none.
#[async_trait::async_trait]
pub trait Program: std::fmt::Debug + Send + Sync + 'static {
    /// How it is: texts by the names of files, such as `agent.log`.
    async fn report(&self) -> Vec<(String, Vec<u8>)>;

    /// Where another program is written that is to come in its place.
    fn directory(&self) -> &Path;

    /// Looks at a program that was written there.
    ///
    /// # Errors
    /// Why it cannot be the agent of this machine, for people.
    async fn examine(&self, file: &Path) -> Result<Candidate, ProviderError>;

    /// Ends the agent, and begins again with the program in `file`; with the old one if that reaches no master. The instance
    /// tells by its attribute `barque.agent-update` how it went with the update of this id.
    fn replace(&self, file: TempPath, update: String);
}

/// A program that could be the agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// Its version.
    pub version: String,
    /// It is the very program that runs.
    pub is_same: bool,
}
