//! The blob store, which holds data that is too large for the Raft log, and the registry's address.

use crate::{Caller, Consistency, ErrorKind, MasterContext, OperationError};
use barque_state::State;
use barque_state::store::{BASE_LEVEL, Commit, Key, Row, Write};
use object_store::ObjectStore;
use std::sync::Arc;

/// The registry's address if none is set: the default AWS endpoint on loopback.
pub(crate) const DEFAULT_REGISTRY_ADDRESS: &str = "127.0.0.1:7030";

/// The blob store that a master's configuration selects.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum BlobSetting {
    /// None, so the master uses the embedded store unless the installation uses a bucket.
    #[default]
    Unset,
    /// The embedded store.
    Embedded,
    /// An S3 bucket.
    Bucket,
}

/// The key of a row that exists while the installation writes to a bucket.
fn bucket_marker() -> Key {
    Key::new("blobs:setting", "bucket")
}

fn uses_bucket(state: &State) -> bool {
    state.store().get(&bucket_marker()).is_some()
}

/// Protects data that masters hold outside the Raft log from membership changes.
#[async_trait::async_trait]
pub trait RemovalGuard: Send + Sync {
    /// Returns once the other masters no longer depend on the data of the master `node_id`.
    ///
    /// # Errors
    ///
    /// Returns an error that explains why the master must stay.
    async fn prepare_removal(&self, node_id: u64) -> Result<(), OperationError>;
}

impl MasterContext {
    /// Sets the blob store.
    #[must_use]
    pub fn with_blobs(self, blobs: Arc<dyn ObjectStore>) -> Self {
        self.update_settings(|settings| settings.blobs = Some(blobs));
        self
    }

    /// Returns the blob store for a write, after recording whether it is a bucket. A master that has not applied
    /// the bucket's settings then fails instead of storing blobs where the other masters cannot find them.
    ///
    /// # Errors
    ///
    /// Same as [`MasterContext::blobs`], or an unavailable error if there is no quorum.
    pub async fn blobs_for_write(&self) -> Result<Arc<dyn ObjectStore>, OperationError> {
        let is_recorded = self.read(Consistency::Linearizable, |state| Ok(uses_bucket(state))).await?;
        let write = match (self.settings().blob_setting, is_recorded) {
            (BlobSetting::Bucket, false) => {
                Write::Put { row: Arc::new(Row::new(bucket_marker(), Vec::new())), quota: 1 }
            }
            (BlobSetting::Embedded, true) => Write::Delete(bucket_marker()),
            _ => return self.blobs(),
        };
        let commit = Commit { level: BASE_LEVEL, conditions: Vec::new(), writes: vec![write] };
        self.commit(&Caller { principal: "barque:blobs".to_owned() }, commit).await?;
        self.blobs()
    }

    /// Returns the blob store, which all masters share.
    ///
    /// Objects are immutable: a name is written once, with `put` or `put_multipart`, and is never reused after
    /// its deletion. An object is durable when the write returns. Every part of a multipart upload except the
    /// last must have the same size of at least 5 MiB, as S3 requires. If the store has no space left, the
    /// error's chain of sources contains an [`std::io::Error`] of the kind `StorageFull`.
    ///
    /// # Errors
    ///
    /// Returns an error if this master has none, or lacks the settings of the installation's bucket.
    pub fn blobs(&self) -> Result<Arc<dyn ObjectStore>, OperationError> {
        let settings = self.settings();
        if settings.blob_setting == BlobSetting::Unset && self.replica().with_state(uses_bucket) {
            let message = "The installation stores blobs in an S3 bucket, but this master has no settings for it. \
                           If this persists, set blobs.bucket or blobs.embedded with `barque config set`.";
            return Err(OperationError::new(ErrorKind::Unavailable, message));
        }
        let missing = || OperationError::new(ErrorKind::UnsupportedFeature, "This master has no blob store.");
        settings.blobs.clone().ok_or_else(missing)
    }

    /// Sets the registry's address.
    #[must_use]
    pub fn with_registry_address(self, address: impl Into<String>) -> Self {
        Self { registry_address: address.into().into(), ..self }
    }

    /// Returns the `HOST:PORT` at which clients reach the registry. Repository URIs begin with it.
    #[must_use]
    pub fn registry_address(&self) -> &str {
        &self.registry_address
    }

    /// Sets the guard that runs before an operator removes or replaces a master.
    #[must_use]
    pub fn with_removal_guard(self, guard: Option<Arc<dyn RemovalGuard>>) -> Self {
        Self { removal_guard: guard, ..self }
    }

    /// Runs the [`RemovalGuard`], if this master has one, and returns its result.
    pub async fn prepare_removal(&self, node_id: u64) -> Result<(), OperationError> {
        match &self.removal_guard {
            Some(guard) => guard.prepare_removal(node_id).await,
            None => Ok(()),
        }
    }
}
