//! Devices that are the machine: its disks and its memory.

use std::fs;
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;

/// Character devices behind which the machine's memory and ports lie.
const MEMORY: [&str; 3] = ["/dev/mem", "/dev/kmem", "/dev/port"];

/// The first disk that a path is or holds, or the machine's memory. Links in a directory are not followed: no runtime gives out what
/// they lead to. A path that cannot be looked at is left to the runtime, which looks again.
pub(super) fn holds_machine(path: &Path) -> Option<String> {
    let metadata = fs::metadata(path).ok()?;
    if metadata.file_type().is_block_device() || MEMORY.iter().any(|memory| path == Path::new(memory)) {
        return Some(path.display().to_string());
    }
    if !metadata.is_dir() {
        return None;
    }
    let entries = fs::read_dir(path).ok()?.filter_map(Result::ok);
    let real = entries.filter(|entry| entry.file_type().is_ok_and(|kind| !kind.is_symlink()));
    real.map(|entry| entry.path()).find_map(|path| holds_machine(&path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_machine_is_known_by_its_memory() {
        assert_eq!(holds_machine(Path::new("/dev/null")), None);
        assert_eq!(holds_machine(Path::new("/dev/nothing")), None);
        if Path::new("/dev/mem").exists() {
            assert_eq!(holds_machine(Path::new("/dev/mem")).as_deref(), Some("/dev/mem"));
        }
    }
}
