//! Rows and their keys.

use crate::commit::Selector;
use crate::limits::{ID_BYTES_MAX, KIND_BYTES_MAX, ROW_BYTES_MAX};
use crate::rejection::StoreRejection;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::Tag;
use core::fmt;

/// The identity of a row. Displayed as `KIND/ID`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// The resource kind, such as `ssm:parameter`.
    pub kind: String,
    /// The ID within the kind.
    pub id: String,
}

impl Key {
    /// Creates a key.
    pub fn new(kind: impl Into<String>, id: impl Into<String>) -> Self {
        Self { kind: kind.into(), id: id.into() }
    }

    pub(crate) const fn size_bytes(&self) -> usize {
        self.kind.len() + self.id.len()
    }

    fn validate(&self) -> Result<(), StoreRejection> {
        check_length("resource kind", &self.kind, KIND_BYTES_MAX)?;
        check_length("resource ID", &self.id, ID_BYTES_MAX)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind, self.id)
    }
}

/// A stored resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The row's identity.
    pub key: Key,
    /// The encoded resource. The store never interprets it.
    pub body: Vec<u8>,
    /// The ciphertext of the resource's secret value; empty if it has none.
    pub secret: Vec<u8>,
    /// Resource tags. The service validates them.
    pub tags: Vec<Tag>,
    /// The values under which the row is found in its kind's secondary indexes.
    pub indexes: Vec<IndexEntry>,
    /// The rows that this row depends on.
    pub references: Vec<Reference>,
    /// The user or role whose [share](crate::limits::SHARE_PER_FREE) the row counts against. It is empty for the
    /// rows of administrators and of Barque itself.
    pub owner: String,
}

impl Row {
    /// Creates a row without a secret, tags, index entries, references or an owner.
    #[must_use]
    pub const fn new(key: Key, body: Vec<u8>) -> Self {
        Self {
            key,
            body,
            secret: Vec::new(),
            tags: Vec::new(),
            indexes: Vec::new(),
            references: Vec::new(),
            owner: String::new(),
        }
    }

    /// Returns the size that counts towards the [`limits`](crate::limits): the length of all strings and
    /// bytes, plus a fixed overhead for the row and for each tag, index entry and reference.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        const OVERHEAD_BYTES: usize = 64;
        let tags = self.tags.iter().map(|tag| tag.key.len() + tag.value.len());
        let indexes = self.indexes.iter().map(|entry| entry.name.len() + entry.value.len());
        let references = self.references.iter().map(|reference| reference.target.size_bytes());
        let own = self.key.size_bytes() + self.body.len() + self.secret.len() + self.owner.len();
        tags.chain(indexes).chain(references).chain([own]).map(|bytes| bytes + OVERHEAD_BYTES).sum()
    }

    /// Returns the name that the row's bytes are charged to: its owner or, without one, its kind.
    pub(crate) fn payer(&self) -> &String {
        if self.owner.is_empty() { &self.key.kind } else { &self.owner }
    }

    /// Returns the index and referrer selectors that match this row.
    pub(crate) fn secondary_selectors(&self) -> impl Iterator<Item = Selector> {
        let indexes = self.indexes.iter().map(|entry| entry.selector(&self.key.kind));
        indexes.chain(self.references.iter().map(|reference| Selector::Referrers(reference.target.clone())))
    }

    pub(crate) const fn write_units(&self) -> usize {
        1 + self.indexes.len() + self.references.len()
    }

    pub(crate) fn validate(&self) -> Result<(), StoreRejection> {
        self.key.validate()?;
        let size_bytes = self.size_bytes();
        if size_bytes > ROW_BYTES_MAX {
            return Err(StoreRejection::Invalid(format!(
                "The resource's size of {size_bytes} bytes exceeds the limit of {ROW_BYTES_MAX}."
            )));
        }
        for entry in &self.indexes {
            check_length("index name", &entry.name, KIND_BYTES_MAX)?;
            check_length("index value", &entry.value, ID_BYTES_MAX)?;
        }
        self.references.iter().try_for_each(|reference| reference.target.validate())
    }
}

fn check_length(name: &str, text: &str, bytes_max: usize) -> Result<(), StoreRejection> {
    if (1..=bytes_max).contains(&text.len()) {
        return Ok(());
    }
    Err(StoreRejection::Invalid(format!("The {name} must be 1 to {bytes_max} bytes long.")))
}

/// A row with its version. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionedRow {
    /// The log index of the commit that last wrote the row.
    pub version: u64,
    /// The row.
    pub row: Arc<Row>,
}

/// An entry of a row in a secondary index of its kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IndexEntry {
    /// Name of the index.
    pub name: String,
    /// The indexed value. It must not be empty: omit the entry instead.
    pub value: String,
    /// Whether no other row of the kind may have this name and value.
    pub is_unique: bool,
}

impl IndexEntry {
    /// Creates an entry that other rows may share.
    pub fn new(name: impl Into<String>, value: impl Into<String>) -> Self {
        Self { name: name.into(), value: value.into(), is_unique: false }
    }

    /// Creates an entry that no other row of the kind may share.
    pub fn unique(name: impl Into<String>, value: impl Into<String>) -> Self {
        Self { is_unique: true, ..Self::new(name, value) }
    }

    pub(crate) fn selector(&self, kind: &str) -> Selector {
        Selector::Index { kind: kind.into(), name: self.name.clone(), value: self.value.clone() }
    }
}

/// A foreign key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reference {
    /// The row that must exist.
    pub target: Key,
    /// The effect of deleting the target.
    pub on_delete: OnDelete,
}

impl Reference {
    /// Creates a reference that prevents the deletion of `target`.
    #[must_use]
    pub const fn restrict(target: Key) -> Self {
        Self { target, on_delete: OnDelete::Restrict }
    }

    /// Creates a reference whose row is deleted together with `target`.
    #[must_use]
    pub const fn cascade(target: Key) -> Self {
        Self { target, on_delete: OnDelete::Cascade }
    }
}

/// The effect of deleting a row on a row that references it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnDelete {
    /// The delete is rejected, unless it also cascades to the referencing row.
    Restrict,
    /// The referencing row is deleted too.
    Cascade,
}
