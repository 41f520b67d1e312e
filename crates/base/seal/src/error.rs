//! Why something does not open.

use std::io;

/// What is sealed cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SealError {
    /// Nobody gave this process a key.
    #[error("it is encrypted, and there is no key here to open it with")]
    NoKey,
    /// The key does not fit.
    #[error("it was encrypted with another key, or was changed since")]
    Unreadable,
}

impl From<SealError> for io::Error {
    /// A missing key is no damage.
    fn from(error: SealError) -> Self {
        let kind = match error {
            SealError::NoKey => io::ErrorKind::PermissionDenied,
            SealError::Unreadable => io::ErrorKind::InvalidData,
        };
        Self::new(kind, error)
    }
}
