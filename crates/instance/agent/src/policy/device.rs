//! Detects devices that give control of the host: disks and memory.

use std::fs;
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;

/// Character devices that expose the host's memory and I/O ports.
const MEMORY_DEVICES: [&str; 3] = ["/dev/mem", "/dev/kmem", "/dev/port"];

/// Returns the first disk or memory device at or under `path`. Symbolic links inside a directory are not
/// followed, because no runtime exposes their targets. A path that cannot be inspected is left to the
/// runtime, which checks it again.
pub(super) fn find_protected_device(path: &Path) -> Option<String> {
    let metadata = fs::metadata(path).ok()?;
    if metadata.file_type().is_block_device() || MEMORY_DEVICES.iter().any(|memory| path == Path::new(memory))
    {
        return Some(path.display().to_string());
    }
    if !metadata.is_dir() {
        return None;
    }
    let entries = fs::read_dir(path).ok()?.filter_map(Result::ok);
    let non_symlinks = entries.filter(|entry| entry.file_type().is_ok_and(|kind| !kind.is_symlink()));
    non_symlinks.map(|entry| entry.path()).find_map(|path| find_protected_device(&path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_memory_devices() {
        assert_eq!(find_protected_device(Path::new("/dev/null")), None);
        assert_eq!(find_protected_device(Path::new("/dev/nothing")), None);
        if Path::new("/dev/mem").exists() {
            assert_eq!(find_protected_device(Path::new("/dev/mem")).as_deref(), Some("/dev/mem"));
        }
    }
}
