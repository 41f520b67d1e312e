//! Errors of a volume's export or import.

use barque_files::FilesError;
use barque_runtime::RuntimeError;
use std::io;

#[derive(Debug, thiserror::Error)]
pub(in crate::stream) enum ArchiveError {
    #[error("this agent has no data directory, so it cannot transfer volumes")]
    Unsupported,
    #[error(
        "the instance already has a volume {0}: delete it with `barque volume rm`, or choose another instance"
    )]
    Exists(String),
    #[error("another backup or restore of {0} is in progress: try again when it has ended")]
    Busy(String),
    #[error("a container still uses {0}: try again when it has stopped")]
    InUse(String),
    #[error("a task that uses {0} started or stopped during the copy: try again")]
    WritersChanged(String),
    #[error("failed to pause the container {container}: {}: stop its task, and back up again", source.message)]
    Pause { container: String, source: RuntimeError },
    #[error(
        "the copy took longer than the {0} s for which tasks may be paused: keep the volume on btrfs, or stop its \
         tasks for the backup"
    )]
    PauseTimeout(u64),
    #[error("the instance's disk is nearly full: free some space and try again")]
    DiskFull,
    #[error("the transfer was cancelled")]
    Cancelled,
    #[error(transparent)]
    Files(#[from] FilesError),
    #[error("{}", .0.message)]
    Runtime(#[from] RuntimeError),
    #[error("failed to transfer the archive: {0}")]
    Io(#[from] io::Error),
    #[error("the transfer failed unexpectedly: {0}")]
    Join(#[from] tokio::task::JoinError),
}
