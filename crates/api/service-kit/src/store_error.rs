//! The errors of reads and transactions.

use barque_context::{ErrorKind, OperationError};
use barque_model::vpc::NetworkError;
use barque_state::Rejection;
use barque_store::{Key, StoreRejection};
use thiserror::Error;

/// A failed read, write or commit. A service matches the cases for which AWS has a specific error code, and
/// converts the rest to an [`OperationError`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum StoreError {
    /// The write violates a constraint, quota or limit. [`StoreRejection::Conflict`] means that every attempt
    /// of the transaction conflicted with other writes.
    #[error(transparent)]
    Rejected(#[from] StoreRejection),
    /// A change to a VPC, a subnet, a security group or an interface is not valid.
    #[error(transparent)]
    Network(#[from] NetworkError),
    /// The resource whose tags or secret were to be set does not exist.
    #[error("Resource {0} does not exist.")]
    NotFound(Key),
    /// A rolling upgrade has not been finalized.
    #[error(
        "This change to a resource of kind {kind} requires feature level {needed}, but the installation is \
         at level {level}. Upgrade all masters, then run `barque upgrade --finalize`."
    )]
    FeatureLevel {
        /// The kind of the resource.
        kind: &'static str,
        /// The level that the resource requires.
        needed: u32,
        /// The current level.
        level: u32,
    },
    /// A stored resource is corrupt or has fields that this release does not know.
    #[error(
        "Failed to decode resource {key}: {reason}. If it is corrupt, an administrator can run `barque discard`."
    )]
    Undecodable {
        /// The resource.
        key: Key,
        /// The cause.
        reason: String,
    },
    /// None of this master's keys decrypts the secret value.
    #[error(
        "Failed to decrypt the secret value of {0}: the key that encrypted it is not on this master. Set \
         the value again."
    )]
    Undecryptable(Key),
    /// The masters could not serve the read or the commit. For [`ErrorKind::Timeout`], the commit may have
    /// been applied.
    #[error(transparent)]
    Operation(#[from] OperationError),
}

impl From<StoreError> for OperationError {
    fn from(error: StoreError) -> Self {
        let kind = match error {
            StoreError::Rejected(rejection) => return Rejection::Store(rejection).into(),
            StoreError::Operation(error) => return error,
            StoreError::Network(_) => ErrorKind::InvalidParameter,
            StoreError::NotFound(_) => ErrorKind::ResourceNotFound,
            StoreError::FeatureLevel { .. } => ErrorKind::UnsupportedFeature,
            StoreError::Undecodable { .. } | StoreError::Undecryptable(_) => ErrorKind::Server,
        };
        Self::new(kind, error.to_string())
    }
}
