//! Why an image could not be had, in words that say what to do.

use std::io;
use std::path::{Path, PathBuf};

use barque_runtime::{RuntimeError, RuntimeErrorKind};
use thiserror::Error;

/// A failure of the image store.
#[derive(Debug, Error)]
pub enum ImageError {
    /// Not an image reference.
    #[error("\"{reference}\" is not an image reference: {reason}")]
    Reference {
        reference: String,
        #[source]
        reason: ReferenceError,
    },
    /// There is no such image here and nobody was asked.
    #[error(
        "no image \"{0}\" on this machine; load it with `barque image load FILE` or pull it from a registry"
    )]
    NotFound(String),
    /// The content is not what its digest says, or breaks the format.
    #[error("{what}: {reason}")]
    Malformed { what: String, reason: String },
    /// An entry of a layer would leave the layer's directory.
    #[error("a layer holds the entry \"{0}\", which leads outside of it: the image is refused")]
    Escape(String),
    /// The registry's answer.
    #[error("{0}")]
    Registry(String),
    /// The registry took too long.
    #[error("the registry {registry} did not answer for \"{reference}\" within {seconds} s")]
    TimedOut { registry: String, reference: String, seconds: u64 },
    /// The store of another user.
    #[error(
        "the images in {} belong to the user with id {owner}: use another data directory, or be that user",
        path.display()
    )]
    Owner { path: PathBuf, owner: u32 },
    /// The disk.
    #[error("{what} {}: {source}", path.display())]
    Io { what: &'static str, path: PathBuf, source: io::Error },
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
    /// For `map_err`: what was being done, and to what.
    pub(crate) fn io(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { what, path, source }
    }

    pub(crate) fn malformed(what: impl Into<String>, reason: impl ToString) -> Self {
        Self::Malformed { what: what.into(), reason: reason.to_string() }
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
