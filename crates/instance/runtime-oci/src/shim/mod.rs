//! The shim: one small process per task that owns its containers.
//!
//! It is the parent of their first processes, so it learns every exit code; it holds the other ends of their output,
//! so it writes their logs; and it depends on no other process, so it does both whether the agent lives or not. It
//! works through one loop in one thread, because libcontainer changes the working directory of the whole process and
//! forks.
//!
//! Without root it begins in a user namespace of its own (`userns`), and does what the agent does otherwise: connecting
//! containers (`network`).
//!
//! The mounts of its containers are in a mount namespace of its own and vanish with it. A container cannot outlive
//! its shim for long: its output has no reader then; an agent that finds one kills it and reports exit code -1.

mod bundle;
mod capabilities;
mod child;
mod container;
mod device;
mod device_gate;
mod dial;
mod error;
mod exec;
mod fork;
mod init;
mod join;
mod limits;
mod mount_point;
mod mounts;
mod network;
mod pause;
mod ports;
mod program;
mod proxy;
mod seccomp;
mod server;
mod terminal;
mod together;
mod trial;
mod user;
mod userns;
mod volume;
mod zygote;

pub(crate) use device_gate::is_possible as guards_devices;
pub(crate) use dial::{DIAL, EXIT_REFUSED};
pub(crate) use trial::PROBE;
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

use barque_host::cgroup::Setup;
use barque_host::privileges::is_rootless;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use super::layout::{self, Network, SOCKET, TaskDir, TaskRecord};
use super::process::ProcessIdentity;
use super::recovery;
use error::ShimError;
use together::Together;
use userns::Rootless;

/// Before the directory of its task.
pub(crate) const TASK_DIR: &str = "--task-dir";
/// What the shim says to whoever started it, when it serves.
const READY: &[u8] = b"ready";

/// The whole life of a shim; `args` are those after the program's own name for this command: `--task-dir DIR`, or `--zygote TASKS_DIR` to fork many, or
/// `--probe` to try whether one can live here without root, or `--dial` to connect to a port. The program must know this command by the same words when
/// it is run again: without root, it is.
///
/// Must be called before the process has any other thread. Returns as soon as the shim serves (exit code 0) or has
/// failed (1, the reason on standard error); the shim itself goes on in a session of its own.
pub fn shim_main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let mut args: Vec<OsString> = args.into_iter().collect();
    if let [flag, numbers @ ..] = args.as_slice()
        && flag == DIAL
    {
        return dial::run(numbers);
    }
    let inside = args.pop_if(|last| last == userns::INSIDE).is_some();
    let work: Box<dyn Fn() -> Result<(), ShimError>> = match args.as_slice() {
        [flag, dir] if flag == TASK_DIR => {
            let task = TaskDir(PathBuf::from(dir));
            Box::new(move || daemonize(&task, inside).map_err(ShimError::Startup))
        }
        [flag, _tasks] if flag == ZYGOTE => Box::new(|| zygote::daemonize().map_err(ShimError::Startup)),
        [flag] if flag == PROBE => Box::new(trial::run),
        _ => return usage(),
    };
    let result = if is_rootless() && !inside { userns::enter().map(|_never| ()) } else { work() };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(err) => {
            eprintln!("{err}");
            ExitCode::FAILURE
        }
    }
}

fn usage() -> ExitCode {
    eprintln!("usage: oci-shim --task-dir DIR (started by the agent, not by people)");
    ExitCode::FAILURE
}

/// Writes into the shim's own log. That may be on the very disk that has no room left, and no container ends for a lost word.
fn note(text: &str) {
    let _ = writeln!(io::stderr(), "{text}");
}

/// Forks the shim and waits until it serves.
fn daemonize(task: &TaskDir, inside: bool) -> io::Result<()> {
    fork::close_all_but(&BTreeSet::new());
    let (mut said, say) = io::pipe()?;
    // Only the shim's end is left, so that the answer ends when the shim has said it or died.
    fork::fork(|| live(task, inside, say))?;
    let mut answer = Vec::new();
    said.read_to_end(&mut answer)?;
    outcome(&answer)
}

/// Whether a shim serves that has said this.
pub(crate) fn outcome(answer: &[u8]) -> io::Result<()> {
    if answer == READY {
        return Ok(());
    }
    Err(io::Error::other(format!("the shim could not start: {}", String::from_utf8_lossy(answer))))
}

/// A shim from its fork to its exit code. It says whether it serves, and ends if nobody waits to hear that.
fn live(task: &TaskDir, inside: bool, mut say: impl Write) -> i32 {
    // Freed from the agent's session and standard streams, so that nothing that ends the agent ends it.
    let _ = rustix::process::setsid();
    set_process_name(task);
    match begin(task, inside) {
        Ok(server) => {
            let ready = say.write_all(READY).and_then(|()| detach(task));
            drop(say);
            i32::from(ready.and_then(|()| server.run()).is_err())
        }
        Err(err) => {
            let _ = say.write_all(err.to_string().as_bytes());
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

/// Everything that can fail before it serves.
fn begin(task: &TaskDir, inside: bool) -> io::Result<server::Server> {
    let record: TaskRecord =
        layout::read_json(&task.record()).ok_or_else(|| io::Error::other("there is no such task"))?;
    let setup = if inside { Setup::Absent } else { Setup::detect().map_err(io::Error::other)? };
    std::env::set_current_dir("/")?;
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    unshare(CloneFlags::CLONE_NEWNS)?;
    // Mounts of the host still come in, ours do not get out.
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_SLAVE | MsFlags::MS_REC, None::<&str>)?;
    if task.shim_is_alive() {
        return Err(io::Error::other("this task has a shim already"));
    }
    // What an earlier shim left has no reader and no parent.
    recovery::settle(task, &setup);
    let me = ProcessIdentity::of(std::process::id()).ok_or_else(|| io::Error::other("/proc is unusable"))?;
    // Addresses of sockets are short; the directory's path may not be.
    let dir = File::open(&task.0)?;
    let address = PathBuf::from(format!("/proc/self/fd/{}", dir.as_raw_fd())).join(SOCKET);
    match fs::remove_file(&address) {
        Err(err) if err.kind() != io::ErrorKind::NotFound => return Err(err),
        _ => {}
    }
    let listener = UnixListener::bind(&address)?;
    listener.set_nonblocking(true)?;
    layout::write_json(&task.shim(), &me)?;
    let rootless = inside.then(|| rootless(&record)).transpose().map_err(io::Error::other)?;
    let network = (record.network == Network::Task).then(userns::new_network).transpose();
    let networks = (rootless.map(Rc::new), network.map_err(io::Error::other)?);
    let together = Together::begin(task.clone(), record)?;
    Ok(server::Server::new(together, setup, networks, listener))
}

fn rootless(record: &TaskRecord) -> Result<Rootless, ShimError> {
    let network = (record.network == Network::Bridge).then(userns::new_network).transpose()?;
    Ok(Rootless { network })
}

/// Lets go of the standard streams of whoever started it.
fn detach(task: &TaskDir) -> io::Result<()> {
    let null = File::options().read(true).write(true).open("/dev/null")?;
    let log = File::options().create(true).append(true).open(task.shim_log())?;
    nix::unistd::dup2_stdin(&null)?;
    nix::unistd::dup2_stdout(&null)?;
    nix::unistd::dup2_stderr(&log)?;
    Ok(())
}
