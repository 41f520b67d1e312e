//! Unpacks the untrusted archive of a volume.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::{self as rfs, AtFlags, FileType, Gid, Mode, OFlags, Timestamps, Uid, XattrFlags};
use tar::EntryType;

use super::{DEPTH_MAX, path_in};
use crate::path::open_below;
use crate::{Entry, FilesError, confined_components, entries};

/// Unpacks an archive of [`export`](super::export) into the empty directory `root`, which nothing else may access, and
/// reads `archive` to its end. It blocks, and does not sync. The caller must detect a truncated archive by failing
/// the read.
///
/// # Errors
///
/// Returns an error if the archive is malformed or leaves its root, or if a file or one of its attributes cannot be
/// written. `root` then has a part of the files.
pub fn import(root: &OwnedFd, archive: &mut dyn Read) -> Result<(), FilesError> {
    let mut importer = Importer { root, open: Vec::new() };
    entries(&mut *archive, |error| error, |entry| importer.add(entry))?;
    io::copy(archive, &mut io::sink()).map_err(|error| FilesError::Malformed(error.to_string()))?;

    if importer.open.is_empty() {
        return Err(FilesError::Truncated);
    }
    importer.close_directories(0)
}

struct Importer<'a> {
    root: &'a OwnedFd,
    /// The root and the directories below it that can still receive entries, outermost first.
    open: Vec<Directory>,
}

/// A directory whose attributes are set after its last entry, which would change its times and inherit its ACL.
struct Directory {
    handle: OwnedFd,
    names: Vec<OsString>,
    attributes: Attributes,
}

struct Attributes {
    /// `None` for a symbolic link.
    mode: Option<Mode>,
    owner: (Uid, Gid),
    times: Timestamps,
    xattrs: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Importer<'_> {
    fn add(&mut self, entry: &mut Entry<'_>) -> Result<(), FilesError> {
        let path = entry.path.clone();
        let misplaced =
            || FilesError::Malformed(format!("{} is not in a directory of the archive", path.display()));
        let names =
            confined_components(&path).filter(|names| names.len() <= DEPTH_MAX + 1).ok_or_else(misplaced)?;
        let attributes = Attributes {
            mode: (!entry.kind.is_symlink()).then(|| Mode::from_raw_mode(entry.mode)),
            owner: (entry.uid, entry.gid),
            times: entry.times.clone(),
            xattrs: std::mem::take(&mut entry.xattrs),
        };

        let Some((name, parents)) = names.split_last() else {
            if !self.open.is_empty() || !entry.kind.is_dir() {
                return Err(misplaced());
            }
            let handle = self.root.try_clone().map_err(|error| FilesError::at(&path, error))?;
            self.open.push(Directory { handle, names, attributes });
            return Ok(());
        };

        // An entry goes only into a directory that this import has created, so no path is ever resolved.
        self.close_directories(names.len())?;
        let parent = self.open.last().filter(|parent| parent.names == parents).ok_or_else(misplaced)?;
        let created = self.create(&parent.handle, name, entry, &attributes);

        if let Some(handle) = created.map_err(|error| FilesError::at(&path, error))? {
            self.open.push(Directory { handle, names, attributes });
        }
        Ok(())
    }

    /// Creates an entry, which must not exist. Returns the handle of a directory.
    #[expect(clippy::wildcard_enum_match_arm, reason = "unknown entry types are rejected")]
    fn create(
        &self,
        parent: &OwnedFd,
        name: &OsStr,
        entry: &mut Entry<'_>,
        attributes: &Attributes,
    ) -> io::Result<Option<OwnedFd>> {
        let private = Mode::RUSR | Mode::WUSR;
        match entry.kind {
            EntryType::Directory => {
                rfs::mkdirat(parent, name, Mode::RWXU)?;
                return Ok(Some(open_below(parent, Path::new(name))?));
            }
            EntryType::Link => return self.link(&entry.target, parent, name).map(|()| None),
            EntryType::Regular => {
                let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
                entry.contents.write_sparse(&File::from(rfs::openat(parent, name, flags, private)?))?;
            }
            EntryType::Symlink => rfs::symlinkat(&entry.target, parent, name)?,
            EntryType::Fifo => rfs::mknodat(parent, name, FileType::Fifo, private, 0)?,
            EntryType::Char => rfs::mknodat(parent, name, FileType::CharacterDevice, private, entry.device)?,
            EntryType::Block => rfs::mknodat(parent, name, FileType::BlockDevice, private, entry.device)?,
            other => return Err(io::Error::other(format!("the entry type {other:?} is unknown"))),
        }
        attributes.apply(parent, name).map(|()| None)
    }

    fn link(&self, target: &Path, parent: &OwnedFd, name: &OsStr) -> io::Result<()> {
        let escapes = || io::Error::other("the target of the hard link is outside the archive");
        let names = confined_components(target).ok_or_else(escapes)?;
        let (target_name, target_parents) = names.split_last().ok_or_else(escapes)?;

        // The whole path can be longer than the kernel accepts.
        let mut directory = self.root.try_clone()?;
        for name in target_parents {
            directory = open_below(&directory, Path::new(name))?;
        }
        Ok(rfs::linkat(&directory, target_name.as_os_str(), parent, name, AtFlags::empty())?)
    }

    /// Sets the attributes of all but the outermost `count` open directories.
    fn close_directories(&mut self, count: usize) -> Result<(), FilesError> {
        for Directory { handle, names, attributes } in self.open.drain(count.min(self.open.len())..).rev() {
            let applied = attributes.apply(&handle, OsStr::new("."));
            applied.map_err(|error| FilesError::at(&PathBuf::from_iter(names), error))?;
        }
        Ok(())
    }
}

impl Attributes {
    fn apply(&self, parent: &OwnedFd, name: &OsStr) -> io::Result<()> {
        // Changing the owner clears the setuid and setgid bits and the file capabilities, so it comes first.
        let (uid, gid) = self.owner;
        rfs::chownat(parent, name, Some(uid), Some(gid), AtFlags::SYMLINK_NOFOLLOW)?;

        for (key, value) in &self.xattrs {
            rfs::lsetxattr(path_in(parent, name), key.as_slice(), value, XattrFlags::empty())?;
        }
        rfs::utimensat(parent, name, &self.times, AtFlags::SYMLINK_NOFOLLOW)?;
        Ok(self.mode.map_or(Ok(()), |mode| rfs::chmodat(parent, name, mode, AtFlags::empty()))?)
    }
}
