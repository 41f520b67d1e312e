//! The store's only command.

use crate::row::{Key, Row};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// An atomic, conditional batch of writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// The feature level that masters need to understand the written bodies.
    pub level: u32,
    /// The reads that the writes are based on. They are checked before the first write.
    pub conditions: Vec<Condition>,
    /// The writes, in order. Each must leave the store valid, so a row is put after the rows that it
    /// references.
    pub writes: Vec<Write>,
}

/// A change to one row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write {
    /// Creates or replaces a row.
    Put {
        /// The new row.
        row: Arc<Row>,
        /// A new row is rejected if its kind already has this many. Unlike a condition on the whole kind,
        /// this does not make concurrent creations conflict.
        quota: u32,
    },
    /// Deletes a row, if it exists, and the rows that the delete cascades to.
    Delete(Key),
}

/// A set of rows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Selector {
    /// The row with this key.
    Key(Key),
    /// The rows of this key's kind whose IDs start with its ID.
    Prefix(Key),
    /// The rows with an index entry.
    Index {
        /// The kind of the rows.
        kind: String,
        /// Name of the index.
        name: String,
        /// The indexed value.
        value: String,
    },
    /// The rows of any kind that reference this key.
    Referrers(Key),
}

/// Requires that a set of rows has not changed since it was read.
///
/// Whether a selector matches a row depends only on that row. A row that was added to the set or updated
/// therefore has a higher version, and otherwise a removal lowers the count. No tombstones are needed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    /// The rows that were read.
    pub selector: Selector,
    /// The number of rows that matched.
    pub count: u64,
    /// The highest version among them; 0 if there were none.
    pub version: u64,
}
