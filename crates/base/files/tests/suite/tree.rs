//! Textual descriptions of file trees.

use std::fs::{self, File};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use barque_files::{Archive, FilesError, Ownership, TopLevel, pack, unpack};
use bytes::Bytes;
use tempfile::TempDir;
use tokio::sync::mpsc;

/// Base modification time of fixtures, in Unix seconds. Each file adds its line number.
const BASE_MTIME_S: u64 = 1_000_000_000;

/// Creates a temporary directory from one `MODE PATH TEXT` line per file. Directories end with `/`, and links
/// use `->`.
pub(crate) fn tree(lines: &str) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    fs::set_permissions(root.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let mut times = Vec::new();
    for (number, line) in (0..).zip(lines.lines().map(str::trim).filter(|line| !line.is_empty())) {
        let (mode, rest) = line.split_once(' ').unwrap();
        let (name, text) = rest.split_once(' ').unwrap_or((rest, ""));
        let path = root.path().join(name);
        if let Some(target) = text.strip_prefix("-> ") {
            symlink(target, &path).unwrap();
            continue;
        }
        if name.ends_with('/') {
            fs::create_dir(&path).unwrap()
        } else {
            fs::write(&path, text).unwrap()
        }
        fs::set_permissions(&path, fs::Permissions::from_mode(u32::from_str_radix(mode, 8).unwrap()))
            .unwrap();
        times.push((path, UNIX_EPOCH + Duration::from_secs(BASE_MTIME_S + number)));
    }
    // Set times in reverse order, because creating an entry changes its directory's time.
    for (path, time) in times.iter().rev() {
        File::open(path).unwrap().set_modified(*time).unwrap();
    }
    root
}

/// Renders a tree as text, sorted by name. `+N` marks a file with the modification time of fixture line N.
pub(crate) fn show(root: &Path) -> String {
    let mut lines = Vec::new();
    walk(root, root, &mut lines);
    lines.sort();
    lines.join("\n")
}

fn walk(root: &Path, directory: &Path, lines: &mut Vec<String>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.strip_prefix(root).unwrap().display().to_string();
        let metadata = path.symlink_metadata().unwrap();
        let mode = metadata.permissions().mode() & 0o7777;
        let mtime_s = metadata.modified().unwrap().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs();
        let number = mtime_s.checked_sub(BASE_MTIME_S).filter(|number| *number < 1000);
        let number = number.map(|number| format!(" +{number}")).unwrap_or_default();
        if metadata.is_symlink() {
            lines.push(format!("{name} -> {}", fs::read_link(&path).unwrap().display()));
        } else if metadata.is_dir() {
            lines.push(format!("{name}/ {mode:o}{number}"));
            walk(root, &path, lines);
        } else {
            lines.push(format!("{name} {mode:o}{number} {}", fs::read_to_string(&path).unwrap()));
        }
    }
}

pub(crate) fn open(root: &Path) -> OwnedFd {
    File::open(root).unwrap().into()
}

/// Copies a path of one tree into a directory of another.
pub(crate) async fn copy(
    (from, path): (&Path, &str),
    (to, directory): (&Path, &str),
    top: TopLevel,
) -> Result<usize, FilesError> {
    let archive = pack(open(from), PathBuf::from(path), TopLevel::Kept, Ownership::Dropped);
    unpack(open(to), PathBuf::from(directory), archive, top, Ownership::Dropped).await
}

/// Returns an archive stream of `bytes`, with an end marker if `is_complete`.
pub(crate) fn archive(bytes: Vec<u8>, is_complete: bool) -> Archive {
    let (chunks, archive) = mpsc::channel(2);
    chunks.try_send(Ok(Bytes::from(bytes))).unwrap();
    if is_complete {
        chunks.try_send(Ok(Bytes::new())).unwrap();
    }
    archive
}
