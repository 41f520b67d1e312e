//! Disk space reserved for the next start, because opening the store writes before it reads.

use rustix::fs::{FallocateFlags, fallocate};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// Space needed for sled to open its files and write the first changes.
const RESERVED_BYTES: u64 = 2 * 1024 * 1024;

/// Reserves the space in a file next to `dir`. Succeeds if it is already reserved.
pub(super) fn allocate(dir: &Path) -> io::Result<()> {
    let file = file(dir);
    if file.exists() {
        return Ok(());
    }
    let allocated = fallocate(File::create(&file)?, FallocateFlags::empty(), 0, RESERVED_BYTES);
    allocated.map_err(|error| {
        // Remove a partial reservation.
        let _ = fs::remove_file(&file);
        error.into()
    })
}

/// Releases the reservation and returns whether there was one.
pub(super) fn release(dir: &Path) -> bool {
    fs::remove_file(file(dir)).is_ok()
}

/// Returns whether a write failed for lack of space.
pub(super) fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

fn file(dir: &Path) -> PathBuf {
    dir.with_extension("room")
}
