//! Image store errors.

use std::io;
use std::path::{Path, PathBuf};

use barque_runtime::{RuntimeError, RuntimeErrorKind};
use thiserror::Error;

/// An error from the image store.
#[derive(Debug, Error)]
pub enum ImageError {
    /// The image reference is invalid.
    #[error("\"{reference}\" is not an image reference: {reason}")]
    Reference {
        reference: String,
        #[source]
        reason: ReferenceError,
    },
    /// The image is not stored locally, and no registry was queried.
    #[error(
        "no image \"{0}\" on this machine; load it with `barque image load FILE` or pull it from a registry"
    )]
    NotFound(String),
    /// The content does not match its digest or is not in the expected format.
    #[error("{subject}: {reason}")]
    Malformed { subject: String, reason: String },
    /// A layer entry would escape the layer's directory.
    #[error("image rejected: layer entry \"{0}\" escapes the layer directory")]
    Escape(String),
    /// The request to the registry failed.
    #[error("{0}")]
    Registry(String),
    /// The request to the registry timed out.
    #[error("the registry {registry} did not respond for \"{reference}\" within {seconds} s")]
    TimedOut { registry: String, reference: String, seconds: u64 },
    /// The store belongs to another user.
    #[error(
        "the images in {} belong to the user with id {owner}: use another data directory, or run as \
         that user",
        path.display()
    )]
    Owner { path: PathBuf, owner: u32 },
    /// A file system operation failed.
    #[error("{operation} {}: {source}", path.display())]
    Io { operation: &'static str, path: PathBuf, source: io::Error },
}

/// The part of an image reference that violates Docker's grammar.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum ReferenceError {
    #[error("the registry is not a valid host name")]
    Registry,
    #[error("the registry's port is not a number up to 65535")]
    Port,
    #[error("the repository name is missing")]
    NoRepository,
    #[error("the repository name is longer than 255 characters")]
    RepositoryLength,
    #[error("the repository name must be lowercase")]
    UpperCase,
    #[error("the repository name must consist of a-z and 0-9, with single separators (. _ - /) between them")]
    RepositorySyntax,
    #[error("the tag must be 1 to 128 letters, digits, _ . or -, and must not start with . or -")]
    Tag,
    #[error("the digest must start with sha256:, sha384: or sha512:")]
    DigestAlgorithm,
    #[error("the digest is incomplete or not hexadecimal")]
    DigestSyntax,
}

impl ImageError {
    /// Returns a `map_err` adapter that records the operation and the path.
    pub(crate) fn io(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { operation, path, source }
    }

    pub(crate) fn malformed(subject: impl Into<String>, reason: impl ToString) -> Self {
        Self::Malformed { subject: subject.into(), reason: reason.to_string() }
    }
}

impl From<ImageError> for RuntimeError {
    fn from(error: ImageError) -> Self {
        let kind = match &error {
            ImageError::Io { .. } | ImageError::Owner { .. } => RuntimeErrorKind::Unavailable,
            ImageError::Reference { .. }
            | ImageError::NotFound(_)
            | ImageError::Malformed { .. }
            | ImageError::Escape(_)
            | ImageError::Registry(_)
            | ImageError::TimedOut { .. } => RuntimeErrorKind::CannotPullContainer,
        };
        Self::new(kind, error.to_string())
    }
}
