//! Selects where the checkpoint is stored.

use super::MemoryCheckpoint;
use std::path::PathBuf;

/// Where an agent persists its identity and its tasks.
#[derive(Debug, Clone)]
pub enum StateLocation {
    /// A directory used only by this agent, created if missing (`ECS_DATADIR`).
    Directory(PathBuf),
    /// In memory, for simulated fleets. Keep a clone to restart the agent with the same state.
    Memory(MemoryCheckpoint),
}

impl StateLocation {
    /// Returns the directory's path without symbolic links, as required for mounting its contents into a
    /// container.
    pub(crate) fn mountable_dir(&self) -> Option<PathBuf> {
        let Self::Directory(dir) = self else { return None };
        dir.canonicalize().or_else(|_| std::path::absolute(dir)).ok()
    }
}
