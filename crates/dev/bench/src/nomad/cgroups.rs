//! Removes the cgroups that Nomad leaves behind.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const ROOT: &str = "/sys/fs/cgroup";

/// On drop, removes the empty Nomad cgroups that were created during its lifetime.
pub(super) struct CgroupGuard {
    existing: BTreeSet<PathBuf>,
}

impl CgroupGuard {
    pub(super) fn new() -> Self {
        Self { existing: nomad_cgroups() }
    }
}

impl Drop for CgroupGuard {
    fn drop(&mut self) {
        // In reverse order, children precede their parents.
        for cgroup in nomad_cgroups().iter().rev().filter(|cgroup| !self.existing.contains(*cgroup)) {
            if let Err(error) = fs::remove_dir(cgroup) {
                eprintln!("failed to remove {}: {error}", cgroup.display());
            }
        }
    }
}

/// Lists the trees at `nomad.slice` (cgroup v2) and at `nomad` in each hierarchy (cgroup v1).
fn nomad_cgroups() -> BTreeSet<PathBuf> {
    let root = Path::new(ROOT);
    let roots =
        subdirectories(root).map(|hierarchy| hierarchy.join("nomad")).chain([root.join("nomad.slice")]);
    let mut pending: Vec<PathBuf> = roots.filter(|path| path.is_dir()).collect();
    let mut cgroups = BTreeSet::new();
    while let Some(cgroup) = pending.pop() {
        pending.extend(subdirectories(&cgroup));
        cgroups.insert(cgroup);
    }
    cgroups
}

fn subdirectories(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path())
}
