//! Finds and ends tasks whose directory is gone.
//!
//! Shims and containers outlive the deletion of the agent's data directory. Without their records they cannot
//! be adopted, but each shim names its task directory, or the directory of all tasks, on its command line.
//! That path distinguishes the tasks of this runtime from those of other agents.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::{Duration, Instant};

use barque_host::cgroup::{self, CgroupLayout};
use barque_runtime::is_plain_name;

use super::layout::TaskDir;
use super::process::{self, ProcessIdentity};
use super::shim::{TASK_DIR, ZYGOTE};

/// How long killed processes may take to release their ports.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the IDs of tasks that are still running although their directory under the runtime's `root` is
/// gone.
#[must_use]
pub fn orphaned_tasks(root: &Path) -> Vec<String> {
    find(root).into_keys().collect()
}

/// Kills the orphaned tasks of `root` and removes their cgroups. Blocks until they have exited.
pub(super) fn remove(root: &Path, cgroups: &CgroupLayout, cgroup_parent: &str) {
    for (task, shims) in find(root) {
        tracing::warn!(
            task,
            root = %root.display(),
            "killing the containers of a task whose directory was deleted; deregister its old instance if that is still listed"
        );
        let processes = with_descendants(shims);
        processes.iter().for_each(ProcessIdentity::kill);
        let group = format!("{}/{task}", cgroup_parent.trim_end_matches('/'));
        cgroup::kill_all(cgroups, &group);
        let deadline = Instant::now() + EXIT_TIMEOUT;
        while processes.iter().any(ProcessIdentity::is_alive) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(5));
        }
        cgroup::remove(cgroups, &group);
    }
}

/// Returns the PIDs of the shims of `root` and their forked helpers, whether or not they are orphaned.
pub(super) fn shims(root: &Path) -> impl Iterator<Item = u32> {
    let tasks = root.join("tasks");
    let pids = process::all().map(|stat| stat.pid.cast_unsigned());
    pids.filter(move |pid| task_of(*pid, &tasks).is_some() && is_own(*pid))
}

/// Returns whether a process has this user and PID namespace. Any process can imitate a shim's command line.
fn is_own(pid: u32) -> bool {
    let pid_namespace = |process: &str| fs::read_link(format!("/proc/{process}/ns/pid")).ok();
    let user = process::open(pid).and_then(|process| process.status().ok()).map(|status| status.ruid);

    user == Some(rustix::process::getuid().as_raw())
        && pid_namespace(&pid.to_string()) == pid_namespace("self")
}

/// Returns the orphaned tasks, each with the PIDs of its shim and the shim's forked helpers.
fn find(root: &Path) -> BTreeMap<String, BTreeSet<u32>> {
    let tasks = root.join("tasks");
    let mut found: BTreeMap<_, BTreeSet<u32>> = BTreeMap::new();
    for pid in process::all().map(|stat| stat.pid.cast_unsigned()) {
        if let Some(task) = task_of(pid, &tasks).filter(|task| is_orphan(pid, &TaskDir(tasks.join(task)))) {
            found.entry(task).or_default().insert(pid);
        }
    }
    found
}

/// The task below `tasks` whose shim a process is.
fn task_of(pid: u32, tasks: &Path) -> Option<String> {
    let line = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let argument = |flag: &str| {
        let argument =
            line.split(|byte| *byte == 0).skip_while(|argument| *argument != flag.as_bytes()).nth(1)?;
        Some(Path::new(OsStr::from_bytes(argument)))
    };
    let dir = match argument(TASK_DIR) {
        Some(dir) => dir.to_owned(),
        None => argument(ZYGOTE)?.join(task_of_log(pid)?),
    };
    let task = dir.file_name()?.to_str().filter(|name| is_plain_name(name))?;
    (dir.parent() == Some(tasks)).then(|| task.to_owned())
}

/// A forked shim has the command line of its zygote, but its standard error is the log in its task directory.
/// The kernel still reports that path after the file is deleted, with the suffix ` (deleted)`.
fn task_of_log(pid: u32) -> Option<OsString> {
    let log = fs::read_link(format!("/proc/{pid}/fd/2")).ok()?;
    let task = TaskDir(log.parent()?.to_owned());
    let is_shim_log = log.as_os_str().as_bytes().starts_with(task.shim_log().as_os_str().as_bytes());
    task.0.file_name().filter(|_| is_shim_log).map(OsStr::to_owned)
}

fn is_orphan(pid: u32, task: &TaskDir) -> bool {
    let is_gone =
        |path: &Path| fs::metadata(path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
    // An agent in a container may use the same path for another directory.
    let record = task.record();
    let as_seen_by_shim =
        Path::new(&format!("/proc/{pid}/root")).join(record.strip_prefix("/").unwrap_or(&record));
    is_gone(&record) && is_own(pid) && is_gone(&as_seen_by_shim)
}

/// Adds all descendants of the given processes. Rootless mode has no cgroups, so containers are found through
/// their parents.
fn with_descendants(mut tree: BTreeSet<u32>) -> Vec<ProcessIdentity> {
    let parents: Vec<(u32, u32)> =
        process::all().map(|stat| (stat.pid.cast_unsigned(), stat.ppid.cast_unsigned())).collect();
    loop {
        let count = tree.len();
        for (pid, parent) in &parents {
            if tree.contains(parent) {
                tree.insert(*pid);
            }
        }
        if tree.len() == count {
            return tree.into_iter().filter_map(ProcessIdentity::from_pid).collect();
        }
    }
}
