//! Settings that a service stores and returns without acting on them.
//!
//! Recording suits what only describes, tunes or observes. A setting that promises protection or durability is refused
//! instead.
//!
//! - [`RecordedFields`] are members of a resource that otherwise takes effect. The pipeline accepts, stores and returns them.
//! - A [`RecordedKind`] is a whole kind of resource, whose operations store its documents.
//!
//! Each states its consequence: what does not happen as a result. `barque:ListRecordedSettings` lists those in use.

mod fields;
mod listing;

pub(crate) use fields::Captured;
pub use fields::{Field, RecordedFields};
pub use listing::service;

use crate::resource::Resource;
use crate::transaction::Transaction;
use crate::view::View;
use barque_aws_protocol::{Code, Error};
use barque_store::{Key, Reference};
use serde_json::Value;
use stored::Record;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.recorded.v1.rs"));
}

impl Resource for Record {
    const KIND: &'static str = "barque:record";

    fn id(&self) -> String {
        self.id.clone()
    }

    fn references(&self) -> Vec<Reference> {
        let owner = Key::new(self.owner_kind.as_str(), self.owner_id.as_str());
        (!self.owner_kind.is_empty()).then(|| Reference::cascade(owner)).into_iter().collect()
    }
}

/// A recorded setting that is in use. It omits the value, which the caller may not be allowed to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// The kind of the resource, such as `ecr:repository`.
    pub kind: &'static str,
    /// The ID of the resource.
    pub id: String,
    /// The name of the setting. It is empty if the whole resource is recorded.
    pub name: &'static str,
    /// What does not happen as a result.
    pub consequence: &'static str,
}

/// A kind of resource that is only recorded. Each resource is a JSON document.
#[derive(Debug, Clone, Copy)]
pub struct RecordedKind {
    /// The permanent name of the kind, as `SERVICE:NOUN` in lower case.
    pub name: &'static str,
    /// What does not happen as a result.
    pub consequence: &'static str,
}

impl RecordedKind {
    /// Creates or replaces a resource. It is deleted together with `owner`.
    ///
    /// # Errors
    ///
    /// Returns an error if the document is too large or `owner` does not exist.
    pub fn put(
        &self,
        tx: &mut Transaction<'_>,
        id: &str,
        document: &Value,
        owner: Option<Key>,
    ) -> Result<(), Error> {
        let mut document = document.clone();
        if let Some(members) = document.as_object_mut() {
            members.retain(|_, value| !value.is_null());
        }

        let (owner_kind, owner_id) = owner.map(|key| (key.kind, key.id)).unwrap_or_default();
        Ok(tx.put(&Record { id: self.row_id(id), document: document.to_string(), owner_kind, owner_id })?)
    }

    /// Returns the document of a resource.
    ///
    /// # Errors
    ///
    /// Returns an error if the resource cannot be decoded.
    pub fn get(&self, view: &View<'_>, id: &str) -> Result<Option<Value>, Error> {
        view.get::<Record>(&self.row_id(id))?.map(|record| record.parse()).transpose()
    }

    /// Returns the ID and the document of each resource whose ID starts with `prefix`, sorted by ID.
    ///
    /// # Errors
    ///
    /// Returns an error if a resource cannot be decoded.
    pub fn list(&self, view: &View<'_>, prefix: &str) -> Result<Vec<(String, Value)>, Error> {
        let entry = |record: &Record| Ok((record.id[self.name.len() + 1..].to_owned(), record.parse()?));
        view.list::<Record>(&self.row_id(prefix), None).map(|record| entry(&record?.value)).collect()
    }

    /// Deletes a resource, and returns whether it existed.
    ///
    /// # Errors
    ///
    /// Returns an error if the store rejects the write.
    pub fn delete(&self, tx: &mut Transaction<'_>, id: &str) -> Result<bool, Error> {
        Ok(tx.delete::<Record>(&self.row_id(id))?)
    }

    pub(crate) fn settings(&self, view: &View<'_>) -> Result<Vec<Setting>, Error> {
        let setting = |(id, _)| Setting { kind: self.name, id, name: "", consequence: self.consequence };
        Ok(self.list(view, "")?.into_iter().map(setting).collect())
    }

    fn row_id(&self, id: &str) -> String {
        format!("{}/{id}", self.name)
    }
}

impl Record {
    fn parse(&self) -> Result<Value, Error> {
        serde_json::from_str(&self.document).map_err(|error| {
            Error::new(Code::Internal, format!("Failed to decode the record {}: {error}", self.id))
        })
    }
}
