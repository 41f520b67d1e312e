//! Validation errors, in the two kinds that ECS distinguishes.

use alloc::string::String;
use core::fmt;

/// An input that is invalid regardless of the cluster state.
///
/// ECS returns `InvalidParameterException` for most malformed parameters and `ClientException` for most
/// invalid task definitions. The choice is visible to clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Invalid {
    /// `InvalidParameterException`.
    Parameter(String),
    /// `ClientException`.
    Client(String),
}

impl Invalid {
    /// Creates an `InvalidParameterException`.
    pub fn parameter(message: impl Into<String>) -> Self {
        Self::Parameter(message.into())
    }

    /// Creates a `ClientException`.
    pub fn client(message: impl Into<String>) -> Self {
        Self::Client(message.into())
    }

    /// Returns the human-readable message.
    #[must_use]
    pub fn message(&self) -> &str {
        match self {
            Self::Parameter(message) | Self::Client(message) => message,
        }
    }
}

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message())
    }
}

impl core::error::Error for Invalid {}
