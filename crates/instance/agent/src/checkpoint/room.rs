//! Room on the disk that is kept for the next start, which writes before it reads.

use rustix::fs::{FallocateFlags, fallocate};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// Enough for sled to open what it has, and for the first changes.
const KEPT_BYTES: u64 = 2 * 1024 * 1024;

/// Takes it, beside the directory that it is for. If it is taken already that is no error.
pub(super) fn keep(dir: &Path) -> io::Result<()> {
    let file = file(dir);
    if file.exists() {
        return Ok(());
    }
    let taken = fallocate(File::create(&file)?, FallocateFlags::empty(), 0, KEPT_BYTES);
    taken.map_err(|error| {
        // Half of it is none.
        let _ = fs::remove_file(&file);
        error.into()
    })
}

/// Lets it go. Says whether there was any.
pub(super) fn release(dir: &Path) -> bool {
    fs::remove_file(file(dir)).is_ok()
}

/// Whether something was not written for lack of room.
pub(super) fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

fn file(dir: &Path) -> PathBuf {
    dir.with_extension("room")
}
