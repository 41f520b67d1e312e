//! File copy errors.

use std::io;
use std::path::Path;

use rustix::io::Errno;
use thiserror::Error;

/// An error reading or writing files.
#[derive(Debug, Error)]
pub enum FilesError {
    /// The path does not exist.
    #[error("{0} does not exist")]
    NotFound(String),
    /// A directory was expected, but the path is something else.
    #[error("{0} is not a directory")]
    NotDirectory(String),
    /// A file would replace a directory.
    #[error("{0} is a directory and cannot be replaced by a file")]
    IsDirectory(String),
    /// The file system is read-only.
    #[error("{0} is on a read-only file system: copy to a volume or another writable location")]
    ReadOnly(String),
    /// The disk is full or the user's quota is exceeded.
    #[error("the disk containing {0} is full: free some space and try again")]
    Full(String),
    /// The path contains a symbolic link where links are not followed.
    #[error("{0} traverses a symbolic link, which is not allowed in an archive")]
    Link(String),
    /// The path is on a kernel pseudo file system.
    #[error(
        "{0} is on a kernel pseudo file system and cannot be copied: read it with a command in the container"
    )]
    Kernel(String),
    /// The files exceed the size limit.
    #[error("the copy exceeds the limit of {} GiB", crate::BYTES_MAX >> 30)]
    TooLarge,
    /// The archive stream ended prematurely.
    #[error("the archive is truncated")]
    Truncated,
    /// The input is not a tar archive or contains a forbidden entry.
    #[error("failed to read the archive: {0}")]
    Malformed(String),
    /// An entry's name or attributes exceed the metadata limit.
    #[error("tar entry metadata exceeds {} KiB", crate::METADATA_BYTES_MAX >> 10)]
    MetadataTooLarge,
    /// Any other I/O error.
    #[error("{path}: {source}")]
    Io {
        /// Path of the file.
        path: String,
        /// The underlying error.
        source: io::Error,
    },
    /// The copy was rejected, with the message of the component that rejected it.
    #[error("{0}")]
    Rejected(String),
}

impl FilesError {
    /// Classifies an I/O error on `path`.
    pub fn at(path: &Path, error: impl Into<io::Error>) -> Self {
        let path = path.display().to_string();
        let source = error.into();
        match Errno::from_io_error(&source) {
            Some(Errno::NOENT) => Self::NotFound(path),
            Some(Errno::NOTDIR) => Self::NotDirectory(path),
            Some(Errno::ISDIR) => Self::IsDirectory(path),
            Some(Errno::ROFS) => Self::ReadOnly(path),
            Some(Errno::NOSPC | Errno::DQUOT) => Self::Full(path),
            Some(Errno::LOOP) => Self::Link(path),
            _ => Self::Io { path, source },
        }
    }
}
