//! Path resolution confined to a root directory.

use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Component, Path, PathBuf};

use rustix::fs::{self as rfs, AtFlags, FileType, Mode, OFlags, ResolveFlags};
use rustix::io::Errno;

use crate::FilesError;

/// Maximum length of a symbolic link chain, as in the kernel.
const LINKS_MAX: usize = 40;
/// Maximum attempts to resolve a path. The kernel returns `EAGAIN` if a concurrent rename makes `..` unsafe
/// to resolve.
const ATTEMPTS_MAX: usize = 100;

/// Metadata of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileStat {
    /// The file type.
    pub kind: FileKind,
    /// Size in bytes.
    pub size_bytes: u64,
    /// Permission bits: the lower 12 bits of the mode.
    pub mode: u32,
    /// Last modification time, in Unix milliseconds.
    pub modified_at_ms: u64,
    /// Final target of a symbolic link, as an absolute path within the root. The target may not exist. Empty
    /// for other file types.
    pub target: String,
}

/// A file type.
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

/// Opens a directory below `root`, treating `root` as `/`, including for symbolic links.
///
/// # Errors
///
/// Returns the error of `openat2`.
pub fn open_in_root(root: &OwnedFd, path: &Path) -> Result<OwnedFd, Errno> {
    resolve(root, path, OFlags::RDONLY, ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS)
}

/// Returns the components of a path below a root, or `None` if it contains `..`. A leading `/` refers to the
/// root, as in Docker.
#[must_use]
pub fn confined_components(path: &Path) -> Option<Vec<OsString>> {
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

/// Returns the metadata of `path` below `root`, or `None` if it does not exist. A trailing symbolic link is
/// followed only if the path ends with `/` or `/.`.
///
/// # Errors
///
/// Returns an error if a parent component is not a directory or access is denied.
pub fn stat(root: &OwnedFd, path: &Path) -> Result<Option<FileStat>, FilesError> {
    let found = locate(root, path)
        .and_then(|(directory, name)| rfs::statat(&directory, name.as_os_str(), AtFlags::SYMLINK_NOFOLLOW));
    let stat = match found {
        Err(Errno::NOENT) => return Ok(None),
        other => other.map_err(|err| FilesError::at(path, err))?,
    };
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other file type is copied")]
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

/// Returns the open parent directory of `path` and the file name, which is `.` if the path refers to the
/// directory itself.
pub(crate) fn locate(root: &OwnedFd, path: &Path) -> Result<(OwnedFd, OsString), Errno> {
    let (parent, name) = split(path);
    let flags = ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS;
    Ok((resolve(root, parent, OFlags::PATH, flags)?, name.to_owned()))
}

/// Opens a directory below `directory` without following symbolic links.
pub(crate) fn open_below(directory: &OwnedFd, path: &Path) -> Result<OwnedFd, Errno> {
    let flags = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS | ResolveFlags::NO_MAGICLINKS;
    resolve(directory, path, OFlags::PATH, flags)
}

fn resolve(root: &OwnedFd, path: &Path, flags: OFlags, resolve: ResolveFlags) -> Result<OwnedFd, Errno> {
    let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
    let flags = flags | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let open = || rfs::openat2(root, path, flags, Mode::empty(), resolve);
    let mut attempts = (0..ATTEMPTS_MAX).map(|_| open());
    attempts.find(|opened| !matches!(opened, Err(Errno::AGAIN))).unwrap_or(Err(Errno::AGAIN))
}

/// Splits a path as `cp` does: with a trailing `/` or `/.` it refers to the directory itself, otherwise to
/// the named entry.
fn split(path: &Path) -> (&Path, &OsStr) {
    let bytes = path.as_os_str().as_bytes();
    let is_directory_itself = bytes.ends_with(b"/") || bytes.ends_with(b"/.");
    match (path.parent(), path.file_name()) {
        (Some(parent), Some(name)) if !is_directory_itself => (parent, name),
        _ => (path, OsStr::new(".")),
    }
}

/// Follows the chain of symbolic links at the end of `path`.
fn follow(root: &OwnedFd, path: &Path) -> PathBuf {
    let mut current = Path::new("/").join(path);
    for _ in 0..LINKS_MAX {
        let target = locate(root, &current)
            .and_then(|(directory, name)| rfs::readlinkat(&directory, name.as_os_str(), Vec::new()));
        // The path is not a link or does not exist.
        let Ok(target) = target else { break };
        let target = OsString::from_vec(target.into_bytes());
        // An absolute target restarts at the root.
        current = split(&current).0.join(target);
    }
    current
}
