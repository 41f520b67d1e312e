//! What was wrong with an input, in the two kinds that ECS tells apart.

use alloc::string::String;
use core::fmt;

/// A refusal of an input by itself, before any state is looked at.
///
/// ECS answers most malformed parameters with `InvalidParameterException` and most unacceptable task definitions
/// with `ClientException`; which one a check gives is part of what clients see.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Invalid {
    /// `InvalidParameterException`.
    Parameter(String),
    /// `ClientException`.
    Client(String),
}

impl Invalid {
    /// An `InvalidParameterException` with this message.
    pub fn parameter(message: impl Into<String>) -> Self {
        Self::Parameter(message.into())
    }

    /// A `ClientException` with this message.
    pub fn client(message: impl Into<String>) -> Self {
        Self::Client(message.into())
    }

    /// The message for people.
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
