//! Control groups, as far as libcontainer does not see to them: the bounds of a whole task, out-of-memory kills,
//! killing and removing. Version 1, version 2 and both at once.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::CgroupError;
use rustix::process::{Pid, Signal};

mod limits;

pub use limits::{CPU_PERIOD_US, Limits};

const UNIFIED: &str = "/sys/fs/cgroup";

/// How this machine has its control groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Setup {
    /// One hierarchy per controller (the first 12 or so names of version 1), each with its mount point.
    V1(Vec<(String, PathBuf)>),
    /// One hierarchy for all.
    V2,
    /// None that we may write.
    Absent,
}

impl Setup {
    /// What is mounted here and ours to write.
    pub fn detect() -> Result<Self, CgroupError> {
        if crate::privileges::is_rootless() {
            return Ok(Self::Absent);
        }
        let mounts = fs::read_to_string("/proc/self/mounts").map_err(CgroupError::ReadMounts)?;
        Self::parse(&mounts).ok_or(CgroupError::NotMounted)
    }

    fn parse(mounts: &str) -> Option<Self> {
        let mut v1 = Vec::new();
        let mut v2 = false;
        for line in mounts.lines() {
            let fields: Vec<&str> = line.split(' ').collect();
            let [_, mount_point, kind, options, ..] = fields[..] else { continue };
            match kind {
                "cgroup2" if mount_point == UNIFIED => v2 = true,
                "cgroup" if mount_point.starts_with(UNIFIED) => {
                    // Among the options are the names of the controllers; others do no harm as names.
                    v1.extend(options.split(',').map(|name| (name.to_owned(), PathBuf::from(mount_point))));
                }
                _ => {}
            }
        }
        match (v2, v1.is_empty()) {
            (true, _) => Some(Self::V2),
            (false, false) => Some(Self::V1(v1)),
            (false, true) => None,
        }
    }

    /// The directory of a group for one controller.
    pub fn dir(&self, controller: &str, group: &str) -> Option<PathBuf> {
        let below = group.trim_start_matches('/');
        match self {
            Self::V1(mounts) => {
                mounts.iter().find(|(name, _)| name == controller).map(|(_, mount)| mount.join(below))
            }
            Self::V2 => Some(Path::new(UNIFIED).join(below)),
            Self::Absent => None,
        }
    }

    /// Whether a controller can be used here.
    pub fn has(&self, controller: &str) -> bool {
        self.has_below(Path::new("/"), controller)
    }

    fn has_below(&self, root: &Path, controller: &str) -> bool {
        match self {
            Self::V1(mounts) => mounts.iter().any(|(name, _)| name == controller),
            Self::V2 => {
                fs::read_to_string(root.join(UNIFIED.trim_start_matches('/')).join("cgroup.controllers"))
                    .is_ok_and(|names| names.split_whitespace().any(|name| name == controller))
            }
            Self::Absent => false,
        }
    }

    /// The directories of a group in every hierarchy.
    fn dirs(&self, group: &str) -> Vec<PathBuf> {
        let below = group.trim_start_matches('/');
        match self {
            Self::V1(mounts) => {
                let mut dirs: Vec<PathBuf> = mounts.iter().map(|(_, mount)| mount.join(below)).collect();
                dirs.sort();
                dirs.dedup();
                dirs
            }
            Self::V2 => vec![Path::new(UNIFIED).join(below)],
            Self::Absent => Vec::new(),
        }
    }
}

/// Moves this process into an existing group, in every hierarchy that has it.
pub fn join(setup: &Setup, group: &str) -> io::Result<()> {
    let dirs: Vec<PathBuf> = setup.dirs(group).into_iter().filter(|dir| dir.exists()).collect();
    if dirs.is_empty() && *setup != Setup::Absent {
        return Err(io::ErrorKind::NotFound.into());
    }
    dirs.iter().try_for_each(|dir| fs::write(dir.join("cgroup.procs"), "0"))
}

/// The control groups of a machine, for people who look for what is missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControlGroups {
    /// `version 1`, `version 2`, or `version 1 beside version 2` (hybrid).
    pub layout: &'static str,
    /// Controllers that bounds of containers need and that the machine lacks.
    pub missing: Vec<&'static str>,
}

impl ControlGroups {
    /// Those of the machine whose `/proc` and `/sys` are below `root`; `None` if it has none.
    #[must_use]
    pub fn of(root: &Path) -> Option<Self> {
        let mounts = fs::read_to_string(root.join("proc/self/mounts")).ok()?;
        let setup = Setup::parse(&mounts)?;
        let layout = match setup {
            Setup::V2 => "version 2",
            Setup::V1(_) if mounts.lines().any(|line| line.split(' ').nth(2) == Some("cgroup2")) => {
                "version 1 beside version 2"
            }
            Setup::V1(_) | Setup::Absent => "version 1",
        };
        let missing = ["cpu", "memory", "pids"].into_iter().filter(|name| !setup.has_below(root, name));
        Some(Self { layout, missing: missing.collect() })
    }
}

/// Makes the group of a task and sets its bounds.
///
/// # Errors
/// Of the kernel, naming the file.
pub fn limit_task(setup: &Setup, group: &str, limits: &Limits) -> Result<(), CgroupError> {
    if let Setup::V2 = setup {
        enable_controllers(group)?;
    }
    let v1 = matches!(setup, Setup::V1(_));
    let quota = if limits.cpu_quota_us > 0 { Some(limits.cpu_quota_us) } else { None };
    let mut files: Vec<(&str, &str, String)> = Vec::new();
    if v1 {
        files.push(("cpu", "cpu.shares", limits.cpu_shares.to_string()));
        files.extend(quota.map(|_| ("cpu", "cpu.cfs_period_us", CPU_PERIOD_US.to_string())));
        files.extend(quota.map(|quota| ("cpu", "cpu.cfs_quota_us", quota.to_string())));
    } else {
        files.push(("cpu", "cpu.weight", weight(limits.cpu_shares).to_string()));
        files.extend(quota.map(|quota| ("cpu", "cpu.max", format!("{quota} {CPU_PERIOD_US}"))));
    }
    if limits.memory_bytes > 0 {
        let file = if v1 { "memory.limit_in_bytes" } else { "memory.max" };
        files.push(("memory", file, limits.memory_bytes.to_string()));
    }
    if limits.pids > 0 {
        files.push(("pids", "pids.max", limits.pids.to_string()));
    }
    for (controller, file, value) in files {
        // Said once, by `probe`; a task without bounds is better than none.
        if !setup.has(controller) {
            continue;
        }
        let dir = setup.dir(controller, group).ok_or(CgroupError::MissingController(controller))?;
        fs::create_dir_all(&dir).map_err(|source| CgroupError::Create { path: dir.clone(), source })?;
        let path = dir.join(file);
        fs::write(&path, value).map_err(|source| CgroupError::Write { path, source })?;
    }
    Ok(())
}

/// Sets what a group weighs against its neighbours. Only a weight: what cannot be set is left as it is.
pub fn set_cpu_shares(setup: &Setup, group: &str, shares: u64) {
    let (file, value) = match setup {
        Setup::V1(_) => ("cpu.shares", shares),
        Setup::V2 => ("cpu.weight", weight(shares)),
        Setup::Absent => return,
    };
    if let Some(dir) = setup.dir("cpu", group) {
        let _ = fs::write(dir.join(file), value.to_string());
    }
}

/// Version 1's 2..=262144 as version 2's 1..=10000, as runtimes agree to convert it.
pub fn weight(shares: u64) -> u64 {
    1 + (shares.saturating_sub(2) * 9_999) / 262_142
}

/// In version 2, a controller works in a group only if every group above hands it down.
fn enable_controllers(group: &str) -> Result<(), CgroupError> {
    let mut dir = PathBuf::from(UNIFIED);
    for part in group.split('/').filter(|part| !part.is_empty()) {
        let (path, handed_down) = (dir.join("cgroup.subtree_control"), dir.join("cgroup.controllers"));
        // What is not there was said by `probe`: version 1 may have it, or the kernel was built without.
        let here = fs::read_to_string(handed_down).unwrap_or_default();
        let is_here = |name: &&str| here.split_whitespace().any(|other| other == *name);
        let wanted = ["cpu", "memory", "pids"].into_iter().filter(is_here).map(|name| format!("+{name}"));
        let wanted: Vec<String> = wanted.collect();
        if !wanted.is_empty() {
            fs::write(&path, wanted.join(" ")).map_err(|source| CgroupError::Write { path, source })?;
        }
        dir.push(part);
        fs::create_dir_all(&dir).map_err(|source| CgroupError::Create { path: dir.clone(), source })?;
    }
    Ok(())
}

/// How many processes of a group the kernel has killed for its memory.
pub fn oom_kills(setup: &Setup, group: &str) -> u64 {
    let file = if matches!(setup, Setup::V2) { "memory.events" } else { "memory.oom_control" };
    let text = setup.dir("memory", group).and_then(|dir| fs::read_to_string(dir.join(file)).ok());
    let count = |text: String| {
        let line = text.lines().find_map(|line| line.strip_prefix("oom_kill "))?;
        line.trim().parse().ok()
    };
    text.and_then(count).unwrap_or(0)
}

/// Whether swap is accounted here: only then may a bound on memory and swap together be set.
pub fn accounts_swap(setup: &Setup) -> bool {
    match setup {
        Setup::V1(_) => {
            setup.dir("memory", "/").is_some_and(|dir| dir.join("memory.memsw.limit_in_bytes").exists())
        }
        Setup::V2 => fs::read_to_string("/proc/swaps").is_ok_and(|swaps| swaps.lines().count() > 1),
        Setup::Absent => false,
    }
}

/// Kills every process in a group and below.
pub fn kill_all(setup: &Setup, group: &str) {
    for dir in setup.dirs(group) {
        kill_in(&dir);
    }
}

fn kill_in(dir: &Path) {
    for below in subdirectories(dir) {
        kill_in(&below);
    }
    let Ok(pids) = fs::read_to_string(dir.join("cgroup.procs")) else { return };
    for pid in pids.lines().filter_map(|line| line.trim().parse().ok()).filter_map(Pid::from_raw) {
        // It may have ended in between.
        let _ = rustix::process::kill_process(pid, Signal::KILL);
    }
}

/// Removes a group and those below. A process that has just been killed stays in its group for a moment.
pub fn remove(setup: &Setup, group: &str) {
    for dir in setup.dirs(group) {
        for attempt in 0..50 {
            match remove_in(&dir) {
                Err(err) if err.raw_os_error() == Some(rustix::io::Errno::BUSY.raw_os_error()) => {
                    std::thread::sleep(Duration::from_millis(attempt.min(20)));
                }
                _ => break,
            }
        }
    }
}

fn remove_in(dir: &Path) -> io::Result<()> {
    for below in subdirectories(dir) {
        remove_in(&below)?;
    }
    match fs::remove_dir(dir) {
        Err(err) if err.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

fn subdirectories(dir: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(dir) else { return Vec::new() };
    entries.filter_map(Result::ok).map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ends_of_both_scales_meet() {
        assert_eq!([2, 1024, 262_144].map(weight), [1, 39, 10_000]);
    }

    #[test]
    fn every_way_of_mounting_is_known() {
        let hybrid = "tmpfs /sys/fs/cgroup tmpfs rw 0 0\n\
            cgroup /sys/fs/cgroup/cpu,cpuacct cgroup rw,relatime,cpu,cpuacct 0 0\n\
            cgroup /sys/fs/cgroup/memory cgroup rw,memory 0 0\n\
            cgroup2 /sys/fs/cgroup/unified cgroup2 rw 0 0\n";
        let setup = Setup::parse(hybrid).unwrap();
        assert_eq!(setup.dir("cpuacct", "/a/b").unwrap(), Path::new("/sys/fs/cgroup/cpu,cpuacct/a/b"));
        assert_eq!(setup.dir("memory", "/a").unwrap(), Path::new("/sys/fs/cgroup/memory/a"));
        assert_eq!(setup.dir("pids", "/a"), None);
        let unified = Setup::parse("cgroup2 /sys/fs/cgroup cgroup2 rw 0 0\n").unwrap();
        assert_eq!(unified.dir("memory", "/a").unwrap(), Path::new("/sys/fs/cgroup/a"));
        assert_eq!(Setup::parse("proc /proc proc rw 0 0\n"), None);
    }
}
