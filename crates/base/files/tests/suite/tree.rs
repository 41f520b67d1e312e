//! Trees of files as texts.

use std::fs::{self, File};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use barque_files::{Archive, FilesError, Owners, Top, pack, unpack};
use bytes::Bytes;
use tempfile::TempDir;
use tokio::sync::mpsc;

/// Everything in a fixture was changed so many seconds after 1970, plus its number.
const CHANGED_S: u64 = 1_000_000_000;

/// A directory of its own, with a tree in it: a line for each file, `MODE PATH TEXT`; directories end with `/`, links have `->`.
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
        times.push((path, UNIX_EPOCH + Duration::from_secs(CHANGED_S + number)));
    }
    // What comes into a directory changes it.
    for (path, time) in times.iter().rev() {
        File::open(path).unwrap().set_modified(*time).unwrap();
    }
    root
}

/// A tree as such a text, in the order of names; `+N` stands before what was changed at the time of the fixture's line N.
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
        let found = path.symlink_metadata().unwrap();
        let mode = found.permissions().mode() & 0o7777;
        let changed = found.modified().unwrap().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs();
        let number = changed.checked_sub(CHANGED_S).filter(|number| *number < 1000);
        let number = number.map(|number| format!(" +{number}")).unwrap_or_default();
        if found.is_symlink() {
            lines.push(format!("{name} -> {}", fs::read_link(&path).unwrap().display()));
        } else if found.is_dir() {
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
    top: Top,
) -> Result<usize, FilesError> {
    let archive = pack(open(from), PathBuf::from(path), Top::Kept, Owners::Dropped);
    unpack(open(to), PathBuf::from(directory), archive, top, Owners::Dropped).await
}

/// An archive of these bytes, whole or not.
pub(crate) fn archive(bytes: Vec<u8>, is_whole: bool) -> Archive {
    let (pieces, archive) = mpsc::channel(2);
    pieces.try_send(Ok(Bytes::from(bytes))).unwrap();
    if is_whole {
        pieces.try_send(Ok(Bytes::new())).unwrap();
    }
    archive
}
