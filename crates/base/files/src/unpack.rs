//! Files out of an archive.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::{self as rfs, AtFlags, Gid, Mode, OFlags, Timespec, Timestamps, Uid};
use rustix::io::Errno;
use tar::{Entry, EntryType, Header};

use crate::archive::{Archive, ArchiveReader};
use crate::options::{BYTES_MAX, Owners, Top};
use crate::path::{open_below, open_in_root, parts_inside};
use crate::{FilesError, entries, kernel};

/// Unpacks an archive into the directory at a path below `root`, in a thread of its own. Answers with the number of devices and pipes
/// that were left out.
///
/// Directories that are there stay as they are, files are replaced. Links on the way to the directory are followed, and none below it.
///
/// # Errors
/// What keeps a file from being written. Those before it are there then.
pub async fn unpack(
    root: OwnedFd,
    path: PathBuf,
    archive: Archive,
    top: Top,
    owners: Owners,
) -> Result<usize, FilesError> {
    let unpacking = tokio::task::spawn_blocking(move || {
        let directory = open_in_root(&root, &path).map_err(|err| FilesError::at(&path, err))?;
        let mut reader = ArchiveReader::new(archive);
        let unpacker =
            Unpacker { directory, top, first: None, owners, made: Vec::new(), bytes: 0, left_out: 0 };
        let outcome = unpacker.run(&mut reader);
        reader.finish(outcome)
    });
    unpacking.await.unwrap_or_else(|error| Err(FilesError::Refused(error.to_string())))
}

struct Unpacker {
    directory: OwnedFd,
    top: Top,
    /// The first name in the archive, once it is known.
    first: Option<Vec<OsString>>,
    owners: Owners,
    /// Directories that were made and may get more, each in the one before it.
    made: Vec<Made>,
    bytes: u64,
    left_out: usize,
}

/// A directory that gets its rights and times when it is left: what comes into it changes them, and may need others.
struct Made {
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
        self.leave(Path::new(""))?;
        Ok(self.left_out)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "what the format may add is refused")]
    fn entry<R: Read>(&mut self, entry: &mut Entry<'_, R>) -> Result<(), FilesError> {
        let kind = entry.header().entry_type();
        let shown = OsStr::from_bytes(&entry.path_bytes()).to_owned();
        let Some(parts) = self.place(Path::new(&shown))? else {
            // The directory itself is not the archive's.
            return Ok(());
        };
        let path: PathBuf = parts.iter().collect();
        let Some((name, parents)) = parts.split_last() else { return Ok(()) };
        self.leave(&path)?;
        let parent = self.parent(parents)?;
        let attributes = attributes(entry.header(), self.owners)?;
        let failed = |err: io::Error| FilesError::at(&path, err);
        match kind {
            EntryType::Directory => self.make_directory(&parent, name, Made { path, attributes }),
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                let mut left = BYTES_MAX - self.bytes;
                let copied =
                    put(&parent, name, |place| write_file(&parent, place, entry, &mut left, &attributes));
                self.bytes = BYTES_MAX - left;
                if left == 0 { Err(FilesError::TooLarge) } else { copied.map_err(failed) }
            }
            EntryType::Symlink => {
                let target = entry.link_name_bytes().unwrap_or_default().into_owned();
                let link = put(&parent, name, |place| make_link(&parent, place, &target, &attributes));
                link.map_err(failed)
            }
            EntryType::Link => {
                let target = entry.link_name().map_err(failed)?.unwrap_or_default().into_owned();
                let target = self.place(&target)?.unwrap_or_default();
                let Some((target, parents)) = target.split_last() else { return Err(escape(&shown)) };
                let beside = self.parent(parents)?;
                let link = put(&parent, name, |place| {
                    Ok(rfs::linkat(&beside, target.as_os_str(), &parent, place, AtFlags::empty())?)
                });
                link.map_err(failed)
            }
            EntryType::Char | EntryType::Block | EntryType::Fifo => {
                self.left_out += 1;
                Ok(())
            }
            other => Err(FilesError::Malformed(format!("{} is of unknown kind {other:?}", path.display()))),
        }
    }

    /// Where an entry goes, in parts; `None` for the directory that is unpacked into.
    fn place(&mut self, path: &Path) -> Result<Option<Vec<OsString>>, FilesError> {
        let parts = parts_inside(path).ok_or_else(|| escape(path.as_os_str()))?;
        let parts = match &self.top {
            Top::Kept => parts,
            Top::Called(_) | Top::Dropped => {
                let first = self.first.get_or_insert_with(|| parts.clone());
                let below = parts.strip_prefix(first.as_slice()).ok_or_else(|| escape(path.as_os_str()))?;
                let name = if let Top::Called(name) = &self.top { Some(name.clone()) } else { None };
                name.into_iter().chain(below.iter().cloned()).collect()
            }
        };
        Ok(Some(parts).filter(|parts| !parts.is_empty()))
    }

    /// Opens the directory of an entry, making what the archive has left out.
    fn parent(&self, parents: &[OsString]) -> Result<OwnedFd, FilesError> {
        let path: PathBuf = parents.iter().collect();
        let failed = |err: Errno| FilesError::at(&path, err);
        let parent = match open_below(&self.directory, &path) {
            Err(Errno::NOENT) => {
                let mut known = PathBuf::new();
                for name in parents {
                    let directory = open_below(&self.directory, &known).map_err(failed)?;
                    match rfs::mkdirat(&directory, name.as_os_str(), Mode::from_raw_mode(0o755)) {
                        Ok(()) | Err(Errno::EXIST) => known.push(name),
                        Err(err) => return Err(failed(err)),
                    }
                }
                open_below(&self.directory, &path)
            }
            other => other,
        };
        let parent = parent.map_err(failed)?;
        if kernel::makes_up(&parent).map_err(failed)? {
            return Err(FilesError::Kernel(path.display().to_string()));
        }
        Ok(parent)
    }

    fn make_directory(&mut self, parent: &OwnedFd, name: &OsStr, made: Made) -> Result<(), FilesError> {
        match rfs::mkdirat(parent, name, Mode::RWXU) {
            Ok(()) => self.made.push(made),
            Err(Errno::EXIST) => {
                open_below(parent, Path::new(name)).map_err(|err| FilesError::at(&made.path, err))?;
            }
            Err(err) => return Err(FilesError::at(&made.path, err)),
        }
        Ok(())
    }

    /// Finishes the directories that `path` is not in.
    fn leave(&mut self, path: &Path) -> Result<(), FilesError> {
        while let Some(Made { path, attributes }) = self.made.pop_if(|made| !path.starts_with(&made.path)) {
            let finished = open_below(&self.directory, &path).and_then(|directory| {
                let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
                let directory = File::from(rfs::openat(&directory, ".", flags, Mode::empty())?);
                give(&directory, &attributes)
            });
            finished.map_err(|err| FilesError::at(&path, err))?;
        }
        Ok(())
    }
}

fn escape(path: &OsStr) -> FilesError {
    FilesError::Malformed(format!("{} leads out of it", path.display()))
}

/// A number of a header. Archives with blank fields exist, and every other reader takes them for 0.
///
/// # Errors
/// If it is none.
pub fn number(value: io::Result<u64>, field: &[u8]) -> io::Result<u64> {
    if field.iter().all(|byte| matches!(byte, 0 | b' ')) { Ok(0) } else { value }
}

fn attributes(header: &Header, owners: Owners) -> Result<Attributes, FilesError> {
    let malformed = |err: io::Error| FilesError::Malformed(err.to_string());
    let id = |id: u64| u32::try_from(id).map_err(|err| FilesError::Malformed(err.to_string()));
    let fields = header.as_old();
    let owner = match owners {
        Owners::Kept => {
            let uid = number(header.uid(), &fields.uid).map_err(malformed)?;
            let gid = number(header.gid(), &fields.gid).map_err(malformed)?;
            Some((Uid::from_raw(id(uid)?), Gid::from_raw(id(gid)?)))
        }
        Owners::Dropped => None,
    };
    let seconds =
        i64::try_from(number(header.mtime(), &fields.mtime).map_err(malformed)?).unwrap_or_default();
    let time = Timespec { tv_sec: seconds, tv_nsec: 0 };
    Ok(Attributes {
        mode: Mode::from_raw_mode(header.mode().map_err(malformed)? & owners.mode_bits()),
        owner,
        times: Timestamps { last_access: time, last_modification: time },
    })
}

/// Makes something under a name of its own and gives it its name when it is whole.
fn put(parent: &OwnedFd, name: &OsStr, make: impl FnOnce(&str) -> io::Result<()>) -> io::Result<()> {
    let place = format!(".barque-{:016x}", rand::random::<u64>());
    let put = make(&place).and_then(|()| Ok(rfs::renameat(parent, place.as_str(), parent, name)?));
    // It is still there if that failed, and if both are names of one file.
    let _ = rfs::unlinkat(parent, place.as_str(), AtFlags::empty());
    put
}

/// Writes the file of an entry. At most `left` bytes, which are counted down.
fn write_file<R: Read>(
    parent: &OwnedFd,
    place: &str,
    entry: &mut Entry<'_, R>,
    left: &mut u64,
    attributes: &Attributes,
) -> io::Result<()> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mut file = File::from(rfs::openat(parent, place, flags, Mode::from_raw_mode(0o600))?);
    let size = entry.size();
    let copied = io::copy(&mut entry.take(*left), &mut file)?;
    *left -= copied;
    if copied < size {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(give(&file, attributes)?)
}

fn make_link(parent: &OwnedFd, place: &str, target: &[u8], attributes: &Attributes) -> io::Result<()> {
    rfs::symlinkat(OsStr::from_bytes(target), parent, place)?;
    if let Some((uid, gid)) = attributes.owner {
        as_far_as_may_be(rfs::chownat(parent, place, Some(uid), Some(gid), AtFlags::SYMLINK_NOFOLLOW))?;
    }
    Ok(rfs::utimensat(parent, place, &attributes.times, AtFlags::SYMLINK_NOFOLLOW)?)
}

fn give(file: &File, attributes: &Attributes) -> Result<(), Errno> {
    if let Some((uid, gid)) = attributes.owner {
        as_far_as_may_be(rfs::fchown(file, Some(uid), Some(gid)))?;
    }
    // After its owner, for a change of that takes rights away.
    rfs::fchmod(file, attributes.mode)?;
    rfs::futimens(file, &attributes.times)
}

/// Only root gives files away, and only to those who exist where it is. Of those who do not, some kernels say that their number is too large.
fn as_far_as_may_be(given: Result<(), Errno>) -> Result<(), Errno> {
    match given {
        Err(Errno::PERM | Errno::INVAL | Errno::OVERFLOW) => Ok(()),
        other => other,
    }
}
