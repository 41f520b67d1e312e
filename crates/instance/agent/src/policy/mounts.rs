//! The host's mount table. A bind mount gives a protected directory a second path that no symbolic link
//! reveals.

use std::path::{Path, PathBuf};

/// A line of `/proc/self/mountinfo`.
struct Mount {
    /// Identifies the file system, as `major:minor`.
    device: String,
    /// The directory of the file system that is mounted.
    root: PathBuf,
    point: PathBuf,
    is_writable: bool,
}

/// All mounts, in order; later mounts shadow earlier ones.
pub(super) struct MountTable(Vec<Mount>);

impl MountTable {
    /// Reads the mounts visible to this process.
    pub(super) fn read() -> Self {
        Self::parse(&String::from_utf8_lossy(&std::fs::read("/proc/self/mountinfo").unwrap_or_default()))
    }

    /// Parses the format of `proc_pid_mountinfo(5)`.
    pub(super) fn parse(mountinfo: &str) -> Self {
        let mount = |line: &str| {
            let [_, _, device, root, point, options, ..] = line.split(' ').collect::<Vec<_>>()[..] else {
                return None;
            };
            let is_writable = options.starts_with("rw");
            Some(Mount {
                device: device.to_owned(),
                root: unescape(root),
                point: unescape(point),
                is_writable,
            })
        };
        Self(mountinfo.lines().filter_map(mount).collect())
    }

    /// Returns the paths at which the canonical `path`, or a part of it, is visible.
    pub(super) fn aliases(&self, path: &Path) -> Vec<PathBuf> {
        let containing =
            self.0.iter().filter_map(|mount| Some((mount, path.strip_prefix(&mount.point).ok()?)));
        let Some((own, rest)) = containing.max_by_key(|(mount, _)| mount.point.as_os_str().len()) else {
            return Vec::new();
        };
        let location = join(&own.root, rest);
        let alias = |mount: &Mount| match location.strip_prefix(&mount.root) {
            Ok(rest) => Some(join(&mount.point, rest)),
            Err(_) => mount.root.starts_with(&location).then(|| mount.point.clone()),
        };
        self.0.iter().filter(|mount| mount.device == own.device).filter_map(alias).collect()
    }

    /// Whether a writable file system is mounted somewhere below `path`.
    pub(super) fn has_writable_submount(&self, path: &Path) -> bool {
        self.0.iter().any(|mount| mount.is_writable && mount.point.starts_with(path) && mount.point != path)
    }
}

/// Like [`Path::join`], without a trailing slash if `rest` is empty.
fn join(base: &Path, rest: &Path) -> PathBuf {
    base.components().chain(rest.components()).collect()
}

fn unescape(field: &str) -> PathBuf {
    field.replace("\\040", " ").replace("\\011", "\t").replace("\\012", "\n").replace("\\134", "\\").into()
}
