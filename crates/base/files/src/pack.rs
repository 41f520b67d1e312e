//! Packs files into a tar archive.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::{self as rfs, Dir, FileType, Mode, OFlags, Stat};
use rustix::io::Errno;
use tar::{Builder, EntryType, Header};
use tokio::sync::mpsc;

use crate::archive::{Archive, ArchiveWriter, CHUNK_BYTES, CHUNKS_MAX};
use crate::options::{BYTES_MAX, Ownership, TopLevel};
use crate::path::locate;
use crate::{FilesError, kernel};

/// Maximum directory nesting. Each level holds an open file descriptor.
const DEPTH_MAX: usize = 128;
/// Top-level name used when the entries have no common parent.
const CURRENT_DIR: &str = ".";

/// Packs the file or directory at `path` below `root` on a blocking thread, which runs until the archive is
/// complete or dropped. A trailing symbolic link is packed as a link, unless the path ends with `/` or `/.`.
///
/// Unless `top` overrides it, the top-level name is the last component of the path, or `.` if the path ends
/// with `/.`.
#[must_use]
pub fn pack(root: OwnedFd, path: PathBuf, top: TopLevel, owners: Ownership) -> Archive {
    let (chunks, archive) = mpsc::channel(CHUNKS_MAX);
    // The thread is detached and exits when the archive ends.
    tokio::task::spawn_blocking(move || {
        let writer = ArchiveWriter::new(chunks);
        writer.end(write(&root, &path, top, owners, &writer));
    });
    archive
}

fn write(
    root: &OwnedFd,
    path: &Path,
    top: TopLevel,
    owners: Ownership,
    out: &ArchiveWriter,
) -> Result<(), FilesError> {
    let (directory, name) = locate(root, path).map_err(|err| FilesError::at(path, err))?;
    let archive = Builder::new(BufWriter::with_capacity(CHUNK_BYTES, out));
    let mut packer = Packer { archive, owners, has_top: top != TopLevel::Dropped, bytes: 0 };
    let is_contents_only = path.as_os_str().as_bytes().ends_with(b"/.");
    let top_name = match top {
        TopLevel::Renamed(name) => Some(name),
        TopLevel::Kept => path.file_name().filter(|_| !is_contents_only).map(OsString::from),
        TopLevel::Dropped => None,
    };
    let top_name = top_name.map_or_else(|| PathBuf::from(CURRENT_DIR), PathBuf::from);
    packer
        .add(directory.as_fd(), &name, EntryLocation { source: path.to_owned(), name: top_name, depth: 0 })
        .inspect_err(|_| out.abort())?;
    let written = packer.archive.into_inner().and_then(|mut out| out.flush());
    written.map_err(|err| FilesError::at(path, err))
}

struct Packer<W: Write> {
    archive: Builder<W>,
    owners: Ownership,
    /// Whether the archive has an entry for the requested directory itself.
    has_top: bool,
    bytes: u64,
}

/// Source path and archive name of an entry.
struct EntryLocation {
    /// Source path, for error messages.
    source: PathBuf,
    /// Name in the archive.
    name: PathBuf,
    depth: usize,
}

impl EntryLocation {
    fn map_errno(&self) -> impl Fn(Errno) -> FilesError + '_ {
        |err| FilesError::at(&self.source, err)
    }
}

impl<W: Write> Packer<W> {
    fn add(
        &mut self,
        directory: BorrowedFd<'_>,
        name: &OsStr,
        location: EntryLocation,
    ) -> Result<(), FilesError> {
        // Inspect with `O_PATH` first, because opening a FIFO or a device has side effects.
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let handle = match rfs::openat(directory, name, flags, Mode::empty()) {
            // The file was removed after its directory was listed.
            Err(Errno::NOENT) if location.depth > 0 => return Ok(()),
            other => other.map_err(location.map_errno())?,
        };
        let stat = rfs::fstat(&handle).map_err(location.map_errno())?;
        if kernel::is_pseudo_file(&handle).map_err(location.map_errno())? {
            let is_requested = location.depth == 0;
            return if is_requested {
                Err(FilesError::Kernel(location.source.display().to_string()))
            } else {
                Ok(())
            };
        }
        let mut header = self.header(&stat);
        match FileType::from_raw_mode(stat.st_mode) {
            FileType::Directory => self.directory(&handle, header, &location),
            FileType::RegularFile => self.file(&handle, header, &stat, &location),
            FileType::Symlink => {
                let target = rfs::readlinkat(&handle, "", Vec::new()).map_err(location.map_errno())?;
                header.set_entry_type(EntryType::Symlink);
                let target = OsStr::from_bytes(target.to_bytes());
                let added = self.archive.append_link(&mut header, &location.name, target);
                added.map_err(|err| FilesError::at(&location.source, err))
            }
            FileType::Fifo => self.special(header, EntryType::Fifo, &location),
            FileType::CharacterDevice => self.special(header, EntryType::Char, &location),
            FileType::BlockDevice => self.special(header, EntryType::Block, &location),
            FileType::Socket | FileType::Unknown => Ok(()),
        }
    }

    fn header(&self, stat: &Stat) -> Header {
        let mut header = Header::new_gnu();
        header.set_mode(stat.st_mode & self.owners.mode_bits());
        header.set_mtime(u64::try_from(stat.st_mtime).unwrap_or_default());
        let (uid, gid) = match self.owners {
            Ownership::Kept => (stat.st_uid, stat.st_gid),
            Ownership::Dropped => (0, 0),
        };
        header.set_uid(uid.into());
        header.set_gid(gid.into());
        header.set_size(0);
        header
    }

    fn directory(
        &mut self,
        handle: &OwnedFd,
        mut header: Header,
        location: &EntryLocation,
    ) -> Result<(), FilesError> {
        if location.depth > DEPTH_MAX {
            let message = format!(
                "{}: directories are nested more than {DEPTH_MAX} levels deep",
                location.source.display()
            );
            return Err(FilesError::Rejected(message));
        }
        if location.depth > 0 || self.has_top {
            header.set_entry_type(EntryType::Directory);
            let added = self.archive.append_data(&mut header, &location.name, io::empty());
            added.map_err(|err| FilesError::at(&location.source, err))?;
        }
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let open = rfs::openat(handle, ".", flags, Mode::empty()).map_err(location.map_errno())?;
        let mut entries = Dir::new(open).map_err(location.map_errno())?;
        while let Some(entry) = entries.read() {
            let entry = entry.map_err(location.map_errno())?;
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name == "." || name == ".." {
                continue;
            }
            let child = EntryLocation {
                source: location.source.join(name),
                name: if location.name == Path::new(CURRENT_DIR) {
                    name.into()
                } else {
                    location.name.join(name)
                },
                depth: location.depth + 1,
            };
            self.add(entries.fd().map_err(location.map_errno())?, name, child)?;
        }
        Ok(())
    }

    fn file(
        &mut self,
        handle: &OwnedFd,
        mut header: Header,
        stat: &Stat,
        location: &EntryLocation,
    ) -> Result<(), FilesError> {
        let size = u64::try_from(stat.st_size).unwrap_or_default();
        self.bytes = self.bytes.saturating_add(size);
        if self.bytes > BYTES_MAX {
            return Err(FilesError::TooLarge);
        }
        header.set_size(size);
        // Reopen through the descriptor to get the same file that was inspected.
        let file = File::open(format!("/proc/self/fd/{}", handle.as_raw_fd()));
        let added = file.and_then(|file| {
            self.archive.append_data(&mut header, &location.name, ExactReader { file, remaining: size })
        });
        added.map_err(|err| FilesError::at(&location.source, err))
    }

    /// Appends a FIFO or device entry, which has no contents.
    fn special(
        &mut self,
        mut header: Header,
        kind: EntryType,
        location: &EntryLocation,
    ) -> Result<(), FilesError> {
        header.set_entry_type(kind);
        let added = self.archive.append_data(&mut header, &location.name, io::empty());
        added.map_err(|err| FilesError::at(&location.source, err))
    }
}

/// Reads exactly the number of bytes in the entry's header, even if the file changes size.
struct ExactReader {
    file: File,
    remaining: u64,
}

impl Read for ExactReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = usize::try_from(self.remaining).unwrap_or(usize::MAX).min(buffer.len());
        let count = self.file.read(&mut buffer[..length])?;
        if count == 0 && length > 0 {
            return Err(io::Error::other("the file shrank while it was being read: try again"));
        }
        self.remaining -= count as u64;
        Ok(count)
    }
}
