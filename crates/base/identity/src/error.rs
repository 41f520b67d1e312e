//! Errors concerning keys and certificates.

use thiserror::Error;

/// An error loading, issuing or verifying credentials.
#[derive(Debug, Error)]
pub enum IdentityError {
    /// A key, certificate or token is malformed.
    #[error("{0}")]
    Malformed(String),
    /// A certificate or token has expired and must be replaced.
    #[error("{0} has expired: create a new one")]
    Expired(&'static str),
    /// No master issued a certificate or returned the CA.
    #[error("no master accepted the join request: {0}")]
    Rejected(String),
    /// A file cannot be read or written.
    #[error("{path}: {error}")]
    File {
        /// Path of the file.
        path: String,
        /// The underlying error.
        error: std::io::Error,
    },
}

impl IdentityError {
    pub(crate) fn malformed(subject: &str, cause: &dyn std::fmt::Display) -> Self {
        Self::Malformed(format!("{subject}: {cause}"))
    }
}

/// Returns the message of the innermost error, such as `connection refused` instead of `transport error`.
#[must_use]
pub fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}
