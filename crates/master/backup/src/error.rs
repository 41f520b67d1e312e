//! Backup errors, worded for operators.

/// An error creating or reading a backup.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// The backup was encrypted with a different secret.
    #[error("the backup was encrypted with another key or passphrase")]
    WrongSecret,
    /// The data is not a backup, or is truncated or corrupt.
    #[error("the backup cannot be read: {0}")]
    Damaged(String),
    /// The backup is in a format that this build no longer reads.
    #[error(
        "the backup is in format {0}, which is no longer supported. Nothing was changed: restore it with \
         the build of Barque that wrote it"
    )]
    DroppedFormat(u8),
    /// The store cannot be read or written.
    #[error("{location}: {reason}")]
    Store {
        /// Location of the store.
        location: String,
        /// The store's error message.
        reason: String,
    },
    /// The backup was stored, but would not restore completely.
    #[error(
        "{name} was stored without {missing} blobs that no master has: check `barque status`, and back up again"
    )]
    Incomplete {
        /// Name of the backup.
        name: String,
        /// Number of blobs that it lacks.
        missing: usize,
    },
    /// The data to back up did not arrive completely.
    #[error("{0}")]
    Source(String),
    /// The current state is unavailable.
    #[error("the state is not available for a backup: {0}")]
    NotReady(String),
}
