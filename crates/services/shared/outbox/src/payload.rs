//! The input of a delivery: in its row if it is small, and in the blob store otherwise.

use barque_context::{ErrorKind, MasterContext, OperationError};
use barque_service_kit::StoreError;
use object_store::ObjectStoreExt as _;

use crate::stored::Delivery;

/// Maximum size of a payload in the Raft log.
pub const INLINE_BYTES_MAX: usize = 16 << 10;
/// The directory of payloads in the blob store.
pub const BLOB_DIRECTORY: &str = "outbox";

/// The input of a delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Payload(pub(crate) Content);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Content {
    Inline(Vec<u8>),
    Blob { name: String, size_bytes: u64 },
}

impl Payload {
    /// Returns `None` if the payload exceeds [`INLINE_BYTES_MAX`].
    #[must_use]
    pub fn inline(bytes: impl Into<Vec<u8>>) -> Option<Self> {
        let bytes = bytes.into();
        (bytes.len() <= INLINE_BYTES_MAX).then_some(Self(Content::Inline(bytes)))
    }

    /// Returns the payload of a delivery, for another one that the same transaction queues.
    #[must_use]
    pub fn of(delivery: &Delivery) -> Self {
        if delivery.blob.is_empty() {
            return Self(Content::Inline(delivery.payload.clone()));
        }
        Self(Content::Blob { name: delivery.blob.clone(), size_bytes: delivery.blob_bytes })
    }

    /// Prepares a payload of any size for one transaction that follows at once. The leader deletes a blob that no
    /// delivery refers to.
    ///
    /// # Errors
    ///
    /// Returns an error if the blob store is unavailable or full.
    pub async fn store(master: &MasterContext, bytes: impl Into<Vec<u8>>) -> Result<Self, StoreError> {
        let bytes = bytes.into();
        if bytes.len() <= INLINE_BYTES_MAX {
            return Ok(Self(Content::Inline(bytes)));
        }
        let name = format!("{BLOB_DIRECTORY}/{:032x}", rand::random::<u128>());
        let sealed = master.sealer()?.seal(&name, &bytes).map_err(|error| failed("encrypt", &error))?;
        let blobs = master.blobs_for_write().await?;
        blobs.put(&name.as_str().into(), sealed.into()).await.map_err(|error| failed("store", &error))?;
        Ok(Self(Content::Blob { name, size_bytes: bytes.len() as u64 }))
    }

    /// Returns the payload of a delivery.
    ///
    /// # Errors
    ///
    /// Returns an error if the blob cannot be read.
    pub async fn load(master: &MasterContext, delivery: &Delivery) -> Result<Vec<u8>, StoreError> {
        if delivery.blob.is_empty() {
            return Ok(delivery.payload.clone());
        }
        let blobs = master.blobs()?;
        let sealed = async { blobs.get(&delivery.blob.as_str().into()).await?.bytes().await };
        let sealed = sealed.await.map_err(|error| failed("read", &error))?;
        let opened = master.sealer()?.open(&delivery.blob, &sealed);
        opened.ok_or_else(|| failed("decrypt", &"its key is not on this master"))
    }
}

fn failed(action: &str, cause: &dyn std::fmt::Display) -> StoreError {
    OperationError::new(ErrorKind::Unavailable, format!("Failed to {action} a payload: {cause}.")).into()
}
