//! The resource kinds that a binary serves.

use crate::resource::{Resource, Stored};
use crate::runner::snapshot;
use crate::store_error::StoreError;
use crate::transaction::Transaction;
use crate::{Access, View};
use barque_context::access::{Authorizer, Decision, served_actions};
use barque_context::{MasterContext, OperationError};
use barque_store::limits::KIND_BYTES_MAX;
use barque_store::{Key, Row, StoreRejection};
use parking_lot::Mutex;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use thiserror::Error;

/// A resource kind with the schema of its message.
#[derive(Debug, Clone, Copy)]
pub struct Kind {
    name: &'static str,
    message: fn() -> String,
    descriptors: &'static [u8],
    is_decodable: fn(&Row) -> bool,
    read_access: fn(&View<'_>, &Row) -> Result<Vec<Access>, crate::Error>,
}

impl Kind {
    /// Describes `R`. `descriptors` is the encoded `FileDescriptorSet` of its service, and prost implements
    /// [`prost::Name`] with `enable_type_names`.
    #[must_use]
    pub const fn of<R: Resource + prost::Name>(descriptors: &'static [u8]) -> Self {
        Self {
            name: R::KIND,
            message: R::full_name,
            descriptors,
            is_decodable: |row| Stored::<R>::decode(row).is_ok(),
            read_access: |view, row| Stored::<R>::decode(row)?.read_access(view),
        }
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
}

/// All resource kinds, for code that handles resources without knowing their services.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    kinds: BTreeMap<&'static str, Kind>,
    /// The descriptor sets that have been needed, by their address. The kinds of a service share one.
    pools: Arc<Mutex<BTreeMap<usize, Option<DescriptorPool>>>>,
}

/// Returns whether the caller may read all resources of the service that `kind` belongs to.
fn reads_whole_service(authorizer: &Authorizer<'_>, kind: &str) -> bool {
    let service = kind.split(':').next().unwrap_or_default();
    let service = if service == "elb" { "elasticloadbalancing" } else { service };
    let is_read = |action: &&str| {
        let operation = action.strip_prefix(service).and_then(|rest| rest.strip_prefix(':'));
        operation.is_some_and(|name| ["Describe", "Get", "List"].iter().any(|verb| name.starts_with(verb)))
    };

    let mut reads = served_actions().filter(is_read).peekable();
    reads.peek().is_some() && reads.all(|action| authorizer.allows_everywhere(action))
}

impl Catalog {
    /// Returns whether the caller has the read permission of a row's kind.
    ///
    /// # Errors
    ///
    /// Returns an error if the policies are too costly to evaluate.
    pub async fn is_readable(
        &self,
        master: &MasterContext,
        authorizer: &Authorizer<'_>,
        row: &Row,
    ) -> Result<bool, OperationError> {
        if !authorizer.is_restricted() {
            return Ok(true);
        }

        let kind = self.kinds.get(row.key.kind.as_str());
        let required =
            kind.and_then(|kind| (kind.read_access)(&snapshot(master), row).ok()).unwrap_or_default();
        if required.is_empty() {
            return Ok(reads_whole_service(authorizer, &row.key.kind));
        }
        let requests = required.into_iter().map(|access| access.into_request("")).collect();
        Ok(authorizer.decide(requests).await? == Decision::Allowed)
    }

    /// Creates a catalog.
    ///
    /// # Errors
    ///
    /// Returns an error if a kind is malformed or defined twice.
    pub fn new(kinds: impl IntoIterator<Item = Kind>) -> Result<Self, CatalogError> {
        let mut catalog = Self::default();
        for kind @ Kind { name, .. } in kinds {
            let is_valid = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
            let is_word = |word: &str| !word.is_empty() && word.bytes().all(is_valid);
            let has_form =
                name.split_once(':').is_some_and(|(service, noun)| is_word(service) && is_word(noun));
            if !has_form || name.len() > KIND_BYTES_MAX {
                return Err(CatalogError::Malformed(name));
            }
            if catalog.kinds.insert(name, kind).is_some() {
                return Err(CatalogError::Duplicate(name));
            }
        }
        Ok(catalog)
    }

    /// Returns the message of a kind, and decodes the descriptors of its service on first use.
    fn message(&self, kind: &str) -> Option<MessageDescriptor> {
        let Kind { message, descriptors, .. } = *self.kinds.get(kind)?;
        let mut pools = self.pools.lock();
        let pool = pools.entry(descriptors.as_ptr().addr());
        pool.or_insert_with(|| DescriptorPool::decode(descriptors).ok())
            .as_ref()?
            .get_message_by_name(&message())
    }

    /// Returns the names of all kinds, sorted.
    pub fn kinds(&self) -> impl Iterator<Item = &'static str> {
        self.kinds.keys().copied()
    }

    /// Returns the body of a row in the JSON mapping of protobuf. The secret value is not part of it.
    ///
    /// # Errors
    ///
    /// Returns [`StoreError::Undecodable`] if the kind is unknown or the body is corrupt.
    pub fn to_json(&self, row: &Row) -> Result<String, StoreError> {
        let undecodable = |reason: String| StoreError::Undecodable { key: row.key.clone(), reason };
        let descriptor = self.message(&row.key.kind);
        let descriptor = descriptor.ok_or_else(|| undecodable("its kind is unknown".to_owned()))?;
        let message = DynamicMessage::decode(descriptor, row.body.as_slice());
        let message = message.map_err(|error| undecodable(error.to_string()))?;
        serde_json::to_string(&message).map_err(|error| undecodable(error.to_string()))
    }

    /// Deletes a row that cannot be decoded, and returns the keys of all deleted rows. With `cascade`, it also deletes
    /// the rows that would prevent that.
    ///
    /// # Errors
    ///
    /// Returns [`StoreError::NotFound`], or [`StoreError::Rejected`] if the row is intact or in use.
    pub fn discard(
        &self,
        tx: &mut Transaction<'_>,
        key: &Key,
        cascade: bool,
    ) -> Result<BTreeSet<Key>, StoreError> {
        let row = tx.row(key).ok_or_else(|| StoreError::NotFound(key.clone()))?;
        if self.kinds.get(key.kind.as_str()).is_none_or(|kind| (kind.is_decodable)(row)) {
            let message = format!("Resource {key} is intact. Delete it through the API of its service.");
            return Err(StoreRejection::Invalid(message).into());
        }

        let mut deleted = BTreeSet::new();
        let mut pending = vec![key.clone()];
        while let Some(next) = pending.last() {
            match tx.delete_row(next.clone()) {
                Ok(keys) => {
                    deleted.extend(keys);
                    pending.pop();
                }
                // Rows that use each other would otherwise be followed forever.
                Err(StoreRejection::InUse { referrer, .. }) if cascade && !pending.contains(&referrer) => {
                    pending.push(referrer);
                }
                Err(rejection) => return Err(rejection.into()),
            }
        }
        Ok(deleted)
    }

    /// Returns one line for each kind, and for each field and enum value that it can store. A test compares
    /// them with `proto/resources.txt`, so that a stored format cannot change unnoticed.
    ///
    /// # Panics
    ///
    /// Panics if the descriptors of a kind do not define its message, which is a build defect.
    #[must_use]
    pub fn schema(&self) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        for kind in self.kinds() {
            let message = self.message(kind).expect("the descriptors of each kind define its message");
            lines.insert(format!("kind {kind} {}", message.full_name()));
            describe(&message, &mut lines);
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
