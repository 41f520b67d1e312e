//! The errors of the operations that the ECR API and the registry share.

use barque_context::OperationError;
use barque_service_kit::StoreError;
use thiserror::Error;

use crate::manifest::ManifestError;

/// A failed operation on repositories or their content. Each surface maps it to its own error codes.
#[derive(Debug, Error)]
pub enum EcrError {
    /// The repository name is malformed.
    #[error(
        "The repository name is invalid. It must have 2 to 256 characters: lowercase letters and digits, \
         separated by '.', '_', '__', hyphens or '/'."
    )]
    InvalidName,
    /// The tag is malformed.
    #[error(
        "The image tag is invalid. It must have 1 to 300 letters, digits, '_', '.' or '-', and must not begin \
         with '.' or '-'."
    )]
    InvalidTag,
    /// The digest is malformed or uses another algorithm.
    #[error("The digest is invalid. It must be 'sha256:' followed by 64 lowercase hexadecimal digits.")]
    InvalidDigest,
    /// The manifest is malformed.
    #[error("The image manifest is invalid: {0}.")]
    InvalidManifest(#[from] ManifestError),
    /// The repository with this name does not exist.
    #[error("The repository with name '{0}' does not exist in the registry.")]
    RepositoryNotFound(String),
    /// The repository has no image with this tag or digest.
    #[error("The image '{0}' does not exist in the repository.")]
    ImageNotFound(String),
    /// The repository has no blob with this digest.
    #[error("The layer with digest '{0}' does not exist in the repository.")]
    BlobNotFound(String),
    /// The upload does not exist, has expired or belongs to another repository.
    #[error("The upload does not exist in the repository, or has expired. Start a new upload.")]
    UploadNotFound,
    /// A chunk does not continue its upload.
    #[error("The upload has {size_bytes} bytes, so the next part must begin at that offset.")]
    InvalidOffset {
        /// The size of the upload so far.
        size_bytes: u64,
    },
    /// The content does not have the digest that the client stated.
    #[error("The content has the digest '{actual}', but '{expected}' was specified.")]
    DigestMismatch {
        /// The stated digest.
        expected: String,
        /// The computed digest.
        actual: String,
    },
    /// A manifest refers to a blob with this digest that the repository lacks.
    #[error(
        "The manifest refers to the layer '{0}', which does not exist in the repository. Upload it first."
    )]
    MissingBlob(String),
    /// An index lists a manifest with this digest that the repository lacks.
    #[error(
        "The manifest list refers to the image '{0}', which does not exist in the repository. Push it first."
    )]
    MissingChild(String),
    /// This tag is immutable and names another image.
    #[error("The image tag '{0}' already exists and cannot be overwritten because the tag is immutable.")]
    ImmutableTag(String),
    /// The index with this digest lists the image that was to be deleted.
    #[error("The image is referenced by the manifest list '{0}'. Delete the manifest list first.")]
    ReferencedByIndex(String),
    /// A limit of the registry was exceeded.
    #[error("The limit of {limit} {unit} has been exceeded.")]
    LimitExceeded {
        /// The maximum.
        limit: u64,
        /// What is counted, such as `tags per image`.
        unit: &'static str,
    },
    /// The sender's stream failed.
    #[error("Failed to receive the content: {0}.")]
    Interrupted(#[source] std::io::Error),
    /// The blob store failed, for example because it is full.
    #[error("Failed to access the blob store: {0}")]
    BlobStore(#[from] object_store::Error),
    /// A read or commit of the replicated state failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl From<OperationError> for EcrError {
    fn from(error: OperationError) -> Self {
        Self::Store(error.into())
    }
}
