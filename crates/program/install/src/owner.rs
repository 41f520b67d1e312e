//! Preserves file ownership, so that recovery commands run as root leave no files that the master cannot
//! read.

use barque_daemon::error::at;
use nix::unistd::{Gid, Uid, getegid, geteuid, setegid, seteuid};
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;

/// Returns the owner of `dir`, or of its nearest ancestor that exists, if this process is root and the owner
/// is not.
pub(crate) fn of_directory(dir: &Path) -> Option<Owner> {
    let dir = dir.ancestors().find_map(|dir| fs::metadata(dir).ok())?;
    (geteuid().is_root() && dir.uid() != 0).then(|| Owner { user: dir.uid(), group: dir.gid() })
}

/// A non-root user and group.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Owner {
    user: u32,
    group: u32,
}

impl Owner {
    /// Changes the ownership of `file` to this owner.
    ///
    /// # Errors
    ///
    /// Returns an error if `chown` fails.
    pub(crate) fn chown(self, file: &Path) -> io::Result<()> {
        chown(file, Some(self.user), Some(self.group)).map_err(at(file))
    }

    /// Makes this owner the effective user and group of all threads until the result is dropped.
    ///
    /// # Errors
    ///
    /// Returns an error if the group or the user cannot be set.
    pub(crate) fn impersonate(self) -> io::Result<Impersonation> {
        let original = Impersonation(geteuid(), getegid());
        setegid(Gid::from_raw(self.group))?;
        seteuid(Uid::from_raw(self.user))?;
        Ok(original)
    }
}

/// Restores the original effective user and group when it is dropped.
#[derive(Debug)]
pub(crate) struct Impersonation(Uid, Gid);

impl Drop for Impersonation {
    fn drop(&mut self) {
        // After a failure, the next privileged operation reports an error.
        let _ = seteuid(self.0).and_then(|()| setegid(self.1));
    }
}
