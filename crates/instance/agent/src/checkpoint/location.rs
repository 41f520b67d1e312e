//! Selects where the checkpoint is stored.

use super::MemoryCheckpoint;
use std::path::PathBuf;

/// Where an agent remembers its identity and its tasks.
#[derive(Debug, Clone)]
pub enum StateLocation {
    /// A directory of this agent alone; made if it is missing (`ECS_DATADIR`).
    Directory(PathBuf),
    /// Memory: for simulated fleets. Whoever keeps the value can start the agent again with what it knew.
    Memory(MemoryCheckpoint),
}

impl StateLocation {
    /// The directory by the path by which something in it can be mounted into a container: one without links.
    pub(crate) fn mountable(&self) -> Option<PathBuf> {
        let Self::Directory(dir) = self else { return None };
        dir.canonicalize().or_else(|_| std::path::absolute(dir)).ok()
    }
}
