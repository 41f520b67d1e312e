//! Errors when opening storage, and fatal errors at run time.

use std::io;
use std::path::{Path, PathBuf};

/// An error opening a data directory. The directory is left unchanged.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process holds the directory's lock. Retry, or stop that process.
    #[error(
        "{dir} is still locked by another process after {waited_ms} ms: stop that process, or choose another data directory"
    )]
    Locked {
        /// Path of the directory.
        dir: PathBuf,
        /// Time spent waiting for the lock, in milliseconds.
        waited_ms: u64,
    },
    /// The directory belongs to another node or cluster.
    #[error(
        "{file} belongs to node {found_node_id} of cluster {found_cluster_id:?}, not to node \
         {node_id} of cluster {cluster_id:?}: use the correct data directory, or start this master \
         with an empty one so that it rejoins automatically"
    )]
    Foreign {
        /// Path of the owner file.
        file: PathBuf,
        /// Node ID recorded in the directory.
        found_node_id: u64,
        /// Cluster ID recorded in the directory.
        found_cluster_id: String,
        /// Configured node ID.
        node_id: u64,
        /// Configured cluster ID.
        cluster_id: String,
    },
    /// The directory is in a format that this build no longer reads.
    #[error(
        "the data directory {data_dir} is in format {version}, which is no longer supported. Nothing was \
         changed: use the build of Barque that wrote it, or create a new installation in an empty directory"
    )]
    DroppedFormat {
        /// Path of the data directory.
        data_dir: PathBuf,
        /// Layout version recorded in the directory.
        version: u32,
    },
    /// Acknowledged data can no longer be read. The node must not vote or serve from this directory.
    #[error(
        "{file} is damaged at byte {offset}: {reason}. The other masters hold the data: move `raft` \
         out of the data directory and restart this master so that it rejoins automatically, or \
         replace it with a new master (`barque master replace`)"
    )]
    Corrupt {
        /// The corrupt file, or the directory if no single file can be identified.
        file: PathBuf,
        /// Byte offset in the file.
        offset: u64,
        /// Description of the corruption.
        reason: String,
    },
    /// There is a gap between the newest readable snapshot and the start of the log.
    #[error(
        "{dir}: the log begins after entry {purged_index}, but {snapshot}. The other masters hold the \
         data: move `raft` out of the data directory and restart this master so that it rejoins \
         automatically, or replace it with a new master (`barque master replace`)"
    )]
    SnapshotMissing {
        /// The snapshot directory.
        dir: PathBuf,
        /// Index of the last purged entry.
        purged_index: u64,
        /// Description of the available snapshots.
        snapshot: String,
    },
    /// A file system operation failed.
    #[error("{path}: {source}")]
    Io {
        /// The path that was accessed.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// The log engine reported an error.
    #[error("{dir}: {reason}")]
    Engine {
        /// The log directory.
        dir: PathBuf,
        /// The engine's message.
        reason: String,
    },
}

impl OpenError {
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self + '_ {
        move |source| Self::Io { path: path.to_owned(), source }
    }
}

/// The log could not be written or synced. The on-disk state is now unknown, so the node halts and the
/// process must exit. The operation is never retried, because a second fsync can succeed without writing what
/// the first one lost.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "failed to write the log in {dir}: {reason}. The node has stopped; restart it when the disk is healthy"
)]
pub struct Fatal {
    /// The log directory.
    pub dir: PathBuf,
    /// The underlying error message.
    pub reason: String,
}

/// The state machine cannot continue, for example after an unknown command or a broken invariant. The node
/// halts, because skipping an entry would make it diverge from its peers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Halt {
    /// Message for the operator, with the cause and the remedy.
    pub reason: String,
}

impl Halt {
    /// Creates a halt with the given reason.
    pub fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into() }
    }
}
