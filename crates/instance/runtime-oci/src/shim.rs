//! The shim: one small process per task that owns the task's containers.
//!
//! The shim is the parent of the containers' init processes, so it collects every exit code. It holds the
//! read ends of their output, so it writes their logs. It depends on no other process, so it does both
//! whether or not the agent is running. It runs a single-threaded event loop, because libcontainer forks and
//! changes the process's working directory.
//!
//! In rootless mode it starts in its own user namespace (`userns`) and connects containers to the network
//! itself (`network`), which the agent does otherwise.
//!
//! Container mounts are in the shim's own mount namespace and disappear with it. A container does not outlive
//! its shim for long: its output has no reader, so an agent that finds it kills it and reports exit code -1.

mod bundle;
mod capabilities;
mod child;
mod container;
mod device;
mod device_filter;
mod dial;
mod error;
mod exec;
mod file_system;
mod fork;
mod init;
mod join;
mod limits;
mod mount_point;
mod mounts;
mod network;
mod pause;
mod ports;
mod probe;
mod program;
mod proxy;
mod root_files;
mod seccomp;
mod server;
mod shared;
mod sysctl;
mod terminal;
mod uplink;
mod user;
mod userns;
mod volume;
mod zygote;

pub(crate) use device_filter::is_supported as supports_device_filter;
pub(crate) use dial::{DIAL, EXIT_REFUSED};
pub(crate) use probe::{PROBE, PROBE_IDS, PROBE_UPLINK};
pub(crate) use uplink::RESOLVER;
pub(crate) use zygote::ZYGOTE;

use std::collections::BTreeSet;
use std::ffi::{CString, OsString};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixListener;
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;

use barque_host::cgroup::CgroupLayout;
use barque_host::privileges::{has_subordinate_ids, is_rootless};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use super::layout::{self, Network, SOCKET, TaskDir, TaskRecord};
use super::process::ProcessIdentity;
use super::recovery;
use error::ShimError;
use shared::SharedResources;
use userns::Rootless;

/// The flag that precedes the task directory.
pub(crate) const TASK_DIR: &str = "--task-dir";
/// The message that a shim sends to its parent once it is serving.
const READY: &[u8] = b"ready";

/// Runs the shim command. `args` follow the subcommand's name: `--task-dir DIR` runs one shim, `--zygote
/// TASKS_DIR` forks shims on request, `--probe` and its variants check rootless support, and `--dial` connects to a port.
///
/// The binary must accept the same subcommand when it is re-executed, which happens in rootless mode. Call
/// this before the process starts any other thread.
///
/// Returns exit code 0 once the shim is serving in its own session, or 1 after printing the error to standard
/// error.
pub fn shim_main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let mut args: Vec<OsString> = args.into_iter().collect();
    if let [flag, dial_args @ ..] = args.as_slice()
        && flag == DIAL
    {
        return dial::run(dial_args);
    }
    let in_userns = args.pop_if(|last| last == userns::IN_USERNS).is_some();
    let work: Box<dyn Fn() -> Result<(), ShimError>> = match args.as_slice() {
        [flag, dir] if flag == TASK_DIR => {
            let task = TaskDir(PathBuf::from(dir));
            Box::new(move || daemonize(&task, in_userns).map_err(ShimError::Startup))
        }
        [flag, _tasks] if flag == ZYGOTE => Box::new(|| zygote::daemonize().map_err(ShimError::Startup)),
        [flag] if flag == PROBE => Box::new(probe::run),
        [flag] if flag == PROBE_UPLINK => Box::new(probe::try_uplink),
        [flag] if flag == PROBE_IDS => return report(crate::subordinate::enter()),
        _ => return usage(),
    };
    report(if is_rootless() && !in_userns { userns::enter().map(|_never| ()) } else { work() })
}

fn report(result: Result<(), impl std::fmt::Display>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(err) => {
            eprintln!("{err}");
            ExitCode::FAILURE
        }
    }
}

fn usage() -> ExitCode {
    eprintln!("usage: oci-shim --task-dir DIR (internal command, started by the agent)");
    ExitCode::FAILURE
}

/// Writes to the shim's own log. Errors are ignored, because the disk may be full and a lost message must not
/// stop any container.
fn log_line(text: &str) {
    let _ = writeln!(io::stderr(), "{text}");
}

/// Forks the shim and waits until it is serving.
fn daemonize(task: &TaskDir, in_userns: bool) -> io::Result<()> {
    fork::close_all_but(&BTreeSet::new());
    let (mut reader, writer) = io::pipe()?;
    // Only the shim keeps the write end, so the read ends once the shim has reported or died.
    fork::fork(|| run_shim(task, in_userns, writer))?;
    let mut response = Vec::new();
    reader.read_to_end(&mut response)?;
    startup_result(&response)
}

/// Converts a shim's startup response into a result.
pub(crate) fn startup_result(response: &[u8]) -> io::Result<()> {
    if response == READY {
        return Ok(());
    }
    Err(io::Error::other(format!("the shim could not start: {}", String::from_utf8_lossy(response))))
}

/// Runs a forked shim and returns its exit code. It reports its startup result, and exits if the report
/// cannot be delivered.
fn run_shim(task: &TaskDir, in_userns: bool, mut writer: impl Write) -> i32 {
    // Leave the agent's session (and later its standard streams), so that terminating the agent does not
    // affect the shim.
    let _ = rustix::process::setsid();
    set_process_name(task);
    match set_up(task, in_userns) {
        Ok(server) => {
            let ready = writer.write_all(READY).and_then(|()| detach(task));
            drop(writer);
            i32::from(ready.and_then(|()| server.run()).is_err())
        }
        Err(err) => {
            let _ = writer.write_all(err.to_string().as_bytes());
            1
        }
    }
}

/// Names the process `shim-<task ID>` for process listings. The kernel truncates the name to 15 bytes.
fn set_process_name(task: &TaskDir) {
    let id = task.0.file_name().unwrap_or_default().to_string_lossy();
    if let Ok(name) = CString::new(format!("shim-{id}")) {
        let _ = rustix::thread::set_name(&name);
    }
}

/// Performs all fallible setup before the shim starts serving.
fn set_up(task: &TaskDir, in_userns: bool) -> io::Result<server::Server> {
    let record: TaskRecord =
        layout::read_json(&task.record()).ok_or_else(|| io::Error::other("the task record is missing"))?;
    let cgroups = if in_userns {
        CgroupLayout::Unavailable
    } else {
        CgroupLayout::detect().map_err(io::Error::other)?
    };
    std::env::set_current_dir("/")?;
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    unshare(CloneFlags::CLONE_NEWNS)?;
    // Host mounts propagate into this namespace, but its mounts do not propagate out.
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_SLAVE | MsFlags::MS_REC, None::<&str>)?;
    if task.shim_is_alive() {
        return Err(io::Error::other("this task already has a shim"));
    }
    // Containers of a previous shim have no reader and no parent.
    recovery::recover(task, &cgroups);
    let identity = ProcessIdentity::from_pid(std::process::id())
        .ok_or_else(|| io::Error::other("failed to read this process's identity from /proc"))?;
    // Socket addresses have a short length limit, which the directory's path may exceed.
    let dir = File::open(&task.0)?;
    let address = PathBuf::from(format!("/proc/self/fd/{}", dir.as_raw_fd())).join(SOCKET);
    match fs::remove_file(&address) {
        Err(err) if err.kind() != io::ErrorKind::NotFound => return Err(err),
        _ => {}
    }
    let listener = UnixListener::bind(&address)?;
    listener.set_nonblocking(true)?;
    layout::write_json(&task.shim(), &identity)?;
    let rootless = in_userns.then(|| rootless(&record)).transpose().map_err(io::Error::other)?;
    let network = (record.network == Network::Task).then(userns::new_network).transpose();
    let networks = (rootless.map(Rc::new), network.map_err(io::Error::other)?);
    let shared = SharedResources::create(task.clone(), record)?;
    Ok(server::Server::new(shared, cgroups, networks, listener))
}

fn rootless(record: &TaskRecord) -> Result<Rootless, ShimError> {
    let network = (record.network == Network::Bridge).then(userns::new_network).transpose()?;
    let has_netfilter = network.is_some() && barque_host::network::probe_masquerade().is_ok();
    Ok(Rootless { network, has_netfilter, has_single_user: !has_subordinate_ids() })
}

/// Replaces the standard streams inherited from the parent.
fn detach(task: &TaskDir) -> io::Result<()> {
    let null = File::options().read(true).write(true).open("/dev/null")?;
    let log = File::options().create(true).append(true).open(task.shim_log())?;
    nix::unistd::dup2_stdin(&null)?;
    nix::unistd::dup2_stdout(&null)?;
    nix::unistd::dup2_stderr(&log)?;
    Ok(())
}
