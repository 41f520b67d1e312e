//! Files and directories that Docker adds to a container's root file system, and that images rely on.

use std::os::fd::OwnedFd;
use std::path::{Component, Path, PathBuf};

use barque_files::open_in_root;
use rustix::fs::{self as rfs, AtFlags, FileType, Mode, OFlags};
use rustix::io::Errno;

/// Files in `/etc` over which the runtime mounts its own.
pub(super) const NETWORK_FILES: [&str; 3] = ["hosts", "hostname", "resolv.conf"];

/// Adds `/.dockerenv`, by which programs detect a container, and `/etc/mtab`. Removes symbolic links at the
/// [`NETWORK_FILES`], whose targets often belong to a service that does not run in a container.
pub(super) fn create(root: &OwnedFd) -> Result<(), Errno> {
    let new_file = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    unless_exists(rfs::openat(root, ".dockerenv", new_file, Mode::from_raw_mode(0o755)).map(drop))?;
    let open_etc = || create_directories(root, Path::new("etc"));
    let etc =
        open_etc().or_else(|_| rfs::unlinkat(root, "etc", AtFlags::empty()).and_then(|()| open_etc()))?;
    let kind = |name: &str| {
        rfs::statat(&etc, name, AtFlags::SYMLINK_NOFOLLOW).map(|stat| FileType::from_raw_mode(stat.st_mode))
    };
    for name in NETWORK_FILES.into_iter().filter(|name| kind(name) == Ok(FileType::Symlink)) {
        rfs::unlinkat(&etc, name, AtFlags::empty())?;
    }
    if kind("mtab").is_ok_and(|kind| kind != FileType::Directory) {
        rfs::unlinkat(&etc, "mtab", AtFlags::empty())?;
    }
    unless_exists(rfs::symlinkat("/proc/mounts", &etc, "mtab"))
}

/// Creates a directory and its parents below `root`, and opens it. Symbolic links resolve inside `root`.
pub(super) fn create_directories(root: &OwnedFd, path: &Path) -> Result<OwnedFd, Errno> {
    let mut prefix = PathBuf::new();
    let mut directory = open_in_root(root, &prefix)?;
    for component in path.components() {
        let Component::Normal(name) = component else { continue };
        unless_exists(rfs::mkdirat(&directory, name, Mode::from_raw_mode(0o755)))?;
        prefix.push(name);
        directory = open_in_root(root, &prefix)?;
    }
    Ok(directory)
}

fn unless_exists(created: Result<(), Errno>) -> Result<(), Errno> {
    if created == Err(Errno::EXIST) { Ok(()) } else { created }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, File};

    #[test]
    fn creates_directories_inside_the_root() {
        let rootfs = tempfile::tempdir().unwrap();
        fs::create_dir(rootfs.path().join("real")).unwrap();
        std::os::unix::fs::symlink("/real", rootfs.path().join("link")).unwrap();
        let root = OwnedFd::from(File::open(rootfs.path()).unwrap());
        create_directories(&root, Path::new("/link/a/b")).unwrap();
        assert!(rootfs.path().join("real/a/b").is_dir());
    }
}
