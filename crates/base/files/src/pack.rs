//! Files into an archive.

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

use crate::archive::{Archive, ArchiveWriter, PIECE_BYTES, PIECES_MAX};
use crate::options::{BYTES_MAX, Owners, Top};
use crate::path::locate;
use crate::{FilesError, kernel};

/// Directories in each other at the most: each is open while it is read.
const DEPTH_MAX: usize = 128;
/// The first name where what is below has no common one.
const BELOW: &str = ".";

/// Packs what stands at a path below `root`, in a thread of its own for as long as somebody takes the pieces. A link at the end of the
/// path is packed as a link, unless `/` or `/.` comes after it.
///
/// The first name in the archive is the last one of the path, or `.` if that ends with `/.`, unless `top` says otherwise.
#[must_use]
pub fn pack(root: OwnedFd, path: PathBuf, top: Top, owners: Owners) -> Archive {
    let (pieces, archive) = mpsc::channel(PIECES_MAX);
    // Nobody waits for the thread: it ends with the archive.
    tokio::task::spawn_blocking(move || {
        let writer = ArchiveWriter::new(pieces);
        writer.end(write(&root, &path, top, owners, &writer));
    });
    archive
}

fn write(
    root: &OwnedFd,
    path: &Path,
    top: Top,
    owners: Owners,
    out: &ArchiveWriter,
) -> Result<(), FilesError> {
    let (directory, name) = locate(root, path).map_err(|err| FilesError::at(path, err))?;
    let archive = Builder::new(BufWriter::with_capacity(PIECE_BYTES, out));
    let mut packer = Packer { archive, owners, has_top: top != Top::Dropped, bytes: 0 };
    let means_content = path.as_os_str().as_bytes().ends_with(b"/.");
    let first = match top {
        Top::Called(name) => Some(name),
        Top::Kept => path.file_name().filter(|_| !means_content).map(OsString::from),
        Top::Dropped => None,
    };
    let first = first.map_or_else(|| PathBuf::from(BELOW), PathBuf::from);
    packer
        .add(directory.as_fd(), &name, Place { source: path.to_owned(), name: first, depth: 0 })
        .inspect_err(|_| out.give_up())?;
    let written = packer.archive.into_inner().and_then(|mut out| out.flush());
    written.map_err(|err| FilesError::at(path, err))
}

struct Packer<W: Write> {
    archive: Builder<W>,
    owners: Owners,
    /// Whether the directory that was asked for is in it itself.
    has_top: bool,
    bytes: u64,
}

/// Where an entry comes from and goes to.
struct Place {
    /// For people.
    source: PathBuf,
    /// In the archive.
    name: PathBuf,
    depth: usize,
}

impl Place {
    fn failed(&self) -> impl Fn(Errno) -> FilesError + '_ {
        |err| FilesError::at(&self.source, err)
    }
}

impl<W: Write> Packer<W> {
    fn add(&mut self, directory: BorrowedFd<'_>, name: &OsStr, place: Place) -> Result<(), FilesError> {
        // Looked at before it is opened, for to open a pipe or a device does something.
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let it = match rfs::openat(directory, name, flags, Mode::empty()) {
            // Somebody has removed it since its directory was read.
            Err(Errno::NOENT) if place.depth > 0 => return Ok(()),
            other => other.map_err(place.failed())?,
        };
        let stat = rfs::fstat(&it).map_err(place.failed())?;
        if kernel::makes_up(&it).map_err(place.failed())? {
            let is_wanted = place.depth == 0;
            return if is_wanted {
                Err(FilesError::Kernel(place.source.display().to_string()))
            } else {
                Ok(())
            };
        }
        let mut header = self.header(&stat);
        match FileType::from_raw_mode(stat.st_mode) {
            FileType::Directory => self.directory(&it, header, &place),
            FileType::RegularFile => self.file(&it, header, &stat, &place),
            FileType::Symlink => {
                let target = rfs::readlinkat(&it, "", Vec::new()).map_err(place.failed())?;
                header.set_entry_type(EntryType::Symlink);
                let target = OsStr::from_bytes(target.to_bytes());
                let added = self.archive.append_link(&mut header, &place.name, target);
                added.map_err(|err| FilesError::at(&place.source, err))
            }
            FileType::Fifo => self.special(header, EntryType::Fifo, &place),
            FileType::CharacterDevice => self.special(header, EntryType::Char, &place),
            FileType::BlockDevice => self.special(header, EntryType::Block, &place),
            FileType::Socket | FileType::Unknown => Ok(()),
        }
    }

    fn header(&self, stat: &Stat) -> Header {
        let mut header = Header::new_gnu();
        header.set_mode(stat.st_mode & self.owners.mode_bits());
        header.set_mtime(u64::try_from(stat.st_mtime).unwrap_or_default());
        let (uid, gid) = match self.owners {
            Owners::Kept => (stat.st_uid, stat.st_gid),
            Owners::Dropped => (0, 0),
        };
        header.set_uid(uid.into());
        header.set_gid(gid.into());
        header.set_size(0);
        header
    }

    fn directory(&mut self, it: &OwnedFd, mut header: Header, place: &Place) -> Result<(), FilesError> {
        if place.depth > DEPTH_MAX {
            let message =
                format!("{}: more than {DEPTH_MAX} directories in each other", place.source.display());
            return Err(FilesError::Refused(message));
        }
        if place.depth > 0 || self.has_top {
            header.set_entry_type(EntryType::Directory);
            let added = self.archive.append_data(&mut header, &place.name, io::empty());
            added.map_err(|err| FilesError::at(&place.source, err))?;
        }
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let open = rfs::openat(it, ".", flags, Mode::empty()).map_err(place.failed())?;
        let mut entries = Dir::new(open).map_err(place.failed())?;
        while let Some(entry) = entries.read() {
            let entry = entry.map_err(place.failed())?;
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name == "." || name == ".." {
                continue;
            }
            let below = Place {
                source: place.source.join(name),
                name: if place.name == Path::new(BELOW) { name.into() } else { place.name.join(name) },
                depth: place.depth + 1,
            };
            self.add(entries.fd().map_err(place.failed())?, name, below)?;
        }
        Ok(())
    }

    fn file(
        &mut self,
        it: &OwnedFd,
        mut header: Header,
        stat: &Stat,
        place: &Place,
    ) -> Result<(), FilesError> {
        let size = u64::try_from(stat.st_size).unwrap_or_default();
        self.bytes = self.bytes.saturating_add(size);
        if self.bytes > BYTES_MAX {
            return Err(FilesError::TooLarge);
        }
        header.set_size(size);
        // The very file that was looked at.
        let file = File::open(format!("/proc/self/fd/{}", it.as_raw_fd()));
        let added = file.and_then(|file| {
            self.archive.append_data(&mut header, &place.name, Exactly { file, left: size })
        });
        added.map_err(|err| FilesError::at(&place.source, err))
    }

    /// What has no content.
    fn special(&mut self, mut header: Header, kind: EntryType, place: &Place) -> Result<(), FilesError> {
        header.set_entry_type(kind);
        let added = self.archive.append_data(&mut header, &place.name, io::empty());
        added.map_err(|err| FilesError::at(&place.source, err))
    }
}

/// As many bytes of a file as its entry says, whatever becomes of it meanwhile.
struct Exactly {
    file: File,
    left: u64,
}

impl Read for Exactly {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let wanted = usize::try_from(self.left).unwrap_or(usize::MAX).min(buffer.len());
        let count = self.file.read(&mut buffer[..wanted])?;
        if count == 0 && wanted > 0 {
            return Err(io::Error::other("it became shorter while it was read: try again"));
        }
        self.left -= count as u64;
        Ok(count)
    }
}
