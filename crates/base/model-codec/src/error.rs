//! Decoding errors.

use thiserror::Error;

/// An error decoding bytes or a message.
///
/// In the log or a snapshot, any of these errors halts the master: the bytes either come from a later release
/// ([`needs_upgrade`](Self::needs_upgrade)) or are corrupt. In an RPC, they mean that the request is
/// malformed; the message names the field.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// A log entry contains no command known to this release.
    #[error("the log entry contains a command unknown to this release")]
    UnknownCommand,
    /// A `oneof` contains no variant known to this release.
    #[error("{field} contains no variant known to this release")]
    UnknownVariant {
        /// Name of the `oneof`.
        field: &'static str,
    },
    /// An enum value is unknown to this release.
    #[error("{field}: '{value}' is not a known value")]
    UnknownValue {
        /// Name of the field.
        field: &'static str,
        /// The unknown value.
        value: String,
    },
    /// A message has fields unknown to this release, or a non-canonical encoding.
    #[error("{message_name} contains fields unknown to this release")]
    UnknownField {
        /// Name of the message being decoded.
        message_name: &'static str,
    },
    /// A required field is missing.
    #[error("{field} is missing")]
    Missing {
        /// Name of the field.
        field: &'static str,
    },
    /// A field has a malformed value.
    #[error("{field}: {reason}")]
    Corrupt {
        /// Name of the field.
        field: &'static str,
        /// Why the value is malformed.
        reason: String,
    },
    /// The bytes are not valid protobuf.
    #[error("invalid protobuf message: {0}")]
    Malformed(#[from] prost::DecodeError),
}

impl DecodeError {
    pub fn corrupt(field: &'static str, reason: impl ToString) -> Self {
        Self::Corrupt { field, reason: reason.to_string() }
    }

    /// Returns whether a later release may be able to decode the input. If not, the input is corrupt.
    #[must_use]
    pub const fn needs_upgrade(&self) -> bool {
        match self {
            Self::UnknownCommand
            | Self::UnknownVariant { .. }
            | Self::UnknownValue { .. }
            | Self::UnknownField { .. } => true,
            Self::Missing { .. } | Self::Corrupt { .. } | Self::Malformed(_) => false,
        }
    }
}
