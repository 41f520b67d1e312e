//! Decryption errors.

use std::io;

/// An error decrypting sealed data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SealError {
    /// The data is encrypted, but no key is configured.
    #[error("the data is encrypted, but no key is configured")]
    NoKey,
    /// Authentication failed: the key is wrong or the data was modified.
    #[error("the data was encrypted with another key or has been modified")]
    Unreadable,
}

impl From<SealError> for io::Error {
    /// Maps a missing key to `PermissionDenied`, so that it is not mistaken for corruption.
    fn from(error: SealError) -> Self {
        let kind = match error {
            SealError::NoKey => io::ErrorKind::PermissionDenied,
            SealError::Unreadable => io::ErrorKind::InvalidData,
        };
        Self::new(kind, error)
    }
}
