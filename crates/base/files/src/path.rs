//! What is where below a root.

use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Component, Path, PathBuf};

use rustix::fs::{self as rfs, AtFlags, FileType, Mode, OFlags, ResolveFlags};
use rustix::io::Errno;

use crate::FilesError;

/// Links that may lead to each other: as many as the kernel follows.
const LINKS_MAX: usize = 40;
/// How often a path is tried that something was renamed under. The kernel cannot say then where `..` leads.
const TRIES_MAX: usize = 100;

/// What stands at a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileStat {
    /// What it is.
    pub kind: FileKind,
    /// Bytes of a file.
    pub size_bytes: u64,
    /// Who may do what: the lower 12 bits.
    pub mode: u32,
    /// When it was changed last: Unix time in milliseconds.
    pub modified_at_ms: u64,
    /// Where a link leads in the end, from the root on. Perhaps nothing is there. Empty if it is no link.
    pub target: String,
}

/// Kinds of files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileKind {
    /// A regular file.
    File,
    /// A directory.
    Directory,
    /// A symbolic link.
    Link,
    /// A device, a pipe or a socket.
    Other,
}

/// Opens a directory below `root` as if `root` were `/`, symbolic links included.
///
/// # Errors
/// The kernel's.
pub fn open_in_root(root: &OwnedFd, path: &Path) -> Result<OwnedFd, Errno> {
    resolve(root, path, OFlags::RDONLY, ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS)
}

/// The parts of a path below a root; `None` if it goes up. A leading `/` means the root, as in Docker.
#[must_use]
pub fn parts_inside(path: &Path) -> Option<Vec<OsString>> {
    let mut parts = Vec::new();
    for component in path.components() {
        match component {
            Component::Normal(part) => parts.push(part.to_owned()),
            Component::CurDir | Component::RootDir => {}
            Component::ParentDir | Component::Prefix(_) => return None,
        }
    }
    Some(parts)
}

/// What stands at a path below `root`; `None` if nothing does. A link at its end is followed if `/` or `/.` comes after it.
///
/// # Errors
/// If the path leads through something that is no directory, or may not be looked at.
pub fn stat(root: &OwnedFd, path: &Path) -> Result<Option<FileStat>, FilesError> {
    let found = locate(root, path)
        .and_then(|(directory, name)| rfs::statat(&directory, name.as_os_str(), AtFlags::SYMLINK_NOFOLLOW));
    let stat = match found {
        Err(Errno::NOENT) => return Ok(None),
        other => other.map_err(|err| FilesError::at(path, err))?,
    };
    #[expect(clippy::wildcard_enum_match_arm, reason = "nothing else is copied")]
    let kind = match FileType::from_raw_mode(stat.st_mode) {
        FileType::RegularFile => FileKind::File,
        FileType::Directory => FileKind::Directory,
        FileType::Symlink => FileKind::Link,
        _ => FileKind::Other,
    };
    let target = match kind {
        FileKind::Link => follow(root, path).to_string_lossy().into_owned(),
        FileKind::File | FileKind::Directory | FileKind::Other => String::new(),
    };
    let seconds = u64::try_from(stat.st_mtime).unwrap_or_default();
    Ok(Some(FileStat {
        kind,
        size_bytes: u64::try_from(stat.st_size).unwrap_or_default(),
        mode: stat.st_mode & 0o7777,
        modified_at_ms: seconds.saturating_mul(1000) + stat.st_mtime_nsec / 1_000_000,
        target,
    }))
}

/// The directory that a path is in, and its name there; `.` for a directory that is meant itself.
pub(crate) fn locate(root: &OwnedFd, path: &Path) -> Result<(OwnedFd, OsString), Errno> {
    let (parent, name) = split(path);
    let flags = ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS;
    Ok((resolve(root, parent, OFlags::PATH, flags)?, name.to_owned()))
}

/// Opens a directory below another one, with no link on the way.
pub(crate) fn open_below(directory: &OwnedFd, path: &Path) -> Result<OwnedFd, Errno> {
    let flags = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS | ResolveFlags::NO_MAGICLINKS;
    resolve(directory, path, OFlags::PATH, flags)
}

fn resolve(root: &OwnedFd, path: &Path, flags: OFlags, resolve: ResolveFlags) -> Result<OwnedFd, Errno> {
    let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
    let flags = flags | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let open = || rfs::openat2(root, path, flags, Mode::empty(), resolve);
    let mut tries = (0..TRIES_MAX).map(|_| open());
    tries.find(|opened| !matches!(opened, Err(Errno::AGAIN))).unwrap_or(Err(Errno::AGAIN))
}

/// As `cp` reads a path: with `/` or `/.` at its end it means the directory that is there, else what has the name.
fn split(path: &Path) -> (&Path, &OsStr) {
    let bytes = path.as_os_str().as_bytes();
    let means_itself = bytes.ends_with(b"/") || bytes.ends_with(b"/.");
    match (path.parent(), path.file_name()) {
        (Some(parent), Some(name)) if !means_itself => (parent, name),
        _ => (path, OsStr::new(".")),
    }
}

/// Where the links at the end of a path lead.
fn follow(root: &OwnedFd, path: &Path) -> PathBuf {
    let mut at = Path::new("/").join(path);
    for _ in 0..LINKS_MAX {
        let target = locate(root, &at)
            .and_then(|(directory, name)| rfs::readlinkat(&directory, name.as_os_str(), Vec::new()));
        // No link, or nothing there (yet).
        let Ok(target) = target else { break };
        let target = OsString::from_vec(target.into_bytes());
        // An absolute one begins at the root again.
        at = split(&at).0.join(target);
    }
    at
}
