//! What can be wrong with bytes or messages.

use thiserror::Error;

/// Bytes or a message that cannot be read.
///
/// In the log or a snapshot every one of them means that this master must halt: the bytes were written by a later
/// release ([`needs_upgrade`](Self::needs_upgrade)) or they are damaged. In a request of a caller they mean that the
/// request is malformed; the text names the field.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// An entry of the log without a command that this release knows.
    #[error("the entry holds a command that this release does not know")]
    UnknownCommand,
    /// A choice between messages without one that this release knows.
    #[error("{field} holds nothing that this release knows")]
    UnknownChoice {
        /// Name of the choice.
        field: &'static str,
    },
    /// A word that this release does not know.
    #[error("{field}: '{word}' is not a known value")]
    UnknownWord {
        /// The field.
        field: &'static str,
        /// What it holds.
        word: String,
    },
    /// Fields that this release does not know, or an encoding that is not ours.
    #[error("{what} holds fields that this release does not know")]
    UnknownField {
        /// What was read.
        what: &'static str,
    },
    /// A field that must be there is not.
    #[error("{field} is missing")]
    Missing {
        /// The field.
        field: &'static str,
    },
    /// A field whose value has not the form it must have.
    #[error("{field}: {why}")]
    Corrupt {
        /// The field.
        field: &'static str,
        /// What is wrong with it.
        why: String,
    },
    /// Not protobuf.
    #[error("not a protobuf message: {0}")]
    Malformed(#[from] prost::DecodeError),
}

impl DecodeError {
    pub fn corrupt(field: &'static str, why: impl ToString) -> Self {
        Self::Corrupt { field, why: why.to_string() }
    }

    /// Whether a later release would understand it. Otherwise the bytes are damaged.
    #[must_use]
    pub const fn needs_upgrade(&self) -> bool {
        match self {
            Self::UnknownCommand
            | Self::UnknownChoice { .. }
            | Self::UnknownWord { .. }
            | Self::UnknownField { .. } => true,
            Self::Missing { .. } | Self::Corrupt { .. } | Self::Malformed(_) => false,
        }
    }
}
