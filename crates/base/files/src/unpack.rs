//! Unpacks a tar archive.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::{self as rfs, AtFlags, Gid, Mode, OFlags, Timestamps, Uid};
use rustix::io::Errno;
use tar::EntryType;

use crate::archive::{Archive, ArchiveReader};
use crate::options::{BYTES_MAX, Ownership, TopLevel};
use crate::path::{confined_components, open_below, open_in_root};
use crate::{Entry, FilesError, entries, kernel};

/// Unpacks an archive into the directory at `path` below `root`, on a blocking thread. Returns the number of
/// devices and FIFOs that were skipped.
///
/// Existing directories are kept and existing files are replaced. Symbolic links are followed in `path`, but
/// not below it.
///
/// # Errors
///
/// Returns an error if the archive is malformed or truncated, or a file cannot be written. Files unpacked
/// before the error remain.
pub async fn unpack(
    root: OwnedFd,
    path: PathBuf,
    archive: Archive,
    top: TopLevel,
    owners: Ownership,
) -> Result<usize, FilesError> {
    let unpacking = tokio::task::spawn_blocking(move || {
        let directory = open_in_root(&root, &path).map_err(|err| FilesError::at(&path, err))?;
        let mut reader = ArchiveReader::new(archive);
        let unpacker =
            Unpacker { directory, top, top_name: None, owners, pending: Vec::new(), bytes: 0, skipped: 0 };
        let outcome = unpacker.run(&mut reader);
        reader.finish(outcome)
    });
    unpacking.await.unwrap_or_else(|error| Err(FilesError::Rejected(error.to_string())))
}

struct Unpacker {
    directory: OwnedFd,
    top: TopLevel,
    /// The archive's top-level name, once the first entry has been read.
    top_name: Option<Vec<OsString>>,
    owners: Ownership,
    /// Stack of newly created directories that may still receive entries, outermost first.
    pending: Vec<PendingDirectory>,
    bytes: u64,
    skipped: usize,
}

/// A new directory whose permissions and times are applied after its last entry. Adding entries changes the
/// times and may require write permission.
struct PendingDirectory {
    path: PathBuf,
    attributes: Attributes,
}

struct Attributes {
    mode: Mode,
    owner: Option<(Uid, Gid)>,
    times: Timestamps,
}

impl Unpacker {
    fn run(mut self, archive: &mut ArchiveReader) -> Result<usize, FilesError> {
        entries(archive, |error| error, |entry| self.entry(entry))?;
        self.finish_directories(Path::new(""))?;
        Ok(self.skipped)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "unknown entry types are rejected")]
    fn entry(&mut self, entry: &mut Entry<'_>) -> Result<(), FilesError> {
        let Some(parts) = self.destination(&entry.path)? else {
            // The destination directory keeps its own attributes.
            return Ok(());
        };
        let path: PathBuf = parts.iter().collect();
        let Some((name, parents)) = parts.split_last() else { return Ok(()) };
        self.finish_directories(&path)?;
        let parent = self.parent(parents)?;
        let attributes = Attributes {
            mode: Mode::from_raw_mode(entry.mode & self.owners.mode_bits()),
            owner: matches!(self.owners, Ownership::Kept).then_some((entry.uid, entry.gid)),
            times: entry.times.clone(),
        };
        let failed = |err: io::Error| FilesError::at(&path, err);
        match entry.kind {
            EntryType::Directory => {
                self.create_directory(&parent, name, PendingDirectory { path, attributes })
            }
            EntryType::Regular => {
                let mut remaining = BYTES_MAX - self.bytes;
                let copied = create_atomically(&parent, name, |temp_name| {
                    write_file(&parent, temp_name, &mut entry.contents, &mut remaining, &attributes)
                });
                self.bytes = BYTES_MAX - remaining;
                if remaining == 0 { Err(FilesError::TooLarge) } else { copied.map_err(failed) }
            }
            EntryType::Symlink => {
                let link = create_atomically(&parent, name, |temp_name| {
                    create_symlink(&parent, temp_name, &entry.target, &attributes)
                });
                link.map_err(failed)
            }
            EntryType::Link => {
                let target = self.destination(&entry.target)?.unwrap_or_default();
                let Some((target, parents)) = target.split_last() else {
                    return Err(escape_error(entry.path.as_os_str()));
                };
                let target_parent = self.parent(parents)?;
                let link = create_atomically(&parent, name, |temp_name| {
                    Ok(rfs::linkat(&target_parent, target.as_os_str(), &parent, temp_name, AtFlags::empty())?)
                });
                link.map_err(failed)
            }
            EntryType::Char | EntryType::Block | EntryType::Fifo => {
                self.skipped += 1;
                Ok(())
            }
            other => {
                Err(FilesError::Malformed(format!("{} has unknown entry type {other:?}", path.display())))
            }
        }
    }

    /// Returns the path components of an entry's destination, or `None` for the destination directory itself.
    fn destination(&mut self, path: &Path) -> Result<Option<Vec<OsString>>, FilesError> {
        let parts = confined_components(path).ok_or_else(|| escape_error(path.as_os_str()))?;
        let parts = match &self.top {
            TopLevel::Kept => parts,
            TopLevel::Renamed(_) | TopLevel::Dropped => {
                let top_name = self.top_name.get_or_insert_with(|| parts.clone());
                let below =
                    parts.strip_prefix(top_name.as_slice()).ok_or_else(|| escape_error(path.as_os_str()))?;
                let name = if let TopLevel::Renamed(name) = &self.top { Some(name.clone()) } else { None };
                name.into_iter().chain(below.iter().cloned()).collect()
            }
        };
        Ok(Some(parts).filter(|parts| !parts.is_empty()))
    }

    /// Opens the parent directory of an entry, creating any directories that the archive omits.
    fn parent(&self, parents: &[OsString]) -> Result<OwnedFd, FilesError> {
        let path: PathBuf = parents.iter().collect();
        let failed = |err: Errno| FilesError::at(&path, err);
        let parent = match open_below(&self.directory, &path) {
            Err(Errno::NOENT) => {
                let mut prefix = PathBuf::new();
                for name in parents {
                    let directory = open_below(&self.directory, &prefix).map_err(failed)?;
                    match rfs::mkdirat(&directory, name.as_os_str(), Mode::from_raw_mode(0o755)) {
                        Ok(()) | Err(Errno::EXIST) => prefix.push(name),
                        Err(err) => return Err(failed(err)),
                    }
                }
                open_below(&self.directory, &path)
            }
            other => other,
        };
        let parent = parent.map_err(failed)?;
        if kernel::is_pseudo_file(&parent).map_err(failed)? {
            return Err(FilesError::Kernel(path.display().to_string()));
        }
        Ok(parent)
    }

    fn create_directory(
        &mut self,
        parent: &OwnedFd,
        name: &OsStr,
        pending: PendingDirectory,
    ) -> Result<(), FilesError> {
        match rfs::mkdirat(parent, name, Mode::RWXU) {
            Ok(()) => self.pending.push(pending),
            Err(Errno::EXIST) => {
                open_below(parent, Path::new(name)).map_err(|err| FilesError::at(&pending.path, err))?;
            }
            Err(err) => return Err(FilesError::at(&pending.path, err)),
        }
        Ok(())
    }

    /// Applies the attributes of the pending directories that do not contain `path`.
    fn finish_directories(&mut self, path: &Path) -> Result<(), FilesError> {
        while let Some(PendingDirectory { path, attributes }) =
            self.pending.pop_if(|pending| !path.starts_with(&pending.path))
        {
            let finished = open_below(&self.directory, &path).and_then(|directory| {
                let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
                let directory = File::from(rfs::openat(&directory, ".", flags, Mode::empty())?);
                apply_attributes(&directory, &attributes)
            });
            finished.map_err(|err| FilesError::at(&path, err))?;
        }
        Ok(())
    }
}

fn escape_error(path: &OsStr) -> FilesError {
    FilesError::Malformed(format!("{} escapes the destination directory", path.display()))
}

/// Creates a file under a temporary name, then renames it into place.
fn create_atomically(
    parent: &OwnedFd,
    name: &OsStr,
    create: impl FnOnce(&str) -> io::Result<()>,
) -> io::Result<()> {
    let temp_name = format!(".barque-{:016x}", rand::random::<u64>());
    let put = create(&temp_name).and_then(|()| Ok(rfs::renameat(parent, temp_name.as_str(), parent, name)?));
    // The temporary name remains if the rename failed, or if both names are hard links to the same file.
    let _ = rfs::unlinkat(parent, temp_name.as_str(), AtFlags::empty());
    put
}

/// Writes the contents of an entry, up to `remaining` bytes, and subtracts the bytes written from
/// `remaining`.
fn write_file(
    parent: &OwnedFd,
    temp_name: &str,
    contents: impl Read,
    remaining: &mut u64,
    attributes: &Attributes,
) -> io::Result<()> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mut file = File::from(rfs::openat(parent, temp_name, flags, Mode::from_raw_mode(0o600))?);
    *remaining -= io::copy(&mut contents.take(*remaining), &mut file)?;
    if *remaining == 0 {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    Ok(apply_attributes(&file, attributes)?)
}

fn create_symlink(
    parent: &OwnedFd,
    temp_name: &str,
    target: &Path,
    attributes: &Attributes,
) -> io::Result<()> {
    rfs::symlinkat(target, parent, temp_name)?;
    if let Some((uid, gid)) = attributes.owner {
        ignore_chown_denied(rfs::chownat(
            parent,
            temp_name,
            Some(uid),
            Some(gid),
            AtFlags::SYMLINK_NOFOLLOW,
        ))?;
    }
    Ok(rfs::utimensat(parent, temp_name, &attributes.times, AtFlags::SYMLINK_NOFOLLOW)?)
}

fn apply_attributes(file: &File, attributes: &Attributes) -> Result<(), Errno> {
    if let Some((uid, gid)) = attributes.owner {
        ignore_chown_denied(rfs::fchown(file, Some(uid), Some(gid)))?;
    }
    // Set the mode after the owner, because chown clears the setuid and setgid bits.
    rfs::fchmod(file, attributes.mode)?;
    rfs::futimens(file, &attributes.times)
}

/// Ignores errors from chown: only root can change the owner, and only to IDs mapped in its user namespace.
/// Some kernels report an unmapped ID as `EOVERFLOW`.
fn ignore_chown_denied(result: Result<(), Errno>) -> Result<(), Errno> {
    match result {
        Err(Errno::PERM | Errno::INVAL | Errno::OVERFLOW) => Ok(()),
        other => other,
    }
}
