//! Atomic, durable replacement of a file: after a crash or power loss the path holds either the old contents
//! or the new.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Replaces the file at `path` with `bytes`, readable only by its owner.
///
/// # Errors
///
/// Returns an error if the file or its directory cannot be written or synced.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    write_with(path, bytes, |_| Ok(()))
}

/// Like [`write()`], but calls `prepare` on the new file before renaming it into place, for example to change
/// its owner.
///
/// # Errors
///
/// Returns the errors of [`write()`] and of `prepare`.
pub fn write_with(
    path: &Path,
    bytes: &[u8],
    prepare: impl FnOnce(&File) -> io::Result<()>,
) -> io::Result<()> {
    let temp_path = path.with_extension("draft");
    // An interrupted write may have left a temporary file. If it cannot be removed, `create_new` fails.
    let _ = fs::remove_file(&temp_path);
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temp_path)?;
    file.write_all(bytes)?;
    prepare(&file)?;
    file.sync_all()?;
    rename(&temp_path, path)
}

/// Renames a file that is already synced, then syncs the directory of `to`, without which a power loss can
/// undo the rename.
///
/// # Errors
///
/// Returns an error if the rename or the sync fails.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    let dir = to.parent().filter(|dir| !dir.as_os_str().is_empty());
    File::open(dir.unwrap_or(Path::new(".")))?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
    use std::mem::MaybeUninit;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn replaces_file_despite_leftover_temp_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key.pem");
        fs::write(&path, "old").unwrap();
        fs::write(path.with_extension("draft"), "interrupted").unwrap();
        write(&path, b"new").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    /// inotify does not report fsync, but it reports the open that fsync needs.
    #[test]
    fn syncs_directory_after_rename() {
        let dir = tempfile::tempdir().unwrap();
        let watcher = inotify::init(CreateFlags::NONBLOCK).unwrap();
        inotify::add_watch(&watcher, dir.path(), WatchFlags::OPEN | WatchFlags::MOVED_TO).unwrap();
        write(&dir.path().join("key.pem"), b"new").unwrap();
        let mut buffer = [MaybeUninit::uninit(); 1024];
        let mut reader = inotify::Reader::new(&watcher, &mut buffer);
        let events: Vec<_> = std::iter::from_fn(|| reader.next().ok().map(|event| event.events())).collect();
        assert_eq!(events, [ReadFlags::OPEN, ReadFlags::MOVED_TO, ReadFlags::OPEN | ReadFlags::ISDIR]);
    }
}
