//! Room on the disks that containers fill.

use std::path::{Path, PathBuf};

/// A disk that images, containers or logs fill.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disk {
    /// A directory on it.
    pub path: PathBuf,
    /// What is left.
    pub free_bytes: u64,
    /// What it has in all.
    pub total_bytes: u64,
    /// Images are on it: it has more room without them.
    pub has_images: bool,
}

impl Disk {
    /// The disk that a directory is on; `None` if nothing is there, or a file system that does not say how large it is.
    pub fn of(path: &Path, has_images: bool) -> Option<Self> {
        let found = rustix::fs::statvfs(path).ok()?;
        let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
        let (free_bytes, total_bytes) = (bytes(found.f_bavail), bytes(found.f_blocks));
        (total_bytes > 0).then(|| Self { path: path.to_owned(), free_bytes, total_bytes, has_images })
    }
}
