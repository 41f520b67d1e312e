//! Snapshots of a directory on btrfs.
//!
//! A volume is an ordinary directory, so the snapshot covers the whole subvolume that contains it.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

// The constants and the structure are those of the kernel's `btrfs.h` and `magic.h`.
const MAGIC: u32 = 0x9123_683e;
const SUBVOLUME_INODE: u64 = 256;
/// The inode of the empty directory that stands for a nested subvolume in a snapshot.
pub(super) const PLACEHOLDER_INODE: u64 = 2;
const SNAP_CREATE: u32 = 0x5000_9401;
const SNAP_DESTROY: u32 = 0x5000_940f;

#[repr(C)]
struct VolumeArguments {
    fd: i64,
    name: [u8; 4088],
}

/// Returns whether `directory` is on btrfs.
pub(super) fn holds(directory: &Path) -> bool {
    rustix::fs::statfs(directory).is_ok_and(|file_system| file_system.f_type as u32 == MAGIC)
}

/// Creates the snapshot `snapshot`, and returns the path of `directory` in it. It blocks.
pub(super) fn create(directory: &Path, snapshot: &Path) -> io::Result<PathBuf> {
    let directory = directory.canonicalize()?;
    let device = directory.metadata()?.dev();
    let inode =
        |path: &Path| path.metadata().ok().filter(|found| found.dev() == device).map(|found| found.ino());

    let mut ancestors = directory.ancestors().take_while(|path| inode(path).is_some());
    let subvolume =
        ancestors.find(|path| inode(path) == Some(SUBVOLUME_INODE)).ok_or(io::ErrorKind::NotFound)?;
    let source = File::open(subvolume)?;
    request(SNAP_CREATE, snapshot, source.as_raw_fd().into())?;

    Ok(snapshot.join(directory.strip_prefix(subvolume).map_err(io::Error::other)?))
}

/// Deletes a snapshot, if it exists. It blocks.
pub(super) fn delete(snapshot: &Path) -> io::Result<()> {
    if !snapshot.exists() {
        return Ok(());
    }

    // Without privileges, a subvolume can be deleted only file by file.
    request(SNAP_DESTROY, snapshot, 0).or_else(|_| std::fs::remove_dir_all(snapshot))
}

#[expect(unsafe_code, reason = "the crates for btrfs need its C library")]
fn request(code: u32, path: &Path, fd: i64) -> io::Result<()> {
    let (parent, name) = path.parent().zip(path.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
    let parent = File::open(parent)?;
    let mut arguments = VolumeArguments { fd, name: [0; _] };
    arguments.name.iter_mut().zip(name.as_bytes()).for_each(|(to, from)| *to = *from);

    // SAFETY: Both requests read one `btrfs_ioctl_vol_args`, which outlives the call.
    let result = unsafe { nix::libc::ioctl(parent.as_raw_fd(), code as _, &raw const arguments) };
    Ok(nix::errno::Errno::result(result).map(drop)?)
}
