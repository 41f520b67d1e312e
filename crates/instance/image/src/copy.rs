//! Copies a directory of a mounted image into a volume.
//!
//! The image is untrusted, and running containers can modify the volume during the copy. Paths are therefore
//! resolved beneath open directories without following links, and metadata is set through descriptors.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::{self as rfs, AtFlags, FileType, Mode, OFlags, ResolveFlags};

use super::metadata::{Metadata, open_path, proc_path};

/// Copies the contents of the directory `from` into the empty directory `to`. Owners, permissions, timestamps,
/// extended attributes and hard links are preserved. Devices are skipped, because a volume, unlike an image,
/// is not mounted `nodev`.
///
/// # Errors
///
/// Returns an error if a file cannot be read or created, or if its path is longer than `PATH_MAX`.
pub fn copy_directory(from: &OwnedFd, to: &OwnedFd) -> io::Result<()> {
    let mut copier = Copier { root: to, linked: HashMap::new() };
    let open_directory = |root, path: &Path| open_beneath(root, path, OFlags::DIRECTORY);
    // Iterating breadth-first bounds the stack and the open descriptors for any depth.
    let mut directories = vec![PathBuf::from(".")];
    let mut next = 0;
    while let Some(directory) = directories.get(next).cloned() {
        next += 1;
        let source = open_directory(from, &directory)?;
        let target = open_directory(to, &directory)?;
        for entry in fs::read_dir(proc_path(&source))? {
            let name = entry?.file_name();
            let file = open_path(&source, &name)?;
            let path = directory.join(&name);
            if copier.copy(&file, &target, &name, &path)?.is_dir() {
                directories.push(path);
            }
        }
    }
    // Directories are finished last, because new entries change their timestamps and inherit their ACLs.
    for directory in directories.iter().rev() {
        Metadata::read(&open_directory(from, directory)?)?.apply(&open_directory(to, directory)?)?;
    }
    Ok(())
}

struct Copier<'a> {
    root: &'a OwnedFd,
    /// The first path of each file with several links, by device and inode.
    linked: HashMap<(u64, u64), PathBuf>,
}

impl Copier<'_> {
    /// Copies `source` to `name` in `parent`, which is `path` below the root, and returns its type.
    fn copy(
        &mut self,
        source: &OwnedFd,
        parent: &OwnedFd,
        name: &OsStr,
        path: &Path,
    ) -> io::Result<FileType> {
        let stat = rfs::fstat(source)?;
        let kind = FileType::from_raw_mode(stat.st_mode);
        let inode = (stat.st_dev, stat.st_ino);
        if let Some(first) = self.linked.get(&inode) {
            let first = open_beneath(self.root, first, OFlags::empty())?;
            rfs::linkat(rfs::CWD, proc_path(&first), parent, name, AtFlags::SYMLINK_FOLLOW)?;
            return Ok(kind);
        }
        let private = Mode::RUSR | Mode::WUSR;
        let target = match kind {
            FileType::Directory => return Ok(rfs::mkdirat(parent, name, Mode::RWXU).map(|()| kind)?),
            FileType::RegularFile => {
                let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
                let mut file = File::from(rfs::openat(parent, name, flags, private)?);
                io::copy(&mut File::open(proc_path(source))?, &mut file)?;
                file.into()
            }
            FileType::Symlink => {
                rfs::symlinkat(rfs::readlinkat(source, "", Vec::new())?, parent, name)?;
                open_path(parent, name)?
            }
            FileType::Fifo => {
                rfs::mknodat(parent, name, kind, private, 0)?;
                open_path(parent, name)?
            }
            FileType::Socket | FileType::CharacterDevice | FileType::BlockDevice | FileType::Unknown => {
                return Ok(kind);
            }
        };
        // Otherwise a container could substitute its own executable and have it made setuid.
        if FileType::from_raw_mode(rfs::fstat(&target)?.st_mode) != kind {
            return Err(io::Error::other(format!("{} was replaced during the copy", path.display())));
        }
        Metadata::read(source)?.apply(&target)?;
        if stat.st_nlink > 1 {
            self.linked.insert(inode, path.to_owned());
        }
        Ok(kind)
    }
}

/// Opens a file of any type below `root` without following links.
fn open_beneath(root: &OwnedFd, path: &Path, flags: OFlags) -> io::Result<OwnedFd> {
    let flags = flags | OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(rfs::openat2(root, path, flags, Mode::empty(), ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

    #[test]
    fn preserves_links_without_following_them() {
        let root = tempfile::tempdir().unwrap();
        let [from, to, outside] = ["from", "to", "outside"].map(|name| root.path().join(name));
        fs::create_dir_all(from.join("below")).unwrap();
        fs::create_dir(&to).unwrap();
        fs::write(&outside, "secret").unwrap();
        fs::set_permissions(&outside, fs::Permissions::from_mode(0o600)).unwrap();
        let state = |path: &Path| {
            let file = path.symlink_metadata().unwrap();
            (file.mode(), file.nlink(), file.modified().unwrap())
        };
        File::create(from.join("file")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        fs::hard_link(from.join("file"), from.join("below/hard")).unwrap();
        symlink(&outside, from.join("link")).unwrap();
        fs::hard_link(from.join("link"), from.join("below/link")).unwrap();
        let before = state(&outside);
        copy_directory(&File::open(&from).unwrap().into(), &File::open(&to).unwrap().into()).unwrap();
        for name in ["", "file", "link", "below", "below/hard", "below/link"] {
            assert_eq!(state(&to.join(name)), state(&from.join(name)), "{name}");
        }
        assert_eq!(state(&outside), before);
    }
}
