//! Resource kinds and their stored form.

use crate::store_error::StoreError;
use crate::{Access, Error, View};
use barque_model::Tag;
use barque_store::{BASE_LEVEL, IndexEntry, Key, Reference, Row};
use std::fmt;
use std::ops::Deref;

/// A kind of resource. The protobuf message is both the model and the stored format.
///
/// The message must not contain secrets, because operators can read it: use
/// [`Transaction::set_secret`](crate::Transaction::set_secret). Tags are also stored beside the message.
///
/// Fields can be added but never removed, because a stored field that the message lacks fails decoding.
pub trait Resource: prost::Message + Default + 'static {
    /// The permanent name of the kind, as `SERVICE:NOUN` in lower case, such as `ssm:parameter-version`.
    const KIND: &'static str;

    /// The maximum number of resources of this kind.
    const QUOTA: u32 = 100_000;

    /// Returns the ID, which is unique within the kind. Lists are in the byte order of IDs, so a child's ID
    /// usually starts with its parent's ID and a separator, and numbers in it are zero-padded.
    fn id(&self) -> String;

    /// Returns the entries under which [`View::find`](crate::View::find) finds this resource. They are
    /// computed when it is put, so a new index does not cover existing resources until they are put again.
    fn indexes(&self) -> Vec<IndexEntry> {
        Vec::new()
    }

    /// Returns the resources that must exist as long as this one does.
    fn references(&self) -> Vec<Reference> {
        Vec::new()
    }

    /// Returns the feature level that introduced the kind or, if higher, the newest field or enum value that
    /// this value uses. Below that level it cannot be put, because some master may not understand it.
    fn feature_level(&self) -> u32 {
        BASE_LEVEL
    }

    /// Returns the permissions, each with its action, that the service requires to read this resource. `barque get`
    /// shows a resource without any only to a caller that may read everything in the service.
    ///
    /// # Errors
    ///
    /// Returns an error if a resource on which the permissions depend cannot be decoded.
    fn read_access(&self, _view: &View<'_>) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    /// Returns the key of the resource of this kind with the given ID.
    fn key(id: &str) -> Key {
        Key::new(Self::KIND, id)
    }
}

/// Returns the associated data that binds the secret of the resource `key` to it. The prefix separates it from
/// other uses of the sealer.
pub(crate) fn secret_owner(key: &Key) -> String {
    format!("resource/{key}")
}

/// A resource as read from the store. It dereferences to the message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored<R> {
    /// The message.
    pub value: R,
    /// The tags, sorted by key.
    pub tags: Vec<Tag>,
    /// The encrypted secret value, if one is set.
    pub secret: Option<Sealed>,
}

impl<R> Deref for Stored<R> {
    type Target = R;

    fn deref(&self) -> &R {
        &self.value
    }
}

impl<R: Resource> Stored<R> {
    pub(crate) fn decode(row: &Row) -> Result<Self, StoreError> {
        let undecodable = |reason: String| StoreError::Undecodable { key: row.key.clone(), reason };
        let value = R::decode(row.body.as_slice()).map_err(|error| undecodable(error.to_string()))?;
        // prost drops unknown fields, which shortens the encoding.
        if value.encoded_len() != row.body.len() {
            return Err(undecodable("it has fields from a later release; upgrade this master".to_owned()));
        }
        let secret =
            (!row.secret.is_empty()).then(|| Sealed { key: row.key.clone(), ciphertext: row.secret.clone() });
        Ok(Self { value, tags: row.tags.clone(), secret })
    }
}

/// An encrypted secret value, which [`View::open`](crate::View::open) decrypts.
#[derive(Clone, PartialEq, Eq)]
pub struct Sealed {
    pub(crate) key: Key,
    ciphertext: Vec<u8>,
}

impl Sealed {
    /// Returns the ciphertext, which only masters can decrypt.
    #[must_use]
    pub fn ciphertext(&self) -> &[u8] {
        &self.ciphertext
    }
}

impl fmt::Debug for Sealed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sealed").finish_non_exhaustive()
    }
}
