//! What can go wrong: while opening, and for good.

use std::io;
use std::path::{Path, PathBuf};

/// Why a data directory cannot be opened. Nothing was changed in it.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process uses the directory, or one that was killed is not gone yet. Try again, or stop the other.
    #[error(
        "{dir} is still locked by another process after {waited_ms} ms: stop that process, or choose another data directory"
    )]
    Locked {
        /// The directory.
        dir: PathBuf,
        /// How long the lock was tried, in milliseconds.
        waited_ms: u64,
    },
    /// The directory belongs to another node or cluster.
    #[error(
        "{file} belongs to node {found_node_id} of cluster {found_cluster_id:?}, not to node {node_id} of cluster {cluster_id:?}: choose the right data directory, or start this master with an empty one, and it rejoins by itself"
    )]
    Foreign {
        /// The file that says so.
        file: PathBuf,
        /// Whose directory it is.
        found_node_id: u64,
        /// Whose directory it is.
        found_cluster_id: String,
        /// Who asked.
        node_id: u64,
        /// Who asked.
        cluster_id: String,
    },
    /// Something that had been acknowledged can no longer be read. The node must not vote or serve from it.
    #[error(
        "{file} is damaged at byte {offset}: {reason}. The other masters hold the data: move `raft` out of the data directory and start this master again, and it rejoins by itself; or give its place to a new master (`barque master replace`)"
    )]
    Corrupt {
        /// The damaged file, or the directory if no single file can be named.
        file: PathBuf,
        /// Where in the file, in bytes.
        offset: u64,
        /// What does not fit.
        reason: String,
    },
    /// The log begins after the newest readable snapshot ends.
    #[error(
        "{dir}: the log begins after entry {purged_index}, but {snapshot}. The other masters hold the data: move `raft` out of the data directory and start this master again, and it rejoins by itself; or give its place to a new master (`barque master replace`)"
    )]
    SnapshotMissing {
        /// The snapshot directory.
        dir: PathBuf,
        /// Index of the last entry that is no longer in the log.
        purged_index: u64,
        /// What there is instead.
        snapshot: String,
    },
    /// The file system refuses.
    #[error("{path}: {source}")]
    Io {
        /// What was accessed.
        path: PathBuf,
        /// Why it failed.
        #[source]
        source: io::Error,
    },
    /// The log engine refuses for a reason of its own.
    #[error("{dir}: {reason}")]
    Engine {
        /// The log directory.
        dir: PathBuf,
        /// What it says.
        reason: String,
    },
}

impl OpenError {
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self + '_ {
        move |source| Self::Io { path: path.to_owned(), source }
    }
}

/// The log could not be written or synced. What is on disk is unknown from here on: the node stops, and the process
/// must end. Never retried, because a second fsync can succeed without having written what the first one lost.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot write the log in {dir}: {reason}. The node has stopped; restart it when the disk is well")]
pub struct Fatal {
    /// The log directory.
    pub dir: PathBuf,
    /// What the disk said.
    pub reason: String,
}

/// The state machine cannot go on: an unknown command, a broken invariant. The node stops loudly, because skipping
/// an entry would make it differ from its peers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Halt {
    /// For people: what happened and what to do.
    pub reason: String,
}

impl Halt {
    /// A halt with this reason.
    pub fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into() }
    }
}
