//! What can go wrong, in words for an operator.

/// A backup that cannot be made or read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// Another secret opens it.
    #[error("it was encrypted with another key or passphrase")]
    WrongSecret,
    /// It is none, or not whole.
    #[error("it cannot be read: {0}")]
    Damaged(String),
    /// Where backups are cannot be read or written.
    #[error("{location}: {reason}")]
    Store {
        /// Where.
        location: String,
        /// What it says.
        reason: String,
    },
    /// The masters cannot say what their state is.
    #[error("there is nothing to back up now: {0}")]
    NotReady(String),
}
