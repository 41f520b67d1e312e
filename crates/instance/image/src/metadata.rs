//! The owner, permissions, timestamps and extended attributes of a file in an image.
//!
//! Files are addressed by `O_PATH` descriptors, so links are never followed and devices are never opened.
//! Few system calls accept such a descriptor, so the others get its name in `/proc/self/fd`.

use std::ffi::OsStr;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use rustix::fs::{self as rfs, AtFlags, FileType, Gid, Mode, OFlags, Timespec, Timestamps, Uid, XattrFlags};
use rustix::io::Errno;

/// The kernel's limit for the value of an attribute and for the list of names, in bytes.
const XATTR_BYTES_MAX: usize = 64 << 10;

pub(crate) struct Metadata {
    /// `None` keeps the current owner.
    pub(crate) owner: Option<(Uid, Gid)>,
    /// The lower 12 bits of the mode.
    pub(crate) mode: u32,
    pub(crate) times: Timestamps,
    pub(crate) xattrs: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Metadata {
    pub(crate) fn read(file: &OwnedFd) -> io::Result<Self> {
        let stat = rfs::fstat(file)?;
        let path = proc_path(file);
        let mut names = vec![0; XATTR_BYTES_MAX];
        let mut value = vec![0; XATTR_BYTES_MAX];
        let length = match rfs::listxattr(&path, names.as_mut_slice()) {
            Err(Errno::OPNOTSUPP) => 0,
            length => length?,
        };
        let mut xattrs = Vec::new();
        for name in names[..length].split(|byte| *byte == 0).filter(|name| is_allowed(name)) {
            let length = rfs::getxattr(&path, name, value.as_mut_slice())?;
            xattrs.push((name.to_vec(), value[..length].to_vec()));
        }
        let time = |tv_sec, nanoseconds: u64| Timespec { tv_sec, tv_nsec: nanoseconds.cast_signed() };
        Ok(Self {
            owner: Some((Uid::from_raw(stat.st_uid), Gid::from_raw(stat.st_gid))),
            mode: stat.st_mode & 0o7777,
            times: Timestamps {
                last_access: time(stat.st_atime, stat.st_atime_nsec),
                last_modification: time(stat.st_mtime, stat.st_mtime_nsec),
            },
            xattrs,
        })
    }

    /// The order matters: a change of owner clears capabilities and the setuid bit, and an unprivileged user
    /// can set attributes only while the file is writable.
    pub(crate) fn apply(&self, file: &OwnedFd) -> io::Result<()> {
        let stat = rfs::fstat(file)?;
        let path = proc_path(file);
        // In rootless mode all files have the same owner, which may have no mapping in the user namespace.
        let current_owner = (Uid::from_raw(stat.st_uid), Gid::from_raw(stat.st_gid));
        if let Some((uid, gid)) = self.owner.filter(|owner| *owner != current_owner) {
            rfs::chownat(file, "", Some(uid), Some(gid), AtFlags::EMPTY_PATH)?;
        }
        for (name, value) in self.xattrs.iter().filter(|(name, _)| is_allowed(name)) {
            match rfs::setxattr(&path, name.as_slice(), value, XattrFlags::empty()) {
                // As in Docker, attributes that the file system, the file type or the user's privileges rule
                // out are skipped.
                Ok(()) | Err(Errno::OPNOTSUPP | Errno::PERM) => {}
                Err(err) => return Err(err.into()),
            }
        }
        if !FileType::from_raw_mode(stat.st_mode).is_symlink() {
            rfs::chmod(&path, Mode::from_raw_mode(self.mode))?;
        }
        Ok(rfs::utimensat(rfs::CWD, &path, &self.times, AtFlags::empty())?)
    }
}

/// Returns whether an image may set an extended attribute. Overlayfs attributes would let it redirect lookups,
/// and the other `trusted` and `security` attributes belong to the host.
fn is_allowed(name: &[u8]) -> bool {
    matches!(name, b"security.capability" | b"system.posix_acl_access" | b"system.posix_acl_default")
        || name.starts_with(b"user.") && !name.starts_with(b"user.overlay.")
}

/// Opens a directory entry of any type without following it.
pub(crate) fn open_path(parent: &OwnedFd, name: &OsStr) -> io::Result<OwnedFd> {
    Ok(rfs::openat(parent, name, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?)
}

/// Returns a path that resolves to exactly this file, even if it is a symbolic link.
pub(crate) fn proc_path(file: &OwnedFd) -> String {
    format!("/proc/self/fd/{}", file.as_raw_fd())
}
