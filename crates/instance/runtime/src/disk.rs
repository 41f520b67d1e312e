//! Free space on the disks that the runtime writes to.

use std::path::{Path, PathBuf};

/// A disk that stores images, containers or logs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disk {
    /// A directory on the disk.
    pub path: PathBuf,
    /// Available space in bytes.
    pub free_bytes: u64,
    /// Total size in bytes.
    pub total_bytes: u64,
    /// Whether the disk stores images, so that removing images frees space on it.
    pub has_images: bool,
}

impl Disk {
    /// Returns the disk that contains `path`, or `None` if the path does not exist or its file system reports
    /// no size.
    pub fn containing(path: &Path, has_images: bool) -> Option<Self> {
        let stat = rustix::fs::statvfs(path).ok()?;
        let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
        let free_bytes = bytes(stat.f_bavail);
        let total_bytes = bytes(stat.f_blocks);
        (total_bytes > 0).then(|| Self { path: path.to_owned(), free_bytes, total_bytes, has_images })
    }
}
