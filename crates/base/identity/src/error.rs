//! What can be wrong with keys and certificates.

use thiserror::Error;

/// Why something is not usable as an identity.
#[derive(Debug, Error)]
pub enum IdentityError {
    /// The text or the certificate is not what it should be.
    #[error("{0}")]
    Malformed(String),
    /// It was good once: make or ask for a new one.
    #[error("{0} has expired: make a new one")]
    Expired(&'static str),
    /// No master gave a certificate, or the authority.
    #[error("no master lets this machine join: {0}")]
    Refused(String),
    /// A file cannot be read or written.
    #[error("{path}: {error}")]
    File {
        /// The file.
        path: String,
        /// Why not.
        error: std::io::Error,
    },
}

impl IdentityError {
    pub(crate) fn malformed(what: &str, why: &dyn std::fmt::Display) -> Self {
        Self::Malformed(format!("{what}: {why}"))
    }
}

/// The innermost reason of a connection that does not come to be: `connection refused` says more than `transport error`.
#[must_use]
pub fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}
