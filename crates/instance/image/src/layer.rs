//! Unpacks a layer into a directory in overlayfs format: whiteouts become 0:0 character devices, and opaque
//! directories get an extended attribute.
//!
//! The kernel resolves every path beneath the layer's directory (`openat2` with `RESOLVE_IN_ROOT`), so
//! neither `..` nor a symlink in the same layer can escape it.
//!
//! An unprivileged user ([`Privileges::User`]) cannot change file ownership, so all files belong to that
//! user, who is root inside the containers. Devices, ACLs and file capabilities are skipped, and directories stay
//! writable by their owner so that they can be populated and removed. Overlayfs then reads its attributes
//! from `user.overlay.*` (mount option `userxattr`).

use std::ffi::{OsStr, OsString};
use std::io::{self, BufReader, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use barque_files::{Entry, confined_components, entries, open_in_root};
use rustix::fs::{self as rfs, AtFlags, FileType, Gid, Mode, OFlags, Timestamps, Uid, XattrFlags};
use rustix::io::Errno;
use tar::EntryType;

use super::ImageError;
use super::metadata::{Metadata, open_path, proc_path};

const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &[u8] = b".wh..wh..opq";
/// Maximum unpacked size of a layer, to guard against decompression bombs.
const LAYER_BYTES_MAX: u64 = 64 << 30;
/// Maximum memory for the directory timestamps of a layer, in bytes.
const DIRECTORY_TIMES_BYTES_MAX: usize = 64 << 20;
/// Maximum size of one write, in bytes. `io::copy` would make a system call for every 8 KiB.
const WRITE_BYTES_MAX: usize = 256 << 10;

/// The privileges of the unpacking process, which determine what archive metadata is preserved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Privileges {
    /// All metadata is preserved.
    Root,
    /// As root of a user namespace: owners are preserved, but devices are not.
    Subordinate,
    /// Only metadata that an unprivileged user can set is preserved.
    User,
}

impl Privileges {
    /// Returns the privileges of this process.
    pub(crate) fn current() -> Self {
        match (rustix::process::geteuid().is_root(), barque_host::privileges::is_rootless()) {
            (true, false) => Self::Root,
            (true, true) => Self::Subordinate,
            (false, _) => Self::User,
        }
    }
}

/// Decompresses a layer, detecting gzip, zstd or no compression from its magic bytes.
pub(crate) fn decompress<'a>(mut stream: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    // A single read from a download may return only part of the magic bytes.
    let mut magic = Vec::new();
    stream.by_ref().take(8).read_to_end(&mut magic)?;
    let stream = BufReader::with_capacity(64 << 10, io::Cursor::new(magic.clone()).chain(stream));
    let head = magic.as_slice();
    Ok(if head.starts_with(&[0x1f, 0x8b]) {
        Box::new(flate2::bufread::MultiGzDecoder::new(stream))
    } else if matches!(head, [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..]) {
        // The second pattern is a skippable frame, with which parallel compressors start.
        Box::new(zstd::stream::read::Decoder::with_buffer(stream)?)
    } else if matches!(
        head,
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] | [b'B', b'Z', b'h', _, b'1', b'A', b'Y', ..]
    ) {
        return Err(io::Error::other("xz and bzip2 compression are not supported: use gzip or zstd"));
    } else {
        Box::new(stream)
    })
}

/// Unpacks an uncompressed layer archive into the directory `root` and returns the total size of its files in
/// bytes.
pub(crate) fn unpack(root: &Path, stream: impl Read, privileges: Privileges) -> Result<u64, ImageError> {
    let root_fd = rfs::open(root, OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())
        .map_err(|err| ImageError::io("failed to open", root)(err.into()))?;
    let mut unpacker = Unpacker {
        root: root_fd,
        privileges,
        directory_times: Vec::new(),
        directory_times_bytes: 0,
        bytes: 0,
        buffer: vec![0; WRITE_BYTES_MAX],
    };
    entries(stream, |error| ImageError::malformed("layer", error), |entry| unpacker.entry(entry))?;
    unpacker.finish();
    Ok(unpacker.bytes)
}

struct Unpacker {
    root: OwnedFd,
    privileges: Privileges,
    /// Applied last, because creating entries in a directory updates its timestamps.
    directory_times: Vec<(PathBuf, Timestamps)>,
    directory_times_bytes: usize,
    bytes: u64,
    buffer: Vec<u8>,
}

impl Unpacker {
    fn entry(&mut self, entry: &mut Entry<'_>) -> Result<(), ImageError> {
        let display_path = entry.path.display().to_string();
        let escape = || ImageError::Escape(display_path.clone());
        let failed =
            |err: io::Error| ImageError::malformed(format!("failed to unpack \"{display_path}\""), err);
        let components = confined_components(&entry.path).ok_or_else(escape)?;
        // The root directory of a container belongs to its writable layer.
        let Some((name, parents)) = components.split_last() else { return Ok(()) };
        let parent = self.parent(parents).map_err(failed)?;
        if let Some(hidden) = name.as_bytes().strip_prefix(WHITEOUT) {
            if matches!(hidden, b"." | b".." | b"") {
                return Err(escape());
            }
            return whiteout(&parent, name, self.privileges).map_err(failed);
        }
        if entry.kind.is_hard_link() {
            let target = confined_components(&entry.target).ok_or_else(escape)?;
            self.hard_link(&parent, name, &target).map_err(failed)?;
            // The file may be read-only already, which prevents an unprivileged user from setting attributes.
            entry.xattrs.retain(|_| self.privileges != Privileges::User);
            return self.set_metadata(&parent, name, entry).map_err(failed);
        }
        self.create(&parent, name, entry).map_err(failed)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "entry types added in the future are rejected")]
    fn create(&mut self, parent: &OwnedFd, name: &OsStr, entry: &mut Entry<'_>) -> io::Result<()> {
        let existing = rfs::statat(parent, name, AtFlags::SYMLINK_NOFOLLOW).ok();
        let is_directory = existing.is_some_and(|stat| FileType::from_raw_mode(stat.st_mode).is_dir());
        if existing.is_some() && !(is_directory && entry.kind.is_dir()) {
            remove_existing(parent, name)?;
        }
        let node = |kind| rfs::mknodat(parent, name, kind, Mode::RUSR | Mode::WUSR, entry.device);
        match entry.kind {
            EntryType::Directory => {
                if !is_directory {
                    rfs::mkdirat(parent, name, Mode::RWXU)?;
                }
                self.directory_times_bytes +=
                    entry.path.as_os_str().len() + size_of::<(PathBuf, Timestamps)>();
                if self.directory_times_bytes <= DIRECTORY_TIMES_BYTES_MAX {
                    self.directory_times.push((entry.path.clone(), entry.times.clone()));
                }
            }
            EntryType::Regular => self.file(parent, name, &mut entry.contents)?,
            EntryType::Symlink => rfs::symlinkat(&entry.target, parent, name)?,
            EntryType::Fifo => node(FileType::Fifo)?,
            // A character device 0:0 is a whiteout, which any user can create.
            EntryType::Char if entry.device == 0 => node(FileType::CharacterDevice)?,
            // Container mounts are `nodev`, so the device could not be opened anyway.
            EntryType::Char | EntryType::Block if self.privileges != Privileges::Root => return Ok(()),
            EntryType::Char => node(FileType::CharacterDevice)?,
            EntryType::Block => node(FileType::BlockDevice)?,
            other => return Err(io::Error::other(format!("unknown entry type {other:?}"))),
        }
        self.set_metadata(parent, name, entry)
    }

    fn set_metadata(&self, parent: &OwnedFd, name: &OsStr, entry: &mut Entry<'_>) -> io::Result<()> {
        let is_root = self.privileges != Privileges::User;
        entry.xattrs.retain(|(name, _)| is_root || name.starts_with(b"user."));
        let metadata = Metadata {
            owner: is_root.then_some((entry.uid, entry.gid)),
            mode: if entry.kind.is_dir() && !is_root { entry.mode | 0o700 } else { entry.mode },
            times: entry.times.clone(),
            xattrs: std::mem::take(&mut entry.xattrs),
        };

        metadata.apply(&open_path(parent, name)?).map_err(|error| {
            if self.privileges != Privileges::Subordinate || error.kind() != io::ErrorKind::InvalidInput {
                return error;
            }
            io::Error::other(format!(
                "its owner {}:{} exceeds the user's ranges in /etc/subuid and /etc/subgid; enlarge them",
                entry.uid.as_raw(),
                entry.gid.as_raw()
            ))
        })
    }

    /// Opens an entry's parent directory beneath the root, creating missing directories.
    fn parent(&self, parents: &[OsString]) -> io::Result<OwnedFd> {
        let path: PathBuf = parents.iter().collect();
        match open_in_root(&self.root, &path) {
            Err(Errno::NOENT) => {}
            other => return Ok(other?),
        }
        let mut prefix = PathBuf::new();
        for name in parents {
            let directory = open_in_root(&self.root, &prefix)?;
            match rfs::mkdirat(&directory, name.as_os_str(), Mode::RWXU) {
                Ok(()) => self.set_implicit_metadata(&directory, name)?,
                Err(Errno::EXIST) => {}
                Err(err) => return Err(err.into()),
            }
            prefix.push(name);
        }
        Ok(open_in_root(&self.root, &path)?)
    }

    /// Gives a directory without an entry the metadata that Docker gives it, regardless of this process's umask.
    fn set_implicit_metadata(&self, parent: &OwnedFd, name: &OsStr) -> io::Result<()> {
        if self.privileges != Privileges::User {
            rfs::chownat(parent, name, Some(Uid::ROOT), Some(Gid::ROOT), AtFlags::SYMLINK_NOFOLLOW)?;
        }
        let inherited = Mode::from_raw_mode(rfs::fstat(parent)?.st_mode) & Mode::SGID;
        Ok(rfs::chmodat(parent, name, Mode::from_raw_mode(0o755) | inherited, AtFlags::empty())?)
    }

    fn hard_link(&self, parent: &OwnedFd, name: &OsStr, target: &[OsString]) -> io::Result<()> {
        let (target_name, target_parents) =
            target.split_last().ok_or_else(|| io::Error::other("hard link targets the root directory"))?;
        let target_parent = open_in_root(&self.root, &target_parents.iter().collect::<PathBuf>())?;
        remove_existing(parent, name)?;
        Ok(rfs::linkat(&target_parent, target_name.as_os_str(), parent, name, AtFlags::empty())?)
    }

    fn file(&mut self, parent: &OwnedFd, name: &OsStr, mut contents: impl Read) -> io::Result<()> {
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let mut file = std::fs::File::from(rfs::openat(parent, name, flags, Mode::from_raw_mode(0o600))?);
        loop {
            let count = contents.read(&mut self.buffer)?;
            if count == 0 {
                return Ok(());
            }
            self.bytes += count as u64;
            if self.bytes > LAYER_BYTES_MAX {
                return Err(io::Error::other("the layer unpacks to more than 64 GiB"));
            }
            file.write_all(&self.buffer[..count])?;
        }
    }

    fn finish(&self) {
        for (path, times) in &self.directory_times {
            // A later entry may have replaced the directory. Timestamps are cosmetic, so a failure does not
            // reject the image.
            let _ = open_in_root(&self.root, path).and_then(|directory| rfs::futimens(&directory, times));
        }
    }
}

/// Removes an earlier entry with the same name in this layer.
fn remove_existing(parent: &OwnedFd, name: &OsStr) -> io::Result<()> {
    match rfs::unlinkat(parent, name, AtFlags::empty()) {
        Ok(()) | Err(Errno::NOENT) => Ok(()),
        Err(Errno::ISDIR) => std::fs::remove_dir_all(Path::new(&proc_path(parent)).join(name)),
        Err(err) => Err(err.into()),
    }
}

fn whiteout(parent: &OwnedFd, name: &OsStr, privileges: Privileges) -> io::Result<()> {
    if name.as_bytes() == OPAQUE {
        let attribute = match privileges {
            Privileges::Root => "trusted.overlay.opaque",
            Privileges::Subordinate | Privileges::User => "user.overlay.opaque",
        };
        return Ok(rfs::fsetxattr(parent, attribute, b"y", XattrFlags::empty())?);
    }
    if name.as_bytes().starts_with(b".wh..wh.") {
        // aufs metadata, which no runtime uses.
        return Ok(());
    }
    let hidden = OsStr::from_bytes(&name.as_bytes()[WHITEOUT.len()..]);
    // A whiteout is the only device that an unprivileged user may create.
    match rfs::mknodat(parent, hidden, FileType::CharacterDevice, Mode::empty(), 0) {
        // This layer has its own entry with that name, which already hides the lower one.
        Ok(()) | Err(Errno::EXIST) => Ok(()),
        Err(err) => Err(err.into()),
    }
}

#[cfg(test)]
mod tests;
