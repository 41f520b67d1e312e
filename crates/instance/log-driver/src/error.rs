//! Why a log is not delivered.

use thiserror::Error;

/// Why a log is not delivered.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum LogDriverError {
    /// The log configuration of the container has to change first.
    #[error("{0}")]
    Options(String),
    /// It may go later: nobody answers, or the place is not ready.
    #[error("{0}")]
    Unavailable(String),
    /// What was sent will never be taken; what follows may be.
    #[error("{0}")]
    Refused(String),
}
