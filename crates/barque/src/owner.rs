//! Preserves file ownership, so that recovery commands run as root leave no files that the master cannot
//! read.

use nix::unistd::{Gid, Uid, chown, geteuid, setgid, setgroups, setuid};
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Returns the owner of `dir` if it exists, this process is root and the owner is not.
pub(crate) fn of_directory(dir: &Path) -> Option<Owner> {
    let dir = fs::metadata(dir).ok()?;
    (geteuid().is_root() && dir.uid() != 0)
        .then(|| Owner { user: Uid::from_raw(dir.uid()), group: Gid::from_raw(dir.gid()) })
}

/// A non-root user and group.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Owner {
    user: Uid,
    group: Gid,
}

impl Owner {
    /// Changes the ownership of `file` to this owner.
    ///
    /// # Errors
    ///
    /// Returns an error if `chown` fails.
    pub(crate) fn chown(self, file: &Path) -> io::Result<()> {
        Ok(chown(file, Some(self.user), Some(self.group))?)
    }

    /// Permanently drops this process's privileges to this owner.
    ///
    /// # Errors
    ///
    /// Returns an error if the groups or the user cannot be set.
    pub(crate) fn impersonate(self) -> io::Result<()> {
        setgroups(&[self.group])?;
        setgid(self.group)?;
        Ok(setuid(self.user)?)
    }
}
