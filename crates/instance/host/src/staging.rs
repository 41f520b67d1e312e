//! Paths of this machine, mounted at places that no container can change.
//!
//! Containers write into directories that others mount at that moment, so a path that was harmless a moment ago may lead anywhere
//! now. Therefore nothing here goes by a path twice: each step is taken from the directory before it.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Component, Path, PathBuf};

use crate::StageError;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use rustix::fs::{self as rfs, AtFlags, FileType, Mode, OFlags, ResolveFlags, StatxAttributes, StatxFlags};
use rustix::io::Errno;

/// Mounts `path` with all that is mounted below it at `place`, which is made. `make` makes the directories of `path` that are not there.
///
/// # Errors
/// In words. A link anywhere in `path` is one.
pub fn stage(path: &Path, place: &Path, make: bool) -> Result<(), StageError> {
    let failed = |source: io::Error| StageError::Mount { path: path.to_owned(), source };
    let source = open(path, make).map_err(|err| match err {
        Errno::LOOP => StageError::SymbolicLink(path.to_owned()),
        other => failed(other.into()),
    })?;
    let made = is_directory(&source)
        .map_err(io::Error::from)
        .and_then(|is_directory| if is_directory { fs::create_dir_all(place) } else { make_file(place) });
    made.map_err(|source| StageError::CreateMountPoint { path: place.to_owned(), source })?;
    let source = PathBuf::from(format!("/proc/self/fd/{}", source.as_raw_fd()));
    mount(Some(&source), place, None::<&str>, MsFlags::MS_BIND | MsFlags::MS_REC, None::<&str>)
        .map_err(|err| failed(err.into()))?;
    follow(place).map_err(|err| failed(err.into()))
}

/// Takes away what [`stage`] has mounted, and the place itself.
///
/// # Errors
/// Something is still mounted there, or in the directory.
pub fn unstage(place: &Path) -> io::Result<()> {
    while is_mounted(place) {
        // Whoever staged it may have been killed before this.
        follow(place)?;
        umount2(place, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW)?;
    }
    // What is mounted is never removed below: only an empty directory or file goes.
    match fs::remove_dir(place) {
        Err(err) if err.kind() == ErrorKind::NotADirectory => fs::remove_file(place),
        Err(err) if err.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Whether something is mounted at a place.
pub fn is_mounted(place: &Path) -> bool {
    // What is there may be a network's, and the network away.
    let flags = AtFlags::SYMLINK_NOFOLLOW | AtFlags::NO_AUTOMOUNT | AtFlags::STATX_DONT_SYNC;
    rfs::statx(rfs::CWD, place, flags, StatxFlags::empty())
        .is_ok_and(|found| found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}

/// Whether another file or directory stands at `path` than the one that was mounted from there. A link is none.
pub fn is_replaced(path: &Path, place: &Path) -> bool {
    let number = |stat: rfs::Stat| (stat.st_dev, stat.st_ino);
    let now = open(path, false).and_then(rfs::fstat).map(number);
    is_mounted(place) && now.is_ok_and(|now| rfs::lstat(place).map(number) != Ok(now))
}

/// Opens a path in which nothing is a symbolic link, making the directories that are not there if `make`.
pub fn open(path: &Path, make: bool) -> Result<OwnedFd, Errno> {
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let resolve = ResolveFlags::NO_SYMLINKS | ResolveFlags::NO_MAGICLINKS;
    let mut at = rfs::open("/", flags | OFlags::DIRECTORY, Mode::empty())?;
    for component in path.components() {
        let Component::Normal(name) = component else { continue };
        let mut next = rfs::openat2(&at, name, flags, Mode::empty(), resolve);
        if make && matches!(next, Err(Errno::NOENT)) {
            match rfs::mkdirat(&at, name, Mode::from_raw_mode(0o755)) {
                Ok(()) | Err(Errno::EXIST) => {}
                Err(err) => return Err(err),
            }
            next = rfs::openat2(&at, name, flags, Mode::empty(), resolve);
        }
        at = next?;
    }
    Ok(at)
}

/// What is mounted and unmounted where it comes from is so at the place too, and never the other way round.
fn follow(place: &Path) -> nix::Result<()> {
    mount(None::<&str>, place, None::<&str>, MsFlags::MS_SLAVE | MsFlags::MS_REC, None::<&str>)
}

fn make_file(place: &Path) -> io::Result<()> {
    place.parent().map_or(Ok(()), fs::create_dir_all)?;
    match OpenOptions::new().write(true).create_new(true).open(place) {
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
    fn a_path_with_a_link_in_it_is_refused_and_a_missing_one_made() {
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
