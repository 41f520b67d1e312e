//! Unpacks a layer into a directory in overlayfs format: whiteouts become 0:0 character devices, and opaque
//! directories get an extended attribute.
//!
//! The kernel resolves every path beneath the layer's directory (`openat2` with `RESOLVE_IN_ROOT`), so
//! neither `..` nor a symlink in the same layer can escape it.
//!
//! An unprivileged user ([`Privileges::User`]) cannot change file ownership, so all files belong to that
//! user, who is root inside the containers. Devices and file capabilities are skipped, and directories stay
//! writable by their owner so that they can be populated and removed. Overlayfs then reads its attributes
//! from `user.overlay.*` (mount option `userxattr`).

use std::ffi::{OsStr, OsString};
use std::io::{self, BufRead, BufReader, Read};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use barque_files::{confined_components, entries, header_number, open_in_root};
use rustix::fs::{
    self as rfs, AtFlags, Dev, FileType, Gid, Mode, OFlags, Timespec, Timestamps, Uid, XattrFlags,
};
use tar::{Entry, EntryType};

use super::ImageError;

const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &[u8] = b".wh..wh..opq";
/// Maximum unpacked size of a layer, to guard against decompression bombs.
const LAYER_BYTES_MAX: u64 = 64 << 30;

/// The privileges of the unpacking process, which determine what archive metadata is preserved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Privileges {
    /// All metadata is preserved.
    Root,
    /// Only metadata that an unprivileged user can set is preserved.
    User,
}

impl Privileges {
    /// Returns the privileges of this process.
    pub(crate) fn current() -> Self {
        if rustix::process::geteuid().is_root() { Self::Root } else { Self::User }
    }
}

/// Decompresses a layer, detecting gzip, zstd or no compression from its magic bytes.
pub(crate) fn decompress<'a>(stream: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut stream = BufReader::with_capacity(64 << 10, stream);
    let head = stream.fill_buf()?;
    Ok(if head.starts_with(&[0x1f, 0x8b]) {
        Box::new(flate2::bufread::MultiGzDecoder::new(stream))
    } else if head.starts_with(&[0x28, 0xb5, 0x2f, 0xfd]) {
        Box::new(zstd::stream::read::Decoder::with_buffer(stream)?)
    } else {
        Box::new(stream)
    })
}

/// Unpacks an uncompressed layer archive into the directory `root` and returns the total size of its files in
/// bytes.
pub(crate) fn unpack(root: &Path, stream: impl Read, privileges: Privileges) -> Result<u64, ImageError> {
    let root_fd = rfs::open(root, OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())
        .map_err(|err| ImageError::io("failed to open", root)(err.into()))?;
    let mut unpacker = Unpacker { root: root_fd, privileges, directory_times: Vec::new(), bytes: 0 };
    entries(stream, |error| ImageError::malformed("layer", error), |entry| unpacker.entry(entry))?;
    unpacker.finish();
    Ok(unpacker.bytes)
}

struct Unpacker {
    root: OwnedFd,
    privileges: Privileges,
    /// Applied last, because creating entries in a directory updates its timestamps.
    directory_times: Vec<(OwnedFd, Timestamps)>,
    bytes: u64,
}

struct Attributes {
    mode: Mode,
    /// `None` keeps the current user as the owner.
    uid: Option<Uid>,
    gid: Option<Gid>,
    times: Timestamps,
    xattrs: Vec<(String, Vec<u8>)>,
}

impl Unpacker {
    #[expect(clippy::wildcard_enum_match_arm, reason = "entry types added in the future are rejected")]
    fn entry<R: Read>(&mut self, entry: &mut Entry<'_, R>) -> Result<(), ImageError> {
        let kind = entry.header().entry_type();
        let display_path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let path = entry.path().map_err(|err| ImageError::malformed("layer", err))?.into_owned();
        let components =
            confined_components(&path).ok_or_else(|| ImageError::Escape(display_path.clone()))?;
        let failed =
            |err: io::Error| ImageError::malformed(format!("failed to unpack \"{display_path}\""), err);
        let attributes = attributes(entry, self.privileges).map_err(failed)?;
        let Some((name, parents)) = components.split_last() else {
            let root = self.root.try_clone().map_err(failed)?;
            return self.set_directory(root, attributes).map_err(failed);
        };
        let parent = self.parent(parents).map_err(failed)?;
        if let Some(hidden) = name.as_bytes().strip_prefix(WHITEOUT) {
            if !matches!(hidden, b"." | b".." | b"") {
                return whiteout(&parent, name, self.privileges).map_err(failed);
            }
            return Err(ImageError::Escape(display_path));
        }
        match kind {
            EntryType::Directory => self.directory(&parent, name, attributes).map_err(failed),
            EntryType::Link => {
                let target = entry.link_name().map_err(failed)?.unwrap_or_default().into_owned();
                let target_parts =
                    confined_components(&target).ok_or_else(|| ImageError::Escape(display_path.clone()))?;
                self.hard_link(&parent, name, &target_parts).map_err(failed)
            }
            EntryType::Symlink => {
                let target = entry.link_name_bytes().unwrap_or_default().into_owned();
                symlink(&parent, name, &target, &attributes).map_err(failed)
            }
            // Container mounts are `nodev`, so the device could not be opened anyway.
            EntryType::Char | EntryType::Block if self.privileges == Privileges::User => Ok(()),
            EntryType::Char | EntryType::Block | EntryType::Fifo => {
                device(&parent, name, kind, entry.header(), &attributes).map_err(failed)
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                self.file(&parent, name, entry, &attributes).map_err(failed)
            }
            other => Err(ImageError::malformed(
                "layer",
                format!("\"{display_path}\" has unknown entry type {other:?}"),
            )),
        }
    }

    /// Opens an entry's parent directory beneath the root, creating missing directories.
    fn parent(&self, parents: &[OsString]) -> io::Result<OwnedFd> {
        let path: PathBuf = parents.iter().collect();
        match open_in_root(&self.root, &path) {
            Err(rustix::io::Errno::NOENT) => {}
            other => return Ok(other?),
        }
        let mut prefix = PathBuf::new();
        for name in parents {
            let directory = open_in_root(&self.root, &prefix)?;
            match rfs::mkdirat(&directory, name.as_os_str(), Mode::from_raw_mode(0o755)) {
                Ok(()) | Err(rustix::io::Errno::EXIST) => {}
                Err(err) => return Err(err.into()),
            }
            prefix.push(name);
        }
        Ok(open_in_root(&self.root, &path)?)
    }

    fn directory(&mut self, parent: &OwnedFd, name: &OsStr, attributes: Attributes) -> io::Result<()> {
        match rfs::statat(parent, name, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(stat) if FileType::from_raw_mode(stat.st_mode).is_dir() => {}
            Ok(_) => {
                rfs::unlinkat(parent, name, AtFlags::empty())?;
                rfs::mkdirat(parent, name, Mode::from_raw_mode(0o700))?;
            }
            Err(_) => rfs::mkdirat(parent, name, Mode::from_raw_mode(0o700))?,
        }
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let directory = rfs::openat(parent, name, flags, Mode::empty())?;
        self.set_directory(directory, attributes)
    }

    fn set_directory(&mut self, directory: OwnedFd, attributes: Attributes) -> io::Result<()> {
        let mut mode = attributes.mode;
        if self.privileges == Privileges::User {
            mode |= Mode::RWXU;
        }
        rfs::fchown(&directory, attributes.uid, attributes.gid)?;
        rfs::fchmod(&directory, mode)?;
        set_xattrs(&directory, &attributes.xattrs)?;
        // Limit the number of open descriptors. Further directories keep the time of unpacking.
        if self.directory_times.len() < 256 {
            self.directory_times.push((directory, attributes.times));
        }
        Ok(())
    }

    fn hard_link(&self, parent: &OwnedFd, name: &OsStr, target: &[OsString]) -> io::Result<()> {
        let (target_name, target_parents) =
            target.split_last().ok_or_else(|| io::Error::other("hard link targets the root directory"))?;
        let target_parent = open_in_root(&self.root, &target_parents.iter().collect::<PathBuf>())?;
        remove_existing(parent, name)?;
        Ok(rfs::linkat(&target_parent, target_name.as_os_str(), parent, name, AtFlags::empty())?)
    }

    fn file<R: Read>(
        &mut self,
        parent: &OwnedFd,
        name: &OsStr,
        entry: &mut Entry<'_, R>,
        attributes: &Attributes,
    ) -> io::Result<()> {
        remove_existing(parent, name)?;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let mut file = std::fs::File::from(rfs::openat(parent, name, flags, Mode::from_raw_mode(0o600))?);
        let remaining = LAYER_BYTES_MAX.saturating_sub(self.bytes);
        let copied = io::copy(&mut entry.take(remaining.saturating_add(1)), &mut file)?;
        if copied > remaining {
            return Err(io::Error::other("the layer unpacks to more than 64 GiB"));
        }
        self.bytes += copied;
        rfs::fchown(&file, attributes.uid, attributes.gid)?;
        // Set the attributes while the file is still writable.
        set_xattrs(file.as_fd(), &attributes.xattrs)?;
        rfs::fchmod(&file, attributes.mode)?;
        Ok(rfs::futimens(&file, &attributes.times)?)
    }

    fn finish(&mut self) {
        for (directory, times) in self.directory_times.drain(..).rev() {
            // Directory timestamps are cosmetic, so a failure does not reject the image.
            let _ = rfs::futimens(&directory, &times);
        }
    }
}

fn attributes<R: Read>(entry: &mut Entry<'_, R>, privileges: Privileges) -> io::Result<Attributes> {
    let header = entry.header();
    let is_root = privileges == Privileges::Root;
    let mode = Mode::from_raw_mode(header.mode()? & 0o7777);
    let fields = header.as_old();
    let uid = header_number(header.uid(), &fields.uid)?;
    let uid = Uid::from_raw(u32::try_from(uid).map_err(io::Error::other)?);
    let gid = header_number(header.gid(), &fields.gid)?;
    let gid = Gid::from_raw(u32::try_from(gid).map_err(io::Error::other)?);
    let seconds = i64::try_from(header_number(header.mtime(), &fields.mtime)?).unwrap_or(0);
    let time = Timespec { tv_sec: seconds, tv_nsec: 0 };
    let mut xattrs = Vec::new();
    if let Some(extensions) = entry.pax_extensions()? {
        for extension in extensions {
            let extension = extension?;
            let Some(name) = extension.key().ok().and_then(|key| key.strip_prefix("SCHILY.xattr.")) else {
                continue;
            };
            // `trusted.overlay.*` and `user.overlay.*` attributes would let an image redirect overlayfs
            // lookups.
            let is_user_xattr = name.starts_with("user.") && !name.starts_with("user.overlay.");
            if is_user_xattr || (is_root && name == "security.capability") {
                xattrs.push((name.to_owned(), extension.value_bytes().to_owned()));
            }
        }
    }
    Ok(Attributes {
        mode,
        uid: is_root.then_some(uid),
        gid: is_root.then_some(gid),
        times: Timestamps { last_access: time, last_modification: time },
        xattrs,
    })
}

fn set_xattrs(file: impl AsFd, xattrs: &[(String, Vec<u8>)]) -> io::Result<()> {
    for (name, value) in xattrs {
        match rfs::fsetxattr(&file, name.as_str(), value, XattrFlags::empty()) {
            Ok(()) | Err(rustix::io::Errno::OPNOTSUPP) => {}
            Err(err) => return Err(err.into()),
        }
    }
    Ok(())
}

/// Removes an earlier entry with the same name in this layer.
fn remove_existing(parent: &OwnedFd, name: &OsStr) -> io::Result<()> {
    match rfs::unlinkat(parent, name, AtFlags::empty()) {
        Ok(()) | Err(rustix::io::Errno::NOENT) => Ok(()),
        Err(rustix::io::Errno::ISDIR) => {
            std::fs::remove_dir_all(Path::new(&format!("/proc/self/fd/{}", parent.as_raw_fd())).join(name))
        }
        Err(err) => Err(err.into()),
    }
}

fn whiteout(parent: &OwnedFd, name: &OsStr, privileges: Privileges) -> io::Result<()> {
    if name.as_bytes() == OPAQUE {
        let attribute = match privileges {
            Privileges::Root => "trusted.overlay.opaque",
            Privileges::User => "user.overlay.opaque",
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
        Ok(()) | Err(rustix::io::Errno::EXIST) => Ok(()),
        Err(err) => Err(err.into()),
    }
}

fn symlink(parent: &OwnedFd, name: &OsStr, target: &[u8], attributes: &Attributes) -> io::Result<()> {
    remove_existing(parent, name)?;
    rfs::symlinkat(OsStr::from_bytes(target), parent, name)?;
    rfs::chownat(parent, name, attributes.uid, attributes.gid, AtFlags::SYMLINK_NOFOLLOW)?;
    Ok(rfs::utimensat(parent, name, &attributes.times, AtFlags::SYMLINK_NOFOLLOW)?)
}

fn device(
    parent: &OwnedFd,
    name: &OsStr,
    kind: EntryType,
    header: &tar::Header,
    attributes: &Attributes,
) -> io::Result<()> {
    let (file_type, number): (_, Dev) = if kind.is_fifo() {
        (FileType::Fifo, 0)
    } else {
        let number = rfs::makedev(header.device_major()?.unwrap_or(0), header.device_minor()?.unwrap_or(0));
        // In an overlay, a character device 0:0 is a whiteout.
        if number == 0 {
            return Err(io::Error::other("device 0:0 is reserved for whiteouts"));
        }
        (if kind.is_block_special() { FileType::BlockDevice } else { FileType::CharacterDevice }, number)
    };
    remove_existing(parent, name)?;
    rfs::mknodat(parent, name, file_type, attributes.mode, number)?;
    Ok(rfs::chownat(parent, name, attributes.uid, attributes.gid, AtFlags::SYMLINK_NOFOLLOW)?)
}

#[cfg(test)]
mod tests;
