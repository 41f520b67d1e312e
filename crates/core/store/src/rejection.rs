//! Reasons for rejecting a commit.

use crate::row::Key;
use alloc::string::String;
use core::fmt;

/// A rejected commit. The store is unchanged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoreRejection {
    /// A condition does not hold: another commit changed what was read.
    Conflict,
    /// A unique index value is taken.
    Duplicate {
        /// Name of the index.
        index: String,
        /// The row that has the value.
        existing: Key,
    },
    /// This referenced row does not exist.
    MissingReference(Key),
    /// A row cannot be deleted, because another row references it.
    InUse {
        /// The row that would be deleted, directly or by cascade.
        key: Key,
        /// One of the rows that reference it.
        referrer: Key,
    },
    /// The kind has the maximum number of rows, or the row's owner has its share of them.
    QuotaExceeded {
        /// The kind.
        kind: String,
        /// The maximum number of rows.
        quota: u32,
    },
    /// The store has reached [`STORE_BYTES_MAX`](crate::limits::STORE_BYTES_MAX), or the row's owner has its share of that.
    Full,
    /// A row or the commit violates another of the [`limits`](crate::limits), as the message explains.
    Invalid(String),
}

impl fmt::Display for StoreRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Conflict => f.write_str("Another request modified the resource concurrently. Try again."),
            Self::Duplicate { index, existing } => write!(f, "Resource {existing} has the same {index}."),
            Self::MissingReference(key) => write!(f, "The referenced resource {key} does not exist."),
            Self::InUse { key, referrer } => write!(f, "Resource {key} is in use by {referrer}."),
            Self::QuotaExceeded { kind, quota } => {
                write!(f, "The quota of {quota} resources of kind {kind} has been reached.")
            }
            Self::Full => f.write_str("The resource store, or the caller's share of it, is full. Delete resources that are not needed."),
            Self::Invalid(message) => f.write_str(message),
        }
    }
}

impl core::error::Error for StoreRejection {}
