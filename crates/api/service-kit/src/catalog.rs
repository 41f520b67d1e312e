//! The resource kinds that a binary serves.

use crate::resource::Resource;
use crate::store_error::StoreError;
use barque_store::Row;
use barque_store::limits::KIND_BYTES_MAX;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor};
use std::collections::{BTreeMap, BTreeSet};
use thiserror::Error;

/// A resource kind with the schema of its message.
#[derive(Debug, Clone, Copy)]
pub struct Kind {
    name: &'static str,
    message: fn() -> String,
    descriptors: &'static [u8],
}

impl Kind {
    /// Describes `R`. `descriptors` is the encoded `FileDescriptorSet` of its service, and prost implements
    /// [`prost::Name`] with `enable_type_names`.
    #[must_use]
    pub const fn of<R: Resource + prost::Name>(descriptors: &'static [u8]) -> Self {
        Self { name: R::KIND, message: R::full_name, descriptors }
    }
}

/// A programming error in the list of kinds.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum CatalogError {
    /// The name does not have the required form.
    #[error("resource kind {0} is not of the form SERVICE:NOUN in lower case")]
    Malformed(&'static str),
    /// Two kinds would share their rows.
    #[error("resource kind {0} is defined twice")]
    Duplicate(&'static str),
    /// The descriptors do not define the kind's message.
    #[error("the descriptors of resource kind {0} do not define its message")]
    MissingMessage(&'static str),
}

/// All resource kinds, for code that handles resources without knowing their services.
#[derive(Debug, Clone, Default)]
pub struct Catalog(BTreeMap<&'static str, MessageDescriptor>);

impl Catalog {
    /// Creates a catalog.
    ///
    /// # Errors
    ///
    /// Returns an error if a kind is malformed, defined twice or lacks its descriptor.
    pub fn new(kinds: impl IntoIterator<Item = Kind>) -> Result<Self, CatalogError> {
        let mut messages = BTreeMap::new();
        for Kind { name, message, descriptors } in kinds {
            let is_valid = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
            let is_word = |word: &str| !word.is_empty() && word.bytes().all(is_valid);
            let has_form =
                name.split_once(':').is_some_and(|(service, noun)| is_word(service) && is_word(noun));
            if !has_form || name.len() > KIND_BYTES_MAX {
                return Err(CatalogError::Malformed(name));
            }
            let pool = DescriptorPool::decode(descriptors).ok();
            let message = pool.and_then(|pool| pool.get_message_by_name(&message()));
            if messages.insert(name, message.ok_or(CatalogError::MissingMessage(name))?).is_some() {
                return Err(CatalogError::Duplicate(name));
            }
        }
        Ok(Self(messages))
    }

    /// Returns the names of all kinds, sorted.
    pub fn kinds(&self) -> impl Iterator<Item = &'static str> {
        self.0.keys().copied()
    }

    /// Returns the body of a row in the JSON mapping of protobuf. The secret value is not part of it.
    ///
    /// # Errors
    ///
    /// Returns [`StoreError::Undecodable`] if the kind is unknown or the body is corrupt.
    pub fn to_json(&self, row: &Row) -> Result<String, StoreError> {
        let undecodable = |reason: String| StoreError::Undecodable { key: row.key.clone(), reason };
        let descriptor = self.0.get(row.key.kind.as_str());
        let descriptor = descriptor.ok_or_else(|| undecodable("its kind is unknown".to_owned()))?;
        let message = DynamicMessage::decode(descriptor.clone(), row.body.as_slice());
        let message = message.map_err(|error| undecodable(error.to_string()))?;
        serde_json::to_string(&message).map_err(|error| undecodable(error.to_string()))
    }

    /// Returns one line for each kind, and for each field and enum value that it can store. A test compares
    /// them with `proto/resources.txt`, so that a stored format cannot change unnoticed.
    #[must_use]
    pub fn schema(&self) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        for (kind, message) in &self.0 {
            lines.insert(format!("kind {kind} {}", message.full_name()));
            describe(message, &mut lines);
        }
        lines
    }
}

fn describe(message: &MessageDescriptor, lines: &mut BTreeSet<String>) {
    for field in message.fields() {
        let kind = field.kind();
        let label = match (field.is_list() || field.is_map(), field.supports_presence()) {
            (true, _) => "repeated",
            (false, true) => "optional",
            (false, false) => "singular",
        };
        // A line that is already present ends the recursion into a recursive message.
        if !lines.insert(format!("field {} {} {label} {kind:?}", field.full_name(), field.number())) {
            continue;
        }
        if let Some(nested) = kind.as_message() {
            describe(nested, lines);
        }
        for value in kind.as_enum().into_iter().flat_map(|values| values.values()) {
            lines.insert(format!("value {} {}", value.full_name(), value.number()));
        }
    }
}
