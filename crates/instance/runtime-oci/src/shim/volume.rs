//! Volume handling in the shim. Volumes are opened or created without following symlinks, populated from the
//! image when new, and passed to libcontainer under paths that no container can change.
//!
//! Running containers can write to a volume while other containers are being created; see [`staging`].

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use barque_files::open_in_root;
use barque_host::staging;
use barque_image::copy_directory;
use rustix::fs::{self as rfs, Dir, Mode, OFlags};
use rustix::io::Errno;

use super::error::{ShimError, failed};
use crate::layout::VolumeMount;

/// Populates each empty volume with the image's content at its mount point, including its metadata.
///
/// # Errors
///
/// Returns an error if the root file system cannot be opened or the copy fails.
pub(super) fn populate(volumes: &[VolumeMount], rootfs: &Path) -> Result<(), ShimError> {
    let root = File::open(rootfs).map_err(failed("open the root file system"))?;
    let root = OwnedFd::from(root);
    for volume in volumes.iter().filter(|volume| volume.populate) {
        let relative = Path::new(&volume.destination).strip_prefix("/").unwrap_or(Path::new(""));
        // There is nothing to copy if the image lacks this directory.
        let Ok(image) = open_in_root(&root, relative) else { continue };
        let copy = || -> io::Result<()> {
            let volume = open_directory(&staging::open(&volume.path, false)?, ".")?;
            if is_empty(&volume)? { copy_directory(&image, &volume) } else { Ok(()) }
        };
        copy().map_err(failed(format!("populate the volume at {}", volume.destination)))?;
    }
    Ok(())
}

/// Staging mounts for libcontainer. They are unmounted when this is dropped.
#[derive(Debug, Default)]
pub(super) struct StagedVolumes(Vec<PathBuf>);

/// Mounts each volume at its [`VolumeMount::staging`] path, in the shim's own mount namespace.
///
/// # Errors
///
/// Returns an error that names the volume that could not be mounted.
pub(super) fn stage(volumes: &[VolumeMount]) -> Result<StagedVolumes, ShimError> {
    let mut staged = StagedVolumes::default();
    for volume in volumes {
        staging::stage(&volume.path, &volume.staging, volume.create_if_missing)?;
        staged.0.push(volume.staging.clone());
    }
    Ok(staged)
}

impl Drop for StagedVolumes {
    fn drop(&mut self) {
        for path in &self.0 {
            let _ = staging::unstage(path);
        }
    }
}

fn open_directory(parent: &OwnedFd, name: impl rustix::path::Arg) -> Result<OwnedFd, Errno> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    rfs::openat(parent, name, flags, Mode::empty())
}

fn is_empty(directory: &OwnedFd) -> Result<bool, Errno> {
    for entry in Dir::read_from(directory)? {
        if !matches!(entry?.file_name().to_bytes(), b"." | b"..") {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    #[test]
    fn populates_only_empty_volumes() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().canonicalize().unwrap();
        let image = dir.join("rootfs/data");
        let volume = dir.join("volume");
        fs::create_dir_all(image.join("below")).unwrap();
        fs::create_dir(&volume).unwrap();
        fs::write(image.join("below/file"), "text").unwrap();
        symlink("/outside", image.join("link")).unwrap();
        fs::set_permissions(&image, fs::Permissions::from_mode(0o1777)).unwrap();
        let mounted = VolumeMount {
            path: volume.clone(),
            destination: "/data".to_owned(),
            staging: dir.join("staging"),
            read_only: false,
            create_if_missing: false,
            populate: true,
            restrictions: Vec::new(),
            file_system: None,
        };
        populate(std::slice::from_ref(&mounted), &dir.join("rootfs")).unwrap();
        assert_eq!(fs::read_to_string(volume.join("below/file")).unwrap(), "text");
        assert_eq!(fs::read_link(volume.join("link")).unwrap(), Path::new("/outside"));
        assert_eq!(fs::metadata(&volume).unwrap().permissions().mode() & 0o7777, 0o1777);
        fs::remove_file(volume.join("below/file")).unwrap();
        populate(&[mounted], &dir.join("rootfs")).unwrap();
        assert!(!volume.join("below/file").exists(), "a volume is populated only once");
    }
}
