//! cgroup operations that libcontainer does not provide: task-level limits, OOM kill counts, killing and
//! removal. Supports cgroup v1, v2 and hybrid hosts.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::CgroupError;
use rustix::process::{Pid, Signal};

mod freezer;
mod limits;

pub use freezer::Frozen;
pub use limits::{CPU_PERIOD_US, Limits};

const UNIFIED: &str = "/sys/fs/cgroup";

/// The cgroup layout of this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CgroupLayout {
    /// cgroup v1: one hierarchy per controller, as (controller, mount point) pairs.
    V1(Vec<(String, PathBuf)>),
    /// cgroup v2: a single unified hierarchy.
    V2,
    /// No cgroups are writable by this process.
    Unavailable,
}

impl CgroupLayout {
    /// Detects the cgroup hierarchies that this process can write to.
    pub fn detect() -> Result<Self, CgroupError> {
        if crate::privileges::is_rootless() {
            return Ok(Self::Unavailable);
        }
        Self::mounted()
    }

    /// Detects the host's cgroup hierarchies, which this process may only be able to read.
    pub(crate) fn mounted() -> Result<Self, CgroupError> {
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
                    // The mount options include the controller names. Other options are harmless extra
                    // entries.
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

    /// Returns the directory of a cgroup for one controller.
    pub fn dir(&self, controller: &str, group: &str) -> Option<PathBuf> {
        let relative = group.trim_start_matches('/');
        match self {
            Self::V1(mounts) => {
                mounts.iter().find(|(name, _)| name == controller).map(|(_, mount)| mount.join(relative))
            }
            Self::V2 => Some(Path::new(UNIFIED).join(relative)),
            Self::Unavailable => None,
        }
    }

    /// Returns whether a controller is available.
    pub fn has_controller(&self, controller: &str) -> bool {
        self.has_controller_under(Path::new("/"), controller)
    }

    fn has_controller_under(&self, root: &Path, controller: &str) -> bool {
        match self {
            Self::V1(mounts) => mounts.iter().any(|(name, _)| name == controller),
            Self::V2 => {
                fs::read_to_string(root.join(UNIFIED.trim_start_matches('/')).join("cgroup.controllers"))
                    .is_ok_and(|names| names.split_whitespace().any(|name| name == controller))
            }
            Self::Unavailable => false,
        }
    }

    /// Returns the directories of a cgroup in every hierarchy.
    fn dirs(&self, group: &str) -> Vec<PathBuf> {
        let relative = group.trim_start_matches('/');
        match self {
            Self::V1(mounts) => {
                let mut dirs: Vec<PathBuf> = mounts.iter().map(|(_, mount)| mount.join(relative)).collect();
                dirs.sort();
                dirs.dedup();
                dirs
            }
            Self::V2 => vec![Path::new(UNIFIED).join(relative)],
            Self::Unavailable => Vec::new(),
        }
    }
}

/// Moves this process into an existing cgroup, in every hierarchy where it exists. On cgroup v2, a cgroup that
/// delegates controllers to its children cannot contain processes, so this process then joins the child that
/// contains the process `member`.
pub fn join(cgroups: &CgroupLayout, group: &str, member: Pid) -> io::Result<()> {
    match join_exactly(cgroups, group) {
        Err(err) if *cgroups == CgroupLayout::V2 && err.kind() == io::ErrorKind::ResourceBusy => {
            let groups = fs::read_to_string(format!("/proc/{member}/cgroup"))?;
            let child = groups.lines().find_map(|line| line.strip_prefix("0::"));
            let parent = Path::new("/").join(group);
            join_exactly(cgroups, child.filter(|child| Path::new(child).starts_with(parent)).ok_or(err)?)
        }
        joined => joined,
    }
}

fn join_exactly(cgroups: &CgroupLayout, group: &str) -> io::Result<()> {
    let dirs: Vec<PathBuf> = cgroups.dirs(group).into_iter().filter(|dir| dir.exists()).collect();
    if dirs.is_empty() && *cgroups != CgroupLayout::Unavailable {
        return Err(io::ErrorKind::NotFound.into());
    }
    dirs.iter().try_for_each(|dir| fs::write(dir.join("cgroup.procs"), "0"))
}

/// A summary of a host's cgroup support, for diagnostics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CgroupSupport {
    /// `version 1`, `version 2`, or `version 1 beside version 2` (hybrid).
    pub layout: &'static str,
    /// Controllers that container limits need but the host lacks.
    pub missing: Vec<&'static str>,
}

impl CgroupSupport {
    /// Inspects the host whose `/proc` and `/sys` are under `root`. Returns `None` if it has no cgroups.
    #[must_use]
    pub fn inspect(root: &Path) -> Option<Self> {
        let mounts = fs::read_to_string(root.join("proc/self/mounts")).ok()?;
        let cgroups = CgroupLayout::parse(&mounts)?;
        let layout = match cgroups {
            CgroupLayout::V2 => "version 2",
            CgroupLayout::V1(_) if mounts.lines().any(|line| line.split(' ').nth(2) == Some("cgroup2")) => {
                "version 1 beside version 2"
            }
            CgroupLayout::V1(_) | CgroupLayout::Unavailable => "version 1",
        };
        let missing =
            ["cpu", "memory", "pids"].into_iter().filter(|name| !cgroups.has_controller_under(root, name));
        Some(Self { layout, missing: missing.collect() })
    }
}

/// Creates the cgroup of a task and sets its limits.
///
/// # Errors
///
/// Returns an error that names the cgroup file or directory that could not be written.
pub fn limit_task(cgroups: &CgroupLayout, group: &str, limits: &Limits) -> Result<(), CgroupError> {
    if let CgroupLayout::V2 = cgroups {
        enable_controllers(group)?;
    }
    let v1 = matches!(cgroups, CgroupLayout::V1(_));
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
        // `probe` reports missing controllers once. Running a task without limits is better than not running
        // it.
        if !cgroups.has_controller(controller) {
            continue;
        }
        let dir = cgroups.dir(controller, group).ok_or(CgroupError::MissingController(controller))?;
        fs::create_dir_all(&dir).map_err(|source| CgroupError::Create { path: dir.clone(), source })?;
        let path = dir.join(file);
        fs::write(&path, value).map_err(|source| CgroupError::Write { path, source })?;
    }
    Ok(())
}

/// Returns the cgroup v2 files of a container whose values libcontainer would get wrong: it treats a swap
/// limit of 0 as unlimited, and its weights are not proportional to CPU units. `task_group` must exist.
#[must_use]
pub fn unified_files(limits: &Limits, task_group: &str, task: &Limits) -> BTreeMap<&'static str, String> {
    let mut files = BTreeMap::from([("cpu.weight", weight(limits.cpu_shares).to_string())]);
    if limits.memory_bytes > 0 || task.memory_bytes > 0 {
        // This also applies to swap that the host enables later.
        files.insert("memory.swap.max", limits.swap_bytes.unwrap_or_default().to_string());
    }
    // The kernel omits the files of a missing controller, and the swap limit if swap accounting is off.
    let dir = Path::new(UNIFIED).join(task_group.trim_start_matches('/'));
    files.retain(|file, _| dir.join(file).exists());
    files
}

/// Sets the CPU weight of a cgroup relative to its siblings. Failures are ignored, because a weight is not a
/// limit.
pub fn set_cpu_shares(cgroups: &CgroupLayout, group: &str, shares: u64) {
    let (file, value) = match cgroups {
        CgroupLayout::V1(_) => ("cpu.shares", shares),
        CgroupLayout::V2 => ("cpu.weight", weight(shares)),
        CgroupLayout::Unavailable => return,
    };
    if let Some(dir) = cgroups.dir("cpu", group) {
        let _ = fs::write(dir.join(file), value.to_string());
    }
}

/// Converts cgroup v1 shares (2..=262144) to a cgroup v2 weight (1..=10000), using the formula common to
/// container runtimes.
pub fn weight(shares: u64) -> u64 {
    1 + (shares.saturating_sub(2) * 9_999) / 262_142
}

/// Enables the controllers in every ancestor of `group`, as cgroup v2 requires.
fn enable_controllers(group: &str) -> Result<(), CgroupError> {
    let mut dir = PathBuf::from(UNIFIED);
    for part in group.split('/').filter(|part| !part.is_empty()) {
        let path = dir.join("cgroup.subtree_control");
        let controllers_path = dir.join("cgroup.controllers");
        // `probe` reports missing controllers, which may be bound to cgroup v1 or not built into the kernel.
        let available = fs::read_to_string(controllers_path).unwrap_or_default();
        let is_available = |name: &&str| available.split_whitespace().any(|other| other == *name);
        let to_enable =
            ["cpu", "memory", "pids"].into_iter().filter(is_available).map(|name| format!("+{name}"));
        let to_enable: Vec<String> = to_enable.collect();
        if !to_enable.is_empty() {
            fs::write(&path, to_enable.join(" ")).map_err(|source| CgroupError::Write { path, source })?;
        }
        dir.push(part);
        fs::create_dir_all(&dir).map_err(|source| CgroupError::Create { path: dir.clone(), source })?;
    }
    Ok(())
}

/// Returns the number of processes in a cgroup that were OOM-killed.
pub fn oom_kills(cgroups: &CgroupLayout, group: &str) -> u64 {
    let file = if matches!(cgroups, CgroupLayout::V2) { "memory.events" } else { "memory.oom_control" };
    let text = cgroups.dir("memory", group).and_then(|dir| fs::read_to_string(dir.join(file)).ok());
    let count = |text: String| {
        let line = text.lines().find_map(|line| line.strip_prefix("oom_kill "))?;
        line.trim().parse().ok()
    };
    text.and_then(count).unwrap_or(0)
}

/// Returns whether swap accounting is enabled, which a combined memory and swap limit requires.
pub fn accounts_swap(cgroups: &CgroupLayout) -> bool {
    match cgroups {
        CgroupLayout::V1(_) => {
            cgroups.dir("memory", "/").is_some_and(|dir| dir.join("memory.memsw.limit_in_bytes").exists())
        }
        CgroupLayout::V2 => fs::read_to_string("/proc/swaps").is_ok_and(|swaps| swaps.lines().count() > 1),
        CgroupLayout::Unavailable => false,
    }
}

/// Kills every process in a cgroup and its descendants.
pub fn kill_all(cgroups: &CgroupLayout, group: &str) {
    for dir in cgroups.dirs(group) {
        kill_in(&dir);
    }
}

fn kill_in(dir: &Path) {
    for child in subdirectories(dir) {
        kill_in(&child);
    }
    let Ok(pids) = fs::read_to_string(dir.join("cgroup.procs")) else { return };
    for pid in pids.lines().filter_map(|line| line.trim().parse().ok()).filter_map(Pid::from_raw) {
        // The process may have exited in the meantime.
        let _ = rustix::process::kill_process(pid, Signal::KILL);
    }
    // On cgroup v1, a frozen process does not exit until it is thawed.
    freezer::thaw(dir);
}

/// Removes a cgroup and its descendants. Retries briefly, because killed processes take a moment to leave the
/// cgroup.
pub fn remove(cgroups: &CgroupLayout, group: &str) {
    for dir in cgroups.dirs(group) {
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
    for child in subdirectories(dir) {
        remove_in(&child)?;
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
    fn converts_shares_to_weight() {
        assert_eq!([2, 1024, 262_144].map(weight), [1, 39, 10_000]);
    }

    #[test]
    fn parses_hybrid_and_unified_mounts() {
        let hybrid = "tmpfs /sys/fs/cgroup tmpfs rw 0 0\n\
            cgroup /sys/fs/cgroup/cpu,cpuacct cgroup rw,relatime,cpu,cpuacct 0 0\n\
            cgroup /sys/fs/cgroup/memory cgroup rw,memory 0 0\n\
            cgroup2 /sys/fs/cgroup/unified cgroup2 rw 0 0\n";
        let cgroups = CgroupLayout::parse(hybrid).unwrap();
        assert_eq!(cgroups.dir("cpuacct", "/a/b").unwrap(), Path::new("/sys/fs/cgroup/cpu,cpuacct/a/b"));
        assert_eq!(cgroups.dir("memory", "/a").unwrap(), Path::new("/sys/fs/cgroup/memory/a"));
        assert_eq!(cgroups.dir("pids", "/a"), None);
        let unified = CgroupLayout::parse("cgroup2 /sys/fs/cgroup cgroup2 rw 0 0\n").unwrap();
        assert_eq!(unified.dir("memory", "/a").unwrap(), Path::new("/sys/fs/cgroup/a"));
        assert_eq!(CgroupLayout::parse("proc /proc proc rw 0 0\n"), None);
    }
}
