//! Unpacks one layer into one directory, in the form overlayfs wants: whiteouts as devices 0:0, opaque directories
//! by an extended attribute.
//!
//! Every path is resolved by the kernel below the layer's directory (`openat2` with `RESOLVE_IN_ROOT`), so that
//! neither `..` nor a symbolic link of the same layer leads outside.
//!
//! A plain user ([`Rights::User`]) cannot give files away: all belong to the user, who is root in the containers. There
//! are no devices then, no capabilities of programs, and directories stay open to their owner, so that they can be filled
//! and removed. Overlayfs reads its own attributes as `user.overlay.*` (mount option `userxattr`).

use std::ffi::{OsStr, OsString};
use std::io::{self, BufRead, BufReader, Read};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use barque_files::{entries, number, open_in_root, parts_inside};
use rustix::fs::{
    self as rfs, AtFlags, Dev, FileType, Gid, Mode, OFlags, Timespec, Timestamps, Uid, XattrFlags,
};
use tar::{Entry, EntryType};

use super::ImageError;

const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &[u8] = b".wh..wh..opq";
/// Unpacked layers beyond this are taken for a decompression bomb.
const LAYER_BYTES_MAX: u64 = 64 << 30;

/// Who unpacks, and so what can be kept of what an archive says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rights {
    /// Everything.
    Root,
    /// What a plain user may set.
    User,
}

impl Rights {
    /// This process's.
    pub(crate) fn ours() -> Self {
        if rustix::process::geteuid().is_root() { Self::Root } else { Self::User }
    }
}

/// Undoes the compression of a layer, known by its first bytes: gzip, zstd or none.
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

/// Unpacks an uncompressed layer archive into the directory `root`. Answers with the bytes of its files.
pub(crate) fn unpack(root: &Path, stream: impl Read, rights: Rights) -> Result<u64, ImageError> {
    let root_fd = rfs::open(root, OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())
        .map_err(|err| ImageError::io("cannot open", root)(err.into()))?;
    let mut unpacker = Unpacker { root: root_fd, rights, directory_times: Vec::new(), bytes: 0 };
    entries(stream, |error| ImageError::malformed("layer", error), |entry| unpacker.entry(entry))?;
    unpacker.finish();
    Ok(unpacker.bytes)
}

struct Unpacker {
    root: OwnedFd,
    rights: Rights,
    /// Set at the end, for making entries inside changes them.
    directory_times: Vec<(OwnedFd, Timestamps)>,
    bytes: u64,
}

struct Attributes {
    mode: Mode,
    /// `None` for nobody but us.
    uid: Option<Uid>,
    gid: Option<Gid>,
    times: Timestamps,
    xattrs: Vec<(String, Vec<u8>)>,
}

impl Unpacker {
    #[expect(clippy::wildcard_enum_match_arm, reason = "what the format may add is refused")]
    fn entry<R: Read>(&mut self, entry: &mut Entry<'_, R>) -> Result<(), ImageError> {
        let kind = entry.header().entry_type();
        let shown = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let path = entry.path().map_err(|err| ImageError::malformed("layer", err))?.into_owned();
        let components = parts_inside(&path).ok_or_else(|| ImageError::Escape(shown.clone()))?;
        let failed = |err: io::Error| ImageError::malformed(format!("cannot unpack \"{shown}\""), err);
        let attributes = attributes(entry, self.rights).map_err(failed)?;
        let Some((name, parents)) = components.split_last() else {
            let root = self.root.try_clone().map_err(failed)?;
            return self.set_directory(root, attributes).map_err(failed);
        };
        let parent = self.parent(parents).map_err(failed)?;
        if let Some(hidden) = name.as_bytes().strip_prefix(WHITEOUT) {
            if !matches!(hidden, b"." | b".." | b"") {
                return whiteout(&parent, name, self.rights).map_err(failed);
            }
            return Err(ImageError::Escape(shown));
        }
        match kind {
            EntryType::Directory => self.directory(&parent, name, attributes).map_err(failed),
            EntryType::Link => {
                let target = entry.link_name().map_err(failed)?.unwrap_or_default().into_owned();
                let target_parts = parts_inside(&target).ok_or_else(|| ImageError::Escape(shown.clone()))?;
                self.hard_link(&parent, name, &target_parts).map_err(failed)
            }
            EntryType::Symlink => {
                let target = entry.link_name_bytes().unwrap_or_default().into_owned();
                symlink(&parent, name, &target, &attributes).map_err(failed)
            }
            // Nobody could open it: what containers mount has no devices.
            EntryType::Char | EntryType::Block if self.rights == Rights::User => Ok(()),
            EntryType::Char | EntryType::Block | EntryType::Fifo => {
                device(&parent, name, kind, entry.header(), &attributes).map_err(failed)
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                self.file(&parent, name, entry, &attributes).map_err(failed)
            }
            other => Err(ImageError::malformed("layer", format!("\"{shown}\" is of unknown kind {other:?}"))),
        }
    }

    /// Opens the directory of an entry below the root, making what is missing.
    fn parent(&self, parents: &[OsString]) -> io::Result<OwnedFd> {
        let path: PathBuf = parents.iter().collect();
        match open_in_root(&self.root, &path) {
            Err(rustix::io::Errno::NOENT) => {}
            other => return Ok(other?),
        }
        let mut known = PathBuf::new();
        for name in parents {
            let directory = open_in_root(&self.root, &known)?;
            match rfs::mkdirat(&directory, name.as_os_str(), Mode::from_raw_mode(0o755)) {
                Ok(()) | Err(rustix::io::Errno::EXIST) => {}
                Err(err) => return Err(err.into()),
            }
            known.push(name);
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
        if self.rights == Rights::User {
            mode |= Mode::RWXU;
        }
        rfs::fchown(&directory, attributes.uid, attributes.gid)?;
        rfs::fchmod(&directory, mode)?;
        set_xattrs(&directory, &attributes.xattrs)?;
        // Descriptors are bounded; a layer with more directories than this keeps the later ones' time of unpacking.
        if self.directory_times.len() < 256 {
            self.directory_times.push((directory, attributes.times));
        }
        Ok(())
    }

    fn hard_link(&self, parent: &OwnedFd, name: &OsStr, target: &[OsString]) -> io::Result<()> {
        let (target_name, target_parents) =
            target.split_last().ok_or_else(|| io::Error::other("a hard link to the root"))?;
        let target_parent = open_in_root(&self.root, &target_parents.iter().collect::<PathBuf>())?;
        clear(parent, name)?;
        Ok(rfs::linkat(&target_parent, target_name.as_os_str(), parent, name, AtFlags::empty())?)
    }

    fn file<R: Read>(
        &mut self,
        parent: &OwnedFd,
        name: &OsStr,
        entry: &mut Entry<'_, R>,
        attributes: &Attributes,
    ) -> io::Result<()> {
        clear(parent, name)?;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let mut file = std::fs::File::from(rfs::openat(parent, name, flags, Mode::from_raw_mode(0o600))?);
        let left = LAYER_BYTES_MAX.saturating_sub(self.bytes);
        let copied = io::copy(&mut entry.take(left.saturating_add(1)), &mut file)?;
        if copied > left {
            return Err(io::Error::other("the layer unpacks to more than 64 GiB"));
        }
        self.bytes += copied;
        rfs::fchown(&file, attributes.uid, attributes.gid)?;
        // While it may still be written.
        set_xattrs(file.as_fd(), &attributes.xattrs)?;
        rfs::fchmod(&file, attributes.mode)?;
        Ok(rfs::futimens(&file, &attributes.times)?)
    }

    fn finish(&mut self) {
        for (directory, times) in self.directory_times.drain(..).rev() {
            // Only the time shown by `ls`: not worth refusing an image.
            let _ = rfs::futimens(&directory, &times);
        }
    }
}

fn attributes<R: Read>(entry: &mut Entry<'_, R>, rights: Rights) -> io::Result<Attributes> {
    let header = entry.header();
    let root = rights == Rights::Root;
    let mode = Mode::from_raw_mode(header.mode()? & 0o7777);
    let fields = header.as_old();
    let uid = number(header.uid(), &fields.uid)?;
    let uid = Uid::from_raw(u32::try_from(uid).map_err(io::Error::other)?);
    let gid = number(header.gid(), &fields.gid)?;
    let gid = Gid::from_raw(u32::try_from(gid).map_err(io::Error::other)?);
    let seconds = i64::try_from(number(header.mtime(), &fields.mtime)?).unwrap_or(0);
    let time = Timespec { tv_sec: seconds, tv_nsec: 0 };
    let mut xattrs = Vec::new();
    if let Some(extensions) = entry.pax_extensions()? {
        for extension in extensions {
            let extension = extension?;
            let Some(name) = extension.key().ok().and_then(|key| key.strip_prefix("SCHILY.xattr.")) else {
                continue;
            };
            // `trusted.overlay.*` and `user.overlay.*` from an image would let it redirect the overlay's lookups.
            let own = name.starts_with("user.") && !name.starts_with("user.overlay.");
            if own || (root && name == "security.capability") {
                xattrs.push((name.to_owned(), extension.value_bytes().to_owned()));
            }
        }
    }
    Ok(Attributes {
        mode,
        uid: root.then_some(uid),
        gid: root.then_some(gid),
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

/// Removes what an earlier entry of the same layer left under this name.
fn clear(parent: &OwnedFd, name: &OsStr) -> io::Result<()> {
    match rfs::unlinkat(parent, name, AtFlags::empty()) {
        Ok(()) | Err(rustix::io::Errno::NOENT) => Ok(()),
        Err(rustix::io::Errno::ISDIR) => {
            std::fs::remove_dir_all(Path::new(&format!("/proc/self/fd/{}", parent.as_raw_fd())).join(name))
        }
        Err(err) => Err(err.into()),
    }
}

fn whiteout(parent: &OwnedFd, name: &OsStr, rights: Rights) -> io::Result<()> {
    if name.as_bytes() == OPAQUE {
        let attribute = match rights {
            Rights::Root => "trusted.overlay.opaque",
            Rights::User => "user.overlay.opaque",
        };
        return Ok(rfs::fsetxattr(parent, attribute, b"y", XattrFlags::empty())?);
    }
    if name.as_bytes().starts_with(b".wh..wh.") {
        // Bookkeeping of aufs that no runtime uses.
        return Ok(());
    }
    let hidden = OsStr::from_bytes(&name.as_bytes()[WHITEOUT.len()..]);
    // The one device that anybody may make.
    match rfs::mknodat(parent, hidden, FileType::CharacterDevice, Mode::empty(), 0) {
        // The same layer brings its own entry of this name, which hides the lower one anyway.
        Ok(()) | Err(rustix::io::Errno::EXIST) => Ok(()),
        Err(err) => Err(err.into()),
    }
}

fn symlink(parent: &OwnedFd, name: &OsStr, target: &[u8], attributes: &Attributes) -> io::Result<()> {
    clear(parent, name)?;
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
            return Err(io::Error::other("a device 0:0"));
        }
        (if kind.is_block_special() { FileType::BlockDevice } else { FileType::CharacterDevice }, number)
    };
    clear(parent, name)?;
    rfs::mknodat(parent, name, file_type, attributes.mode, number)?;
    Ok(rfs::chownat(parent, name, attributes.uid, attributes.gid, AtFlags::SYMLINK_NOFOLLOW)?)
}

#[cfg(test)]
mod tests;
