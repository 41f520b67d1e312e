//! Resolves and validates mount destinations.
//!
//! Images and volumes control the symbolic links on the path to a mount point. libcontainer keeps each mount
//! inside the root file system, but afterwards resolves paths such as `ROOTFS/dev/ptmx` against the host's
//! root directory. A link at `/dev`, or a volume that resolves to `/` or `/dev`, would make it delete and
//! create files on the host. A volume in `/proc` would defeat the masked paths. libcontainer therefore
//! receives only destinations without links. It cannot follow a link that another container adds to a volume
//! later, because volumes are `nosymfollow` until all mounts are in place.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use barque_host::staging;

use super::error::{ShimError, failed};

/// The kernel's limit on symbolic links in one path.
const LINKS_MAX: usize = 40;

/// Directories on which the runtime mounts kernel file systems.
const KERNEL_DIRECTORIES: [&str; 3] = ["dev", "proc", "sys"];

/// Files in `/proc` that a mount may replace. LXCFS uses them to show a container its own limits.
const REPLACEABLE_IN_PROC: [&str; 8] =
    ["cpuinfo", "diskstats", "loadavg", "meminfo", "slabinfo", "stat", "swaps", "uptime"];

/// The directory tree that a container will have.
pub(super) struct Tree {
    /// Mount points in the container, each with the host path of its contents unless it is a new file system.
    mounts: Vec<(PathBuf, Option<PathBuf>)>,
}

impl Tree {
    /// Creates the tree of a mounted image. Fails if `/dev`, `/proc` or `/sys` exists in the image but is not
    /// a directory.
    pub(super) fn new(rootfs: &Path) -> Result<Self, ShimError> {
        let rootfs = rootfs.canonicalize().map_err(failed("find the root file system"))?;
        let mut mounts = Vec::new();
        for name in KERNEL_DIRECTORIES {
            if fs::symlink_metadata(rootfs.join(name)).is_ok_and(|metadata| !metadata.is_dir()) {
                return Err(ShimError::NotADirectory(name));
            }
            mounts.push((Path::new("/").join(name), None));
        }
        mounts.push((PathBuf::from("/"), Some(rootfs)));
        Ok(Self { mounts })
    }

    /// Adds a mount and returns its destination without symbolic links. Parents must be added before their
    /// children.
    pub(super) fn mount(&mut self, destination: &str, contents: Option<&Path>) -> Result<String, ShimError> {
        let resolved =
            self.resolve(destination).ok_or_else(|| ShimError::MountPointLoop(destination.to_owned()))?;
        let text =
            resolved.to_str().ok_or_else(|| ShimError::MountPointNotUtf8(destination.to_owned()))?.to_owned();
        let is_in_proc = text.strip_prefix("/proc/").is_some_and(|file| !REPLACEABLE_IN_PROC.contains(&file));
        if is_in_proc || matches!(text.as_str(), "/" | "/dev" | "/proc") {
            return Err(ShimError::MountPointReserved {
                destination: destination.to_owned(),
                resolved: text,
            });
        }
        self.mounts.push((resolved, contents.map(Path::to_owned)));
        Ok(text)
    }

    fn resolve(&self, path: &str) -> Option<PathBuf> {
        let reversed = |path: &Path| path.iter().rev().map(OsStr::to_owned).collect::<Vec<OsString>>();
        let mut resolved = PathBuf::from("/");
        let mut pending = reversed(Path::new(path));
        let mut links = 0;
        while let Some(name) = pending.pop() {
            if name == ".." {
                resolved.pop();
            } else if name != "." {
                // Pushing the component `/` starts again at the root.
                resolved.push(name);
                if let Some(target) = self.read_link(&resolved) {
                    links += 1;
                    if links > LINKS_MAX {
                        return None;
                    }
                    resolved.pop();
                    pending.extend(reversed(&target));
                }
            }
        }
        Some(resolved)
    }

    /// Returns the target of a link whose parent directories are not links.
    fn read_link(&self, path: &Path) -> Option<PathBuf> {
        let covering = self.mounts.iter().filter(|(point, _)| path.starts_with(point));
        let (point, contents) = covering.max_by_key(|(point, _)| point.iter().count())?;
        let relative = path.strip_prefix(point).ok()?;
        let directory = staging::open(&contents.as_ref()?.join(relative.parent()?), false).ok()?;
        let target = rustix::fs::readlinkat(directory, relative.file_name()?, Vec::new()).ok()?;
        Some(OsStr::from_bytes(target.as_bytes()).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn destinations_resolve_through_the_image_and_earlier_volumes() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().canonicalize().unwrap();
        let image = dir.join("image");
        let volume = dir.join("volume");
        fs::create_dir_all(image.join("var")).unwrap();
        fs::create_dir(&volume).unwrap();
        symlink("../run", image.join("var/run")).unwrap();
        symlink("loop", image.join("loop")).unwrap();
        symlink("releases/7", volume.join("current")).unwrap();
        symlink("../../../..", volume.join("up")).unwrap();
        let mut tree = Tree::new(&image).unwrap();
        assert_eq!(tree.mount("/var/run/app", Some(&volume)).unwrap(), "/run/app");
        assert_eq!(tree.mount("/run/app/current/log", None).unwrap(), "/run/app/releases/7/log");
        assert_eq!(tree.mount("/proc/meminfo", None).unwrap(), "/proc/meminfo");
        for rejected in ["/loop", "/run/app/up", "/run/app/up/dev", "//proc/./sys", "/var/../proc"] {
            tree.mount(rejected, None).unwrap_err();
        }
    }
}
