//! The errors of appends, reads and maintenance.

use barque_context::OperationError;
use barque_service_kit::{Code, Error, StoreError};
use std::sync::Arc;

/// A failed operation on chunks.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ChunkError {
    /// The queue or the budget is full. Nothing was stored.
    #[error("Rate exceeded: data arrives faster than the masters can store it. Retry later.")]
    Throttled,
    /// One append or read exceeds a size limit.
    #[error("The request covers too much data. Split it into smaller ones.")]
    TooLarge,
    /// The blob store failed.
    #[error("Failed to access chunk {id} in the blob store: {cause}")]
    Blob {
        /// The chunk, or the directory that was listed.
        id: String,
        /// The blob store's error.
        cause: Arc<object_store::Error>,
    },
    /// A block cannot be decrypted or decoded.
    #[error("Failed to decode chunk {0}: it is damaged, or the key that encrypted it is not on this master.")]
    Undecodable(String),
    /// A block cannot be compressed or encrypted.
    #[error("Failed to encode a chunk: {0}")]
    Encoding(Arc<dyn std::error::Error + Send + Sync>),
    /// The work timed out, or the master is shutting down.
    #[error("The access to the blob store timed out or was interrupted. Retry the request.")]
    Interrupted,
    /// The index cannot be read or changed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl ChunkError {
    pub(crate) fn blob(id: &str, cause: object_store::Error) -> Self {
        Self::Blob { id: id.to_owned(), cause: Arc::new(cause) }
    }

    /// Returns the chunk if the error means that retrying will not make it readable.
    pub(crate) fn lost_chunk(&self) -> Option<&str> {
        if let Self::Blob { id, cause } = self {
            matches!(**cause, object_store::Error::NotFound { .. }).then_some(id)
        } else if let Self::Undecodable(id) = self {
            Some(id)
        } else {
            None
        }
    }
}

impl From<OperationError> for ChunkError {
    fn from(error: OperationError) -> Self {
        Self::Store(error.into())
    }
}

impl From<ChunkError> for Error {
    fn from(error: ChunkError) -> Self {
        match error {
            ChunkError::Store(error) => error.into(),
            ChunkError::Throttled => Self::new(Code::Throttled, error.to_string()),
            ChunkError::TooLarge => Self::invalid(error.to_string()),
            ChunkError::Blob { .. }
            | ChunkError::Undecodable(_)
            | ChunkError::Encoding(_)
            | ChunkError::Interrupted => Self::new(Code::Internal, error.to_string()),
        }
    }
}
