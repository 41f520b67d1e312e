//! Writes the archive of a volume.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::{self as rfs, Dir, FileType, Mode, OFlags, SeekFrom, Stat};
use rustix::io::Errno;
use tar::{Builder, EntryType, Header};

use super::{DEPTH_MAX, path_in};
use crate::entries::XATTR_RECORD;
use crate::{FilesError, METADATA_BYTES_MAX};

/// Maximum number of data extents of one file, whose map must fit in [`METADATA_BYTES_MAX`]. The holes after the
/// last one are stored as zeros.
const EXTENTS_MAX: usize = 20_000;
/// Maximum memory for the names of the files with several links.
const LINK_TABLE_BYTES_MAX: usize = 256 << 20;
/// Linux's limit on a list of attribute names, and on one value.
const XATTR_BYTES_MAX: usize = 64 << 10;
/// Prefixes of the attributes that describe the host rather than the file.
const HOST_XATTRS: [&[u8]; 2] = [b"security.selinux", b"btrfs."];

type Records = Vec<(String, Vec<u8>)>;

/// Writes the directory `root` and everything below it to `out`, each directory before its entries. It blocks.
///
/// # Errors
///
/// Returns an error if `out` fails, a file cannot be read, vanishes or shrinks, or the tree exceeds a limit.
pub fn export(root: &OwnedFd, out: &mut dyn Write) -> Result<(), FilesError> {
    let mut exporter = Exporter {
        archive: Builder::new(out),
        links: HashMap::new(),
        link_table_bytes: 0,
        xattr_buffer: vec![0; 2 * XATTR_BYTES_MAX],
    };
    let top = Path::new(".");

    exporter.add(root.as_fd(), top.as_os_str(), top, 0)?;
    exporter.archive.finish().map_err(|error| FilesError::at(top, error))
}

struct Exporter<'a> {
    archive: Builder<&'a mut dyn Write>,
    /// The first name of each file with several links, by device and inode.
    links: HashMap<(u64, u64), PathBuf>,
    link_table_bytes: usize,
    xattr_buffer: Vec<u8>,
}

impl Exporter<'_> {
    fn add(
        &mut self,
        parent: BorrowedFd<'_>,
        name: &OsStr,
        path: &Path,
        depth: usize,
    ) -> Result<(), FilesError> {
        let failed = |error: Errno| FilesError::at(path, error);

        // Opening a FIFO or a device without `O_PATH` has side effects.
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let handle = rfs::openat(parent, name, flags, Mode::empty()).map_err(failed)?;
        let stat = rfs::fstat(&handle).map_err(failed)?;

        let appended = self.append(&handle, &stat, &path_in(parent, name), path);
        appended.map_err(|error| FilesError::at(path, error))?;
        if !FileType::from_raw_mode(stat.st_mode).is_dir() {
            return Ok(());
        }
        if depth > DEPTH_MAX {
            let message = format!("{} is nested more than {DEPTH_MAX} levels deep", path.display());
            return Err(FilesError::Rejected(message));
        }

        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let directory = rfs::openat(&handle, ".", flags, Mode::empty()).map_err(failed)?;
        for entry in Dir::new(directory).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name != "." && name != ".." {
                self.add(handle.as_fd(), name, &path.join(name), depth + 1)?;
            }
        }
        Ok(())
    }

    /// Appends one entry. `host_path` names the same file as `handle`.
    fn append(&mut self, handle: &OwnedFd, stat: &Stat, host_path: &Path, path: &Path) -> io::Result<()> {
        let kind = match FileType::from_raw_mode(stat.st_mode) {
            FileType::Directory => EntryType::Directory,
            FileType::RegularFile => EntryType::Regular,
            FileType::Symlink => EntryType::Symlink,
            FileType::Fifo => EntryType::Fifo,
            FileType::CharacterDevice => EntryType::Char,
            FileType::BlockDevice => EntryType::Block,
            FileType::Socket | FileType::Unknown => return Ok(()),
        };
        let mut header = header(kind, stat)?;
        let mut records = vec![
            ("path".to_owned(), path.as_os_str().as_bytes().to_vec()),
            ("mtime".to_owned(), format!("{}.{:09}", stat.st_mtime, stat.st_mtime_nsec).into_bytes()),
        ];

        if let Some(first) = self.first_link(kind, stat, path)? {
            header.set_entry_type(EntryType::Link);
            records.push(("linkpath".to_owned(), first.as_os_str().as_bytes().to_vec()));
            return self.append_header(header, &records);
        }

        self.read_xattrs(host_path, &mut records)?;
        if kind.is_symlink() {
            records.push(("linkpath".to_owned(), rfs::readlinkat(handle, "", Vec::new())?.into_bytes()));
        }
        if !kind.is_file() {
            return self.append_header(header, &records);
        }

        // Reopening the descriptor yields the file that was inspected, whatever its name refers to now.
        let file = File::open(format!("/proc/self/fd/{}", handle.as_raw_fd()))?;
        self.append_file(file, stat.st_size.unsigned_abs(), header, records)
    }

    fn append_file(
        &mut self,
        mut file: File,
        size_bytes: u64,
        mut header: Header,
        mut records: Records,
    ) -> io::Result<()> {
        let extents = extents(&file, size_bytes)?;
        let stored_bytes: u64 = extents.iter().map(|(_, length)| length).sum();
        if stored_bytes < size_bytes {
            let parts = extents.iter().copied().chain([(size_bytes, 0)]);
            let map: Vec<String> = parts.map(|(offset, length)| format!("{offset},{length}")).collect();
            records.push(("GNU.sparse.size".to_owned(), size_bytes.to_string().into_bytes()));
            records.push(("GNU.sparse.numblocks".to_owned(), map.len().to_string().into_bytes()));
            records.push(("GNU.sparse.map".to_owned(), map.join(",").into_bytes()));
        }
        header.set_size(stored_bytes);
        self.append_header(header, &records)?;

        let out = self.archive.get_mut();
        let mut buffer = vec![0; usize::try_from(stored_bytes.min(256 << 10)).unwrap_or_default()];
        for (offset, length) in extents {
            file.seek(io::SeekFrom::Start(offset))?;
            let mut extent = (&file).take(length);
            while extent.limit() > 0 {
                match extent.read(&mut buffer)? {
                    0 => return Err(io::Error::other("the file shrank while it was being read")),
                    count => out.write_all(&buffer[..count])?,
                }
            }
        }
        io::copy(&mut io::repeat(0).take(stored_bytes.wrapping_neg() % 512), out).map(drop)
    }

    fn append_header(&mut self, mut header: Header, records: &Records) -> io::Result<()> {
        // The margins cover the framing of each record, and the header blocks.
        let metadata_bytes: usize = records.iter().map(|(key, value)| key.len() + value.len() + 16).sum();
        if metadata_bytes as u64 + 2048 > METADATA_BYTES_MAX {
            return Err(io::Error::other(FilesError::MetadataTooLarge));
        }

        header.set_cksum();
        self.archive.append_pax_extensions(records.iter().map(|(key, value)| (key.as_str(), &value[..])))?;
        self.archive.get_mut().write_all(header.as_bytes())
    }

    /// Returns the name under which the archive already has the file.
    fn first_link(&mut self, kind: EntryType, stat: &Stat, path: &Path) -> io::Result<Option<PathBuf>> {
        if kind.is_dir() || stat.st_nlink < 2 {
            return Ok(None);
        }
        if let Some(first) = self.links.get(&(stat.st_dev, stat.st_ino)) {
            return Ok(Some(first.clone()));
        }

        self.link_table_bytes += path.as_os_str().len() + 64;
        if self.link_table_bytes > LINK_TABLE_BYTES_MAX {
            return Err(io::Error::other("the volume has too many files with hard links"));
        }
        self.links.insert((stat.st_dev, stat.st_ino), path.to_owned());
        Ok(None)
    }

    fn read_xattrs(&mut self, host_path: &Path, records: &mut Records) -> io::Result<()> {
        let (names, value) = self.xattr_buffer.split_at_mut(XATTR_BYTES_MAX);
        let names_bytes = match rfs::llistxattr(host_path, &mut *names) {
            Err(Errno::NOTSUP) => 0,
            listed => listed?,
        };

        let is_portable = |name: &&[u8]| !HOST_XATTRS.iter().any(|prefix| name.starts_with(prefix));
        for name in
            names[..names_bytes].split(|byte| *byte == 0).filter(|name| !name.is_empty()).filter(is_portable)
        {
            let value_bytes = rfs::lgetxattr(host_path, name, &mut *value)?;
            records.push((XATTR_RECORD.to_owned(), [name, b"\0", &value[..value_bytes]].concat()));
        }
        Ok(())
    }
}

fn header(kind: EntryType, stat: &Stat) -> io::Result<Header> {
    let mut header = Header::new_ustar();
    header.set_entry_type(kind);
    header.set_mode(stat.st_mode & 0o7777);
    header.set_uid(stat.st_uid.into());
    header.set_gid(stat.st_gid.into());
    header.set_size(0);
    header.set_device_major(rfs::major(stat.st_rdev))?;
    header.set_device_minor(rfs::minor(stat.st_rdev))?;
    Ok(header)
}

/// Returns the offset and the length of each part of a file that is not a hole.
fn extents(file: &File, size_bytes: u64) -> io::Result<Vec<(u64, u64)>> {
    let mut extents = Vec::new();
    let mut end = 0;
    while end < size_bytes {
        let start = match rfs::seek(file, SeekFrom::Data(end)) {
            Err(Errno::NXIO) => break,
            found => found?.min(size_bytes),
        };
        let is_last = extents.len() + 1 == EXTENTS_MAX;

        end = if is_last {
            size_bytes
        } else {
            rfs::seek(file, SeekFrom::Hole(start))?.clamp(start, size_bytes)
        };
        extents.push((start, end - start));
    }
    Ok(extents)
}
