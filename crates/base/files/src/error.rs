//! What keeps files from being copied, and what to do.

use std::io;
use std::path::Path;

use rustix::io::Errno;
use thiserror::Error;

/// Files could not be read or written.
#[derive(Debug, Error)]
pub enum FilesError {
    /// Nothing has this name.
    #[error("{0} is not there")]
    NotFound(String),
    /// Something that is no directory stands where one is needed.
    #[error("{0} is no directory")]
    NotDirectory(String),
    /// A directory stands where a file is to come.
    #[error("{0} is a directory: a file does not take its place")]
    IsDirectory(String),
    /// The file system takes no changes.
    #[error("{0} is on a read-only file system: copy to a volume or another place that can be written")]
    ReadOnly(String),
    /// The disk is full, or what its user may have of it.
    #[error("the disk that {0} is on is full: make room there and try again")]
    Full(String),
    /// A link stands where none is followed.
    #[error("{0} leads through a symbolic link, which an archive may not")]
    Link(String),
    /// The kernel makes it up as it is asked.
    #[error("{0} belongs to the kernel and is no file to copy: a command in the container can read it")]
    Kernel(String),
    /// There is no end to it.
    #[error("more than {} GiB: this is no copy any more", crate::BYTES_MAX >> 30)]
    TooLarge,
    /// The archive ended before its end.
    #[error("the archive broke off")]
    BrokenOff,
    /// The archive is none, or says what none may.
    #[error("the archive cannot be read: {0}")]
    Malformed(String),
    /// No file has such a name, nor such attributes.
    #[error("the archive says more than {} KiB about one file before it comes", crate::WORDS_BYTES_MAX >> 10)]
    Wordy,
    /// Anything else that the system says.
    #[error("{path}: {source}")]
    Io {
        /// The file.
        path: String,
        /// What was said.
        source: io::Error,
    },
    /// In the words of who was to do it.
    #[error("{0}")]
    Refused(String),
}

impl FilesError {
    /// What went wrong with the file at `path`.
    pub fn at(path: &Path, error: impl Into<io::Error>) -> Self {
        let (path, source) = (path.display().to_string(), error.into());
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
