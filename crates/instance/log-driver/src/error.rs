//! Log driver errors.

use thiserror::Error;

/// An error that prevents log delivery.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum LogDriverError {
    /// The container's log configuration is invalid.
    #[error("{0}")]
    Options(String),
    /// The destination is unreachable or not ready; a retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The destination permanently rejected this batch; later batches may succeed.
    #[error("{0}")]
    Rejected(String),
}
