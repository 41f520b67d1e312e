//! The process table of this machine: who runs, who is whose child, and signals.

use crate::in_time::InTime;
use crate::wait::PATIENCE;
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

/// A process, told from a later one with the same id by its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Process {
    /// Its id.
    pub pid: i32,
    /// When it started, in clock ticks since the machine did.
    pub start_ticks: u64,
}

impl Process {
    /// The process that has this id now.
    #[must_use]
    pub fn of(pid: i32) -> Option<Self> {
        let (state, _, start_ticks) = stat(pid)?;
        (state != 'Z').then_some(Self { pid, start_ticks })
    }

    /// Whether it still runs.
    #[must_use]
    pub fn lives(self) -> bool {
        Self::of(self.pid) == Some(self)
    }

    /// Sends a signal, unless it has ended.
    pub fn signal(self, signal: Signal) {
        if self.lives() {
            let _ = kill(Pid::from_raw(self.pid), signal);
        }
    }
}

/// `kill -9`.
///
/// # Panics
/// If there is no such process: then the test kills nothing.
pub fn kill_now(pid: u32) {
    let pid = i32::try_from(pid).expect("process ids are small");
    assert!(pid > 1, "{pid} is no process of ours");
    kill(Pid::from_raw(pid), Signal::SIGKILL).expect("the process lives");
}

/// Processes whose command line mentions a directory: masters, agents and shims name theirs.
#[must_use]
pub fn mentioning(dir: &Path) -> BTreeSet<Process> {
    let dir = dir.display().to_string();
    let found = pids().filter(|pid| command_line(*pid).iter().any(|word| word.contains(&dir)));
    found.filter(|pid| *pid != std::process::id().cast_signed()).filter_map(Process::of).collect()
}

/// First processes of the containers that the `oci` runtime runs for agents in `dir`, by task. A task here has one container.
#[must_use]
pub fn oci_containers(dir: &Path) -> BTreeMap<String, Process> {
    let parents = parents();
    let mut found = BTreeMap::new();
    for shim in mentioning(dir) {
        let Some(task) = shim_task(shim.pid) else { continue };
        let children = parents.iter().filter(|(_, parent)| **parent == shim.pid);
        for (pid, _) in children.filter(|(pid, _)| is_first_in_container(**pid)) {
            found.extend(Process::of(*pid).map(|process| (task.clone(), process)));
        }
    }
    found
}

/// First processes of the containers that a Docker Engine runs for agents in `dir`, by task.
#[must_use]
pub fn docker_containers(dir: &Path, host: Option<&str>) -> BTreeMap<String, Process> {
    let format = r#"{{.State.Pid}} {{index .Config.Labels "com.amazonaws.ecs.task-arn"}}"#;
    let mut found = BTreeMap::new();
    for id in docker_ids(dir, host, false) {
        let inspected = docker(host, &["inspect", "--format", format, &id]);
        let Some((pid, arn)) = inspected.trim().split_once(' ') else { continue };
        let task = arn.rsplit('/').next().unwrap_or_default().to_owned();
        found.extend(pid.parse().ok().and_then(Process::of).map(|process| (task, process)));
    }
    found
}

/// Ids of an Engine's containers that belong to agents in `dir`: their label `dev.barque.owner` names the directory. `all` are also
/// those that have ended, and those that only hold what others share.
fn docker_ids(dir: &Path, host: Option<&str>, all: bool) -> Vec<String> {
    let mut arguments = vec!["ps", "--no-trunc", "--format", r#"{{.ID}} {{.Label "dev.barque.owner"}}"#];
    if all {
        arguments.push("--all");
    } else {
        arguments.extend(["--filter", "label=com.amazonaws.ecs.container-name"]);
    }
    let listed = docker(host, &arguments);
    let ours = listed.lines().filter_map(|line| line.split_once(' '));
    ours.filter(|(_, owner)| Path::new(owner).starts_with(dir)).map(|(id, _)| id.to_owned()).collect()
}

/// What a command of Docker says; nothing if it cannot be run. `host` is another Engine than the machine's, as `DOCKER_HOST` has it.
#[must_use]
pub fn docker(host: Option<&str>, arguments: &[&str]) -> String {
    let mut command = Command::new("docker");
    command.envs(host.map(|host| ("DOCKER_HOST", host)));
    // An Engine may hang for ever, and after a test that has failed nobody is left who would let it go on.
    let output = command.args(arguments).output_within(PATIENCE);
    output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default()
}

/// Kills an agent with everything it runs, as when its machine loses power: nobody is left to say goodbye.
pub fn power_off(agent_pid: u32, agent_dir: &Path) {
    kill_now(agent_pid);
    let containers: Vec<Process> = oci_containers(agent_dir).into_values().collect();
    for process in mentioning(agent_dir).into_iter().chain(containers) {
        process.signal(Signal::SIGKILL);
    }
    for id in docker_ids(agent_dir, None, true) {
        let _ = docker(None, &["kill", &id]);
    }
}

/// Ends whatever still runs for the installation in `dir`, and removes what the kernel and an Engine keep of it.
pub fn clear_up(dir: &Path) {
    if !dir.is_absolute() || dir.components().count() < 3 {
        return;
    }
    let containers: Vec<Process> = oci_containers(dir).into_values().collect();
    // Agents first: they would start again what is killed.
    let (agents, rest): (Vec<Process>, Vec<Process>) =
        mentioning(dir).into_iter().partition(|process| shim_task(process.pid).is_none());
    let all: Vec<Process> = agents.into_iter().chain(rest).chain(containers).collect();
    for process in &all {
        process.signal(Signal::SIGKILL);
    }
    crate::wait::blocking(Duration::from_secs(10), || !all.iter().any(|process| process.lives()));
    remove_control_groups(dir);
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

/// Removes containers of an Engine, and the mounts that their agent has made for them: each one that is left slows down every container
/// that this machine starts later.
pub(crate) fn remove_containers(host: Option<&str>, ids: &[&str]) {
    let sources = docker(
        host,
        &[&["inspect", "--format", "{{range .Mounts}}{{println .Source}}{{end}}"], ids].concat(),
    );
    let _ = docker(host, &[&["rm", "--force", "--volumes"], ids].concat());
    for place in sources.lines().filter(|source| source.starts_with("/run/barque/mounts/")) {
        // Cut off first, so that nothing is unmounted where it came from.
        let _ = mount(None::<&str>, place, None::<&str>, MsFlags::MS_PRIVATE | MsFlags::MS_REC, None::<&str>)
            .and_then(|()| umount2(place, MntFlags::MNT_DETACH));
    }
}

/// Removes the control groups of the tasks that agents in `dir` have had: a group stays as long as what an agent keeps of
/// its task, and here nobody is left to tidy up.
fn remove_control_groups(dir: &Path) {
    let below = |path: &Path| -> Vec<PathBuf> {
        let entries = fs::read_dir(path).into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
    };
    let agents = below(&dir.join("data/agents"));
    let tasks: Vec<PathBuf> = agents.iter().flat_map(|agent| below(&agent.join("oci/tasks"))).collect();
    let hierarchies = below(Path::new("/sys/fs/cgroup")).into_iter().chain([PathBuf::from("/sys/fs/cgroup")]);
    for group in hierarchies.map(|hierarchy| hierarchy.join("barque")).filter(|group| group.is_dir()) {
        for task in tasks.iter().filter_map(|task| task.file_name()).map(|task| group.join(task)) {
            // A process that was just killed is in its group for a moment.
            crate::wait::blocking(Duration::from_secs(2), || {
                below(&task).iter().all(|container| fs::remove_dir(container).is_ok())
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

/// State, parent and start of a process.
fn stat(pid: i32) -> Option<(char, i32, u64)> {
    let stat = open(pid)?.stat().ok()?;
    Some((stat.state, stat.ppid, stat.starttime))
}

/// The words of a process's command line.
#[must_use]
pub fn command_line(pid: i32) -> Vec<String> {
    let text = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    text.split(|byte| *byte == 0).map(|word| String::from_utf8_lossy(word).into_owned()).collect()
}

/// Whether a process keeps the containers of a task for the `oci` runtime.
#[must_use]
pub fn is_shim(pid: i32) -> bool {
    shim_task(pid).is_some()
}

/// The task whose shim this process is.
fn shim_task(pid: i32) -> Option<String> {
    let words = command_line(pid);
    if words.iter().any(|word| word == "--zygote") {
        // A forked shim has the command line of its zygote, but logs to a file in its task directory.
        let log = fs::read_link(format!("/proc/{pid}/fd/2")).ok()?;
        let is_shim_log = log.file_name()?.to_string_lossy().starts_with("shim.log");
        return Some(log.parent().filter(|_| is_shim_log)?.file_name()?.to_string_lossy().into_owned());
    }
    let flag = words.iter().position(|word| word == "--task-dir")?;
    Some(Path::new(words.get(flag + 1)?).file_name()?.to_string_lossy().into_owned())
}

/// Whether it is process 1 of a process namespace below ours.
fn is_first_in_container(pid: i32) -> bool {
    status(pid).and_then(|status| status.nspid).is_some_and(|ids| matches!(ids[..], [_, .., 1]))
}

/// An established TCP connection over IPv4 of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Connection {
    /// The port at the other end.
    pub remote_port: u16,
    /// The kernel's number of the socket: another connection has another one.
    pub inode: u64,
}

/// The port of an address such as `127.0.0.1:7020`.
///
/// # Panics
/// If it has none.
#[must_use]
pub fn port_of(address: &str) -> u16 {
    address.rsplit(':').next().and_then(|port| port.parse().ok()).expect("an address with a port")
}

/// The established connections of a process.
#[must_use]
pub fn connections(pid: u32) -> BTreeSet<Connection> {
    let own = socket_inodes(pid.cast_signed());
    let table = open(pid.cast_signed()).and_then(|process| process.tcp().ok()).unwrap_or_default();
    let established =
        table.iter().filter(|entry| entry.state == TcpState::Established && own.contains(&entry.inode));
    established
        .map(|entry| Connection { remote_port: entry.remote_address.port(), inode: entry.inode })
        .collect()
}

/// Memory that a process holds, in KiB.
#[must_use]
pub fn resident_kib(pid: u32) -> u64 {
    status(pid.cast_signed()).and_then(|status| status.vmrss).unwrap_or_default()
}
