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

/// Replaces every occurrence of the values of secret options in an error message.
#[must_use]
pub fn redact(message: String, secrets: &[String]) -> String {
    // Errors quote addresses without their scheme.
    let secrets =
        secrets.iter().map(|secret| secret.split_once("://").map_or(secret.as_str(), |(_, rest)| rest));
    secrets
        .filter(|secret| !secret.is_empty())
        .fold(message, |message, secret| message.replace(secret, "[secret]"))
}
