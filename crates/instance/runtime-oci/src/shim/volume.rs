//! Volumes as the shim sees to them: found or made without following links, filled from the image when they are new, and
//! handed to libcontainer by names that no container can change.
//!
//! Containers write into volumes while others are made: see [`staging`].

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use barque_files::open_in_root;
use barque_host::staging;
use rustix::fs::{self as rfs, AtFlags, Dir, FileType, Gid, Mode, OFlags, Stat, Uid};
use rustix::io::Errno;

use super::error::{ShimError, failed};
use crate::layout::Mounted;

/// Fills each volume that is empty with what the image has where it is mounted, its owner and rights included.
///
/// # Errors
/// In words.
pub(super) fn fill(volumes: &[Mounted], rootfs: &Path) -> Result<(), ShimError> {
    let root = File::open(rootfs).map_err(failed("open the root file system"))?;
    let root = OwnedFd::from(root);
    for volume in volumes.iter().filter(|volume| volume.fill) {
        let below = Path::new(&volume.destination).strip_prefix("/").unwrap_or(Path::new(""));
        // An image without this directory has nothing to give.
        let Ok(image) = open_in_root(&root, below) else { continue };
        let filled = staging::open(&volume.path, false).and_then(|volume| {
            let volume = open_directory(&volume, ".")?;
            if is_empty(&volume)? {
                copy(&image, &volume)?;
                give(&volume, &rfs::fstat(&image)?)?;
            }
            Ok(())
        });
        filled.map_err(failed(format!("populate the volume at {}", volume.destination)))?;
    }
    Ok(())
}

/// Volumes mounted where libcontainer takes them from; gone from there when this is dropped.
#[derive(Debug, Default)]
pub(super) struct Staged(Vec<PathBuf>);

/// Mounts each volume at its place of [`Mounted::staging`], in the shim's own mount namespace.
///
/// # Errors
/// In words: which volume, and why.
pub(super) fn stage(volumes: &[Mounted]) -> Result<Staged, ShimError> {
    let mut staged = Staged::default();
    for volume in volumes {
        staging::stage(&volume.path, &volume.staging, volume.make)?;
        staged.0.push(volume.staging.clone());
    }
    Ok(staged)
}

impl Drop for Staged {
    fn drop(&mut self) {
        for place in &self.0 {
            let _ = staging::unstage(place);
        }
    }
}

fn open_directory(at: &OwnedFd, name: impl rustix::path::Arg) -> Result<OwnedFd, Errno> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    rfs::openat(at, name, flags, Mode::empty())
}

fn is_empty(directory: &OwnedFd) -> Result<bool, Errno> {
    for entry in Dir::read_from(directory)? {
        if !matches!(entry?.file_name().to_bytes(), b"." | b"..") {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Copies files, directories and links. Devices, pipes and sockets are no data.
fn copy(from: &OwnedFd, to: &OwnedFd) -> Result<(), Errno> {
    for entry in Dir::read_from(from)? {
        let entry = entry?;
        let name = entry.file_name();
        if matches!(name.to_bytes(), b"." | b"..") {
            continue;
        }
        let stat = rfs::statat(from, name, AtFlags::SYMLINK_NOFOLLOW)?;
        match FileType::from_raw_mode(stat.st_mode) {
            FileType::Directory => {
                rfs::mkdirat(to, name, Mode::from_raw_mode(0o700))?;
                let (source, target) = (open_directory(from, name)?, open_directory(to, name)?);
                copy(&source, &target)?;
                give(&target, &stat)?;
            }
            FileType::RegularFile => {
                let flags = OFlags::NOFOLLOW | OFlags::CLOEXEC;
                let source = rfs::openat(from, name, flags | OFlags::RDONLY, Mode::empty())?;
                let new = flags | OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL;
                let target = rfs::openat(to, name, new, Mode::from_raw_mode(0o600))?;
                let (mut source, mut target) = (File::from(source), File::from(target));
                io::copy(&mut source, &mut target)
                    .map_err(|err| Errno::from_io_error(&err).unwrap_or(Errno::IO))?;
                give(&OwnedFd::from(target), &stat)?;
            }
            FileType::Symlink => {
                let target = rfs::readlinkat(from, name, Vec::new())?;
                rfs::symlinkat(target.as_c_str(), to, name)?;
            }
            FileType::Fifo
            | FileType::Socket
            | FileType::CharacterDevice
            | FileType::BlockDevice
            | FileType::Unknown => {}
        }
    }
    Ok(())
}

/// Gives a file the owner and the rights of another one.
fn give(file: &OwnedFd, of: &Stat) -> Result<(), Errno> {
    let owned = rfs::fchown(file, Some(Uid::from_raw(of.st_uid)), Some(Gid::from_raw(of.st_gid)));
    match owned {
        // Without root there is one owner for all.
        Ok(()) | Err(Errno::PERM | Errno::INVAL | Errno::OVERFLOW) => {}
        Err(err) => return Err(err),
    }
    rfs::fchmod(file, Mode::from_raw_mode(of.st_mode & 0o7777))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    #[test]
    fn a_new_volume_gets_what_the_image_has_and_one_in_use_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().canonicalize().unwrap();
        let (image, volume) = (dir.join("rootfs/data"), dir.join("volume"));
        fs::create_dir_all(image.join("below")).unwrap();
        fs::create_dir(&volume).unwrap();
        fs::write(image.join("below/file"), "text").unwrap();
        symlink("/outside", image.join("link")).unwrap();
        fs::set_permissions(&image, fs::Permissions::from_mode(0o1777)).unwrap();
        let mounted = Mounted {
            path: volume.clone(),
            destination: "/data".to_owned(),
            staging: dir.join("staging"),
            read_only: false,
            make: false,
            fill: true,
        };
        fill(std::slice::from_ref(&mounted), &dir.join("rootfs")).unwrap();
        assert_eq!(fs::read_to_string(volume.join("below/file")).unwrap(), "text");
        assert_eq!(fs::read_link(volume.join("link")).unwrap(), Path::new("/outside"));
        assert_eq!(fs::metadata(&volume).unwrap().permissions().mode() & 0o7777, 0o1777);
        fs::remove_file(volume.join("below/file")).unwrap();
        fill(&[mounted], &dir.join("rootfs")).unwrap();
        assert!(!volume.join("below/file").exists(), "it is filled once");
    }
}
