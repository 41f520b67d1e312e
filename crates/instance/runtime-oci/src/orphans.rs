//! Finds and ends tasks whose directory is gone.
//!
//! Shims and containers outlive the deletion of the agent's data directory. Without their records they cannot be adopted, but each
//! shim still names its task directory on its command line. That path tells the tasks of this runtime from those of other agents.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::{Duration, Instant};

use barque_host::cgroup::{self, Setup};
use barque_runtime::is_plain_name;

use super::layout::TaskDir;
use super::process::ProcessIdentity;
use super::shim::TASK_DIR;

/// How long killed processes may take to release their ports.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Ids of the tasks that still run although their directory below the runtime's `root` is gone.
#[must_use]
pub fn orphaned_tasks(root: &Path) -> Vec<String> {
    find(root).into_keys().collect()
}

/// Kills the orphaned tasks of `root` and removes their control groups. Blocks until they have exited.
pub(super) fn remove(root: &Path, setup: &Setup, cgroup_parent: &str) {
    for (task, shims) in find(root) {
        tracing::warn!(
            task,
            root = %root.display(),
            "killing the containers of a task whose directory was deleted; deregister its old instance if that is still listed"
        );
        let processes = with_descendants(shims);
        processes.iter().for_each(ProcessIdentity::kill);
        let group = format!("{}/{task}", cgroup_parent.trim_end_matches('/'));
        cgroup::kill_all(setup, &group);
        let deadline = Instant::now() + EXIT_TIMEOUT;
        while processes.iter().any(ProcessIdentity::is_alive) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(5));
        }
        cgroup::remove(setup, &group);
    }
}

/// Orphaned tasks, each with its shim and the helpers that the shim has forked.
fn find(root: &Path) -> BTreeMap<String, BTreeSet<u32>> {
    let tasks = root.join("tasks");
    let mut found: BTreeMap<_, BTreeSet<u32>> = BTreeMap::new();
    for pid in pids() {
        if let Some(task) = task_of(pid, &tasks).filter(|task| is_orphan(pid, &TaskDir(tasks.join(task)))) {
            found.entry(task).or_default().insert(pid);
        }
    }
    found
}

/// The task below `tasks` that a process names on its command line.
fn task_of(pid: u32, tasks: &Path) -> Option<String> {
    let line = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let mut words = line.split(|byte| *byte == 0).skip_while(|word| *word != TASK_DIR.as_bytes());
    let dir = Path::new(OsStr::from_bytes(words.nth(1)?));
    let task = dir.file_name()?.to_str().filter(|name| is_plain_name(name))?;
    (dir.parent() == Some(tasks)).then(|| task.to_owned())
}

fn is_orphan(pid: u32, task: &TaskDir) -> bool {
    let is_gone =
        |path: &Path| fs::metadata(path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
    // Any process can imitate a shim's command line, and an agent in a container may use the same path for another directory.
    let pid_namespace = |process: &str| fs::read_link(format!("/proc/{process}/ns/pid")).ok();
    let record = task.record();
    let as_seen_by_shim =
        Path::new(&format!("/proc/{pid}/root")).join(record.strip_prefix("/").unwrap_or(&record));
    is_gone(&record)
        && status_field(pid, "Uid:") == Some(rustix::process::getuid().as_raw())
        && pid_namespace(&pid.to_string()) == pid_namespace("self")
        && is_gone(&as_seen_by_shim)
}

/// Without root there are no control groups, so containers are found through their parents.
fn with_descendants(mut family: BTreeSet<u32>) -> Vec<ProcessIdentity> {
    let parents: Vec<(u32, u32)> =
        pids().filter_map(|pid| Some((pid, status_field(pid, "PPid:")?))).collect();
    loop {
        let count = family.len();
        for (pid, parent) in &parents {
            if family.contains(parent) {
                family.insert(*pid);
            }
        }
        if family.len() == count {
            return family.into_iter().filter_map(ProcessIdentity::of).collect();
        }
    }
}

fn pids() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// The first number of a line of `/proc/<pid>/status`.
fn status_field(pid: u32, name: &str) -> Option<u32> {
    let status = fs::read(format!("/proc/{pid}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    status.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}
