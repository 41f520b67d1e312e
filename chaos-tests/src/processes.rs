//! Inspects the host's process table and sends signals.

use crate::command_timeout::CommandTimeout;
use crate::wait::TIMEOUT;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use procfs::net::TcpState;
use procfs::process::{FDTarget, Status};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// A process, identified by PID and start time to guard against PID reuse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Process {
    /// Process ID.
    pub pid: i32,
    /// Start time in clock ticks since boot.
    pub start_ticks: u64,
}

impl Process {
    /// Returns the live process with this PID, if any.
    #[must_use]
    pub fn find(pid: i32) -> Option<Self> {
        let (state, _, start_ticks) = stat(pid)?;
        (state != 'Z').then_some(Self { pid, start_ticks })
    }

    /// Returns whether the process is still running.
    #[must_use]
    pub fn is_running(self) -> bool {
        Self::find(self.pid) == Some(self)
    }

    /// Sends a signal if the process is still running.
    pub fn signal(self, signal: Signal) {
        if self.is_running() {
            let _ = kill(Pid::from_raw(self.pid), signal);
        }
    }
}

/// Sends `SIGKILL`.
///
/// # Panics
///
/// Panics if there is no such process, because the test would inject no fault.
pub fn kill_now(pid: u32) {
    let pid = i32::try_from(pid).expect("a PID should fit in i32");
    assert!(pid > 1, "refusing to kill PID {pid}");
    kill(Pid::from_raw(pid), Signal::SIGKILL).expect("the process should exist");
}

/// Returns the processes whose command line contains `dir`, as those of masters, agents and shims do.
#[must_use]
pub fn mentioning(dir: &Path) -> BTreeSet<Process> {
    let dir = dir.display().to_string();
    let found = pids().filter(|pid| command_line(*pid).iter().any(|arg| arg.contains(&dir)));
    found.filter(|pid| *pid != std::process::id().cast_signed()).filter_map(Process::find).collect()
}

/// Returns the init process of each `oci` container of the agents in `dir`, by task. Assumes one container
/// per task.
#[must_use]
pub fn oci_containers(dir: &Path) -> BTreeMap<String, Process> {
    all_oci_containers(dir).into_iter().collect()
}

/// Returns the task and the init process of each `oci` container of the agents in `dir`.
fn all_oci_containers(dir: &Path) -> Vec<(String, Process)> {
    let parents = parents();
    let mut found = Vec::new();
    for shim in mentioning(dir) {
        let Some(task) = shim_task(shim.pid) else { continue };
        let children = parents.iter().filter(|(_, parent)| **parent == shim.pid);
        for (pid, _) in children.filter(|(pid, _)| is_container_init(**pid)) {
            found.extend(Process::find(*pid).map(|process| (task.clone(), process)));
        }
    }
    found
}

/// Returns the init process of each Docker container of the agents in `dir`, by task.
#[must_use]
pub fn docker_containers(dir: &Path, host: Option<&str>) -> BTreeMap<String, Process> {
    let format = r#"{{.State.Pid}} {{index .Config.Labels "com.amazonaws.ecs.task-arn"}}"#;
    let mut found = BTreeMap::new();
    for id in docker_ids(dir, host, false) {
        let inspected = docker(host, &["inspect", "--format", format, &id]);
        let Some((pid, arn)) = inspected.trim().split_once(' ') else { continue };
        let task = arn.rsplit('/').next().unwrap_or_default().to_owned();
        found.extend(pid.parse().ok().and_then(Process::find).map(|process| (task, process)));
    }
    found
}

/// Returns the IDs of the Docker containers whose `dev.barque.owner` label is under `dir`. `all` includes
/// exited containers and pause containers.
fn docker_ids(dir: &Path, host: Option<&str>, all: bool) -> Vec<String> {
    let mut arguments = vec!["ps", "--no-trunc", "--format", r#"{{.ID}} {{.Label "dev.barque.owner"}}"#];
    if all {
        arguments.push("--all");
    } else {
        arguments.extend(["--filter", "label=com.amazonaws.ecs.container-name"]);
    }
    let listed = docker(host, &arguments);
    let containers = listed.lines().filter_map(|line| line.split_once(' '));
    containers.filter(|(_, owner)| Path::new(owner).starts_with(dir)).map(|(id, _)| id.to_owned()).collect()
}

/// Runs a `docker` command and returns its output, or an empty string if it cannot be started. `host`
/// overrides `DOCKER_HOST`.
#[must_use]
pub fn docker(host: Option<&str>, arguments: &[&str]) -> String {
    let mut command = Command::new("docker");
    command.envs(host.map(|host| ("DOCKER_HOST", host)));
    // A failed test may leave the daemon suspended forever.
    let output = command.args(arguments).output_within(TIMEOUT);
    output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default()
}

/// Simulates a power loss by killing an agent and all of its shims and containers.
pub fn power_off(agent_pid: u32, agent_dir: &Path) {
    kill_now(agent_pid);
    let containers = all_oci_containers(agent_dir).into_iter().map(|(_, init)| init);
    for process in mentioning(agent_dir).into_iter().chain(containers) {
        process.signal(Signal::SIGKILL);
    }
    for id in docker_ids(agent_dir, None, true) {
        let _ = docker(None, &["kill", &id]);
    }
}

/// Kills all processes of the installation in `dir`, and removes its cgroups, mounts and Docker resources.
pub fn clean_up(dir: &Path) {
    if !dir.is_absolute() || dir.components().count() < 3 {
        return;
    }
    let containers = all_oci_containers(dir).into_iter().map(|(_, init)| init);
    // Kill agents first, or they would restart the other processes.
    let (agents, rest): (Vec<Process>, Vec<Process>) =
        mentioning(dir).into_iter().partition(|process| shim_task(process.pid).is_none());
    let all: Vec<Process> = agents.into_iter().chain(rest).chain(containers).collect();
    for process in &all {
        process.signal(Signal::SIGKILL);
    }
    crate::wait::blocking(Duration::from_secs(10), || !all.iter().any(|process| process.is_running()));
    remove_cgroups(dir);
    if dir.join("docker").exists() {
        remove_containers(None, &docker_ids(dir, None, true).iter().map(String::as_str).collect::<Vec<_>>());
        let _ = docker(None, &["rmi", &crate::image::name(dir)]);
    }
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    for point in mounts.lines().rev().filter_map(|line| line.split(' ').nth(1)) {
        if Path::new(point).starts_with(dir) {
            let _ = umount2(point, MntFlags::MNT_DETACH);
        }
    }
}

/// Removes Docker containers and the mounts that their agent created. Each leaked mount slows down every
/// later container start on this host.
pub(crate) fn remove_containers(host: Option<&str>, ids: &[&str]) {
    let sources = docker(
        host,
        &[&["inspect", "--format", "{{range .Mounts}}{{println .Source}}{{end}}"], ids].concat(),
    );
    let _ = docker(host, &[&["rm", "--force", "--volumes"], ids].concat());
    for source_path in sources.lines().filter(|source| source.starts_with("/run/barque/mounts/")) {
        // Make the mount private first, so that the unmount does not propagate to its source.
        let _ = mount(
            None::<&str>,
            source_path,
            None::<&str>,
            MsFlags::MS_PRIVATE | MsFlags::MS_REC,
            None::<&str>,
        )
        .and_then(|()| umount2(source_path, MntFlags::MNT_DETACH));
    }
}

/// Removes the task cgroups of the agents in `dir`. Agents normally remove them during task cleanup, but they
/// have been killed.
fn remove_cgroups(dir: &Path) {
    let subdirs = |path: &Path| -> Vec<PathBuf> {
        let entries = fs::read_dir(path).into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
    };
    let agents = subdirs(dir).into_iter().flat_map(|data_dir| subdirs(&data_dir.join("agents")));
    let tasks: Vec<PathBuf> = agents.flat_map(|agent| subdirs(&agent.join("oci/tasks"))).collect();
    let hierarchies =
        subdirs(Path::new("/sys/fs/cgroup")).into_iter().chain([PathBuf::from("/sys/fs/cgroup")]);
    for group in hierarchies.map(|hierarchy| hierarchy.join("barque")).filter(|group| group.is_dir()) {
        for task in tasks.iter().filter_map(|task| task.file_name()).map(|task| group.join(task)) {
            // A killed process stays in its cgroup briefly.
            crate::wait::blocking(Duration::from_secs(2), || {
                subdirs(&task).iter().all(|container| fs::remove_dir(container).is_ok())
                    && (fs::remove_dir(&task).is_ok() || !task.exists())
            });
        }
    }
}

fn pids() -> impl Iterator<Item = i32> {
    procfs::process::all_processes().into_iter().flatten().flatten().map(|process| process.pid)
}

fn open(pid: i32) -> Option<procfs::process::Process> {
    procfs::process::Process::new(pid).ok()
}

fn status(pid: i32) -> Option<Status> {
    open(pid)?.status().ok()
}

/// Returns the inodes of the sockets that a process has open.
fn socket_inodes(pid: i32) -> BTreeSet<u64> {
    let descriptors = open(pid).and_then(|process| process.fd().ok()).into_iter().flatten().flatten();
    descriptors
        .filter_map(|fd| if let FDTarget::Socket(inode) = fd.target { Some(inode) } else { None })
        .collect()
}

fn parents() -> BTreeMap<i32, i32> {
    pids().filter_map(|pid| stat(pid).map(|(_, parent, _)| (pid, parent))).collect()
}

/// Returns the state, parent PID and start time of a process.
fn stat(pid: i32) -> Option<(char, i32, u64)> {
    let stat = open(pid)?.stat().ok()?;
    Some((stat.state, stat.ppid, stat.starttime))
}

/// Returns the arguments of a process.
#[must_use]
pub fn command_line(pid: i32) -> Vec<String> {
    let text = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    text.split(|byte| *byte == 0).map(|arg| String::from_utf8_lossy(arg).into_owned()).collect()
}

/// Returns whether the process is a shim of the `oci` runtime.
#[must_use]
pub fn is_shim(pid: i32) -> bool {
    shim_task(pid).is_some()
}

/// Returns the task ID if the process is a shim.
fn shim_task(pid: i32) -> Option<String> {
    let args = command_line(pid);
    if args.iter().any(|arg| arg == "--zygote") {
        // A forked shim has the command line of its zygote, but logs to a file in its task directory.
        let log = fs::read_link(format!("/proc/{pid}/fd/2")).ok()?;
        let is_shim_log = log.file_name()?.to_string_lossy().starts_with("shim.log");
        return Some(log.parent().filter(|_| is_shim_log)?.file_name()?.to_string_lossy().into_owned());
    }
    let flag = args.iter().position(|arg| arg == "--task-dir")?;
    Some(Path::new(args.get(flag + 1)?).file_name()?.to_string_lossy().into_owned())
}

/// Returns whether the process is PID 1 of a nested PID namespace.
fn is_container_init(pid: i32) -> bool {
    status(pid).and_then(|status| status.nspid).is_some_and(|ids| matches!(ids[..], [_, .., 1]))
}

/// An established IPv4 TCP connection of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Connection {
    /// Remote port.
    pub remote_port: u16,
    /// Socket inode, which identifies the connection.
    pub inode: u64,
}

/// Returns the port of an address such as `127.0.0.1:7020`.
///
/// # Panics
///
/// Panics if the address has no port.
#[must_use]
pub fn port_of(address: &str) -> u16 {
    address.rsplit(':').next().and_then(|port| port.parse().ok()).expect("the address should have a port")
}

/// Returns the established connections of a process.
#[must_use]
pub fn connections(pid: u32) -> BTreeSet<Connection> {
    let inodes = socket_inodes(pid.cast_signed());
    let table = open(pid.cast_signed()).and_then(|process| process.tcp().ok()).unwrap_or_default();
    let established =
        table.iter().filter(|entry| entry.state == TcpState::Established && inodes.contains(&entry.inode));
    established
        .map(|entry| Connection { remote_port: entry.remote_address.port(), inode: entry.inode })
        .collect()
}

/// Returns the resident memory of a process in KiB.
#[must_use]
pub fn resident_kib(pid: u32) -> u64 {
    status(pid.cast_signed()).and_then(|status| status.vmrss).unwrap_or_default()
}
