//! Bind-mounts host paths at staging paths that no container can modify.
//!
//! A container can write to a directory while that directory is being mounted for another, so a path that was
//! just validated may now resolve elsewhere. This module therefore never resolves a path twice: each
//! component is opened relative to the previous one.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Component, Path, PathBuf};

use crate::StageError;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use rustix::fs::{self as rfs, AtFlags, FileType, Mode, OFlags, ResolveFlags, StatxAttributes, StatxFlags};
use rustix::io::Errno;

/// Recursively bind-mounts `path` at `target`, creating the mount point. With `create_missing`, missing
/// directories of `path` are created.
///
/// # Errors
///
/// Returns an error if `path` contains a symbolic link or the mount fails.
pub fn stage(path: &Path, target: &Path, create_missing: bool) -> Result<(), StageError> {
    let failed = |source: io::Error| StageError::Mount { path: path.to_owned(), source };
    let source = open(path, create_missing).map_err(|err| match err {
        Errno::LOOP => StageError::SymbolicLink(path.to_owned()),
        other => failed(other.into()),
    })?;
    let created = is_directory(&source)
        .map_err(io::Error::from)
        .and_then(|is_directory| if is_directory { fs::create_dir_all(target) } else { create_file(target) });
    created.map_err(|source| StageError::CreateMountPoint { path: target.to_owned(), source })?;
    let source = PathBuf::from(format!("/proc/self/fd/{}", source.as_raw_fd()));
    mount(Some(&source), target, None::<&str>, MsFlags::MS_BIND | MsFlags::MS_REC, None::<&str>)
        .map_err(|err| failed(err.into()))?;
    make_slave(target).map_err(|err| failed(err.into()))
}

/// Unmounts what [`stage`] mounted and removes the mount point.
///
/// # Errors
///
/// Fails if the unmount fails or the mount point is not empty.
pub fn unstage(target: &Path) -> io::Result<()> {
    while is_mounted(target) {
        // The process that staged it may have been killed before setting the propagation.
        make_slave(target)?;
        umount2(target, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW)?;
    }
    // Never remove recursively, so that mounted data cannot be deleted.
    match fs::remove_dir(target) {
        Err(err) if err.kind() == ErrorKind::NotADirectory => fs::remove_file(target),
        Err(err) if err.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Returns whether `target` is a mount point.
pub fn is_mounted(target: &Path) -> bool {
    // Avoid blocking on an unreachable network file system.
    let flags = AtFlags::SYMLINK_NOFOLLOW | AtFlags::NO_AUTOMOUNT | AtFlags::STATX_DONT_SYNC;
    rfs::statx(rfs::CWD, target, flags, StatxFlags::empty())
        .is_ok_and(|stat| stat.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}

/// Returns whether `path` now refers to a different file or directory than the one mounted at `target`. A
/// symbolic link does not count as a replacement.
pub fn is_replaced(path: &Path, target: &Path) -> bool {
    let file_id = |stat: rfs::Stat| (stat.st_dev, stat.st_ino);
    let current = open(path, false).and_then(rfs::fstat).map(file_id);
    is_mounted(target) && current.is_ok_and(|current| rfs::lstat(target).map(file_id) != Ok(current))
}

/// Opens a path without following any symbolic link. With `create_missing`, missing directories are created.
pub fn open(path: &Path, create_missing: bool) -> Result<OwnedFd, Errno> {
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let resolve = ResolveFlags::NO_SYMLINKS | ResolveFlags::NO_MAGICLINKS;
    let mut directory = rfs::open("/", flags | OFlags::DIRECTORY, Mode::empty())?;
    for component in path.components() {
        let Component::Normal(name) = component else { continue };
        let mut next = rfs::openat2(&directory, name, flags, Mode::empty(), resolve);
        if create_missing && matches!(next, Err(Errno::NOENT)) {
            match rfs::mkdirat(&directory, name, Mode::from_raw_mode(0o755)) {
                Ok(()) | Err(Errno::EXIST) => {}
                Err(err) => return Err(err),
            }
            next = rfs::openat2(&directory, name, flags, Mode::empty(), resolve);
        }
        directory = next?;
    }
    Ok(directory)
}

/// Makes a mount a slave, so that mount events propagate from the source but never back to it.
fn make_slave(target: &Path) -> nix::Result<()> {
    mount(None::<&str>, target, None::<&str>, MsFlags::MS_SLAVE | MsFlags::MS_REC, None::<&str>)
}

fn create_file(target: &Path) -> io::Result<()> {
    target.parent().map_or(Ok(()), fs::create_dir_all)?;
    match OpenOptions::new().write(true).create_new(true).open(target) {
        Err(err) if err.kind() != ErrorKind::AlreadyExists => Err(err),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn is_directory(file: &OwnedFd) -> Result<bool, Errno> {
    Ok(FileType::from_raw_mode(rfs::fstat(file)?.st_mode) == FileType::Directory)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn rejects_symlinks_and_creates_missing_directories() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().canonicalize().unwrap();
        symlink("/etc", dir.join("link")).unwrap();
        assert_eq!(open(&dir.join("link"), true).unwrap_err(), Errno::LOOP);
        assert_eq!(open(&dir.join("link/new"), true).unwrap_err(), Errno::LOOP);
        assert_eq!(open(&dir.join("a/b"), false).unwrap_err(), Errno::NOENT);
        open(&dir.join("a/b"), true).unwrap();
        assert!(dir.join("a/b").is_dir());
    }
}
