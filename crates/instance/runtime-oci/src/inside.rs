//! Into a running container without any program of its image: to its files and its ports.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use barque_files::{Archive, FileStat, FilesError, Owners, Top, pack, unpack};
use barque_host::netns::{is_ours, network_of};
use barque_host::port;
use barque_host::privileges::is_rootless;
use barque_runtime::ContainerId;
use nix::sched::{CloneFlags, setns, unshare};
use rustix::fs::{Mode, OFlags};
use tokio::net::TcpStream;

use super::error::NotRunning;
use super::machine::Machine;
use super::process::ProcessIdentity;
use super::shim::{DIAL, EXIT_REFUSED};
use super::{descriptor, layout};

/// What stands at a path.
pub(super) async fn stat(
    machine: &Machine,
    id: &ContainerId,
    path: &str,
) -> Result<Option<FileStat>, FilesError> {
    let (root, path) = (root(machine, id).await?, PathBuf::from(path));
    // A file system may be as slow as the network behind it.
    let looked = tokio::task::spawn_blocking(move || barque_files::stat(&root, &path));
    looked.await.unwrap_or_else(|error| Err(FilesError::Refused(error.to_string())))
}

/// The files at a path.
pub(super) async fn read(machine: &Machine, id: &ContainerId, path: &str) -> Result<Archive, FilesError> {
    Ok(pack(root(machine, id).await?, PathBuf::from(path), Top::Kept, Owners::Kept))
}

/// Unpacks files into a directory.
pub(super) async fn write(
    machine: &Machine,
    id: &ContainerId,
    directory: &str,
    archive: Archive,
) -> Result<(), FilesError> {
    let root = root(machine, id).await?;
    unpack(root, PathBuf::from(directory), archive, Top::Kept, Owners::Kept).await.map(drop)
}

/// Connects to a port.
pub(super) async fn connect(machine: &Machine, id: &ContainerId, port: u16) -> io::Result<TcpStream> {
    let first = first_process(machine, id).map_err(io::Error::other)?;
    let network = network_of(first.pid)?;
    check(&first, id).map_err(io::Error::other)?;
    if is_ours(&network)? {
        port::connect(port).await
    } else if is_rootless() {
        connect_without_root(machine, id, first.pid, port).await
    } else {
        port::connect_within(network, port).await
    }
}

/// Lets a process of its own enter the network, for the agent cannot.
async fn connect_without_root(
    machine: &Machine,
    id: &ContainerId,
    first: u32,
    port: u16,
) -> io::Result<TcpStream> {
    let shim: Option<ProcessIdentity> = layout::read_json(&machine.task_dir(&id.task).shim());
    let shim = shim.ok_or_else(|| io::Error::other("the task has no shim any more"))?;
    let (ours, theirs) = UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    let mut command = machine.shim_command().map_err(io::Error::other)?;
    command.arg(DIAL).args([shim.pid, first, port.into()].map(|number| number.to_string()));
    command.stdin(OwnedFd::from(theirs));
    let output = tokio::time::timeout(machine.config.shim_timeout, command.output()).await??;
    if output.status.code() == Some(EXIT_REFUSED.into()) {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    // It was sent before the process ended.
    let socket = descriptor::receive(&ours)?.ok_or(io::ErrorKind::UnexpectedEof)?;
    TcpStream::from_std(socket.into())
}

/// The root directory that the container began with, and all that is mounted below.
async fn root(machine: &Machine, id: &ContainerId) -> Result<OwnedFd, FilesError> {
    let first = first_process(machine, id).map_err(|error| FilesError::Refused(error.to_string()))?;
    let pid = first.pid;
    let opened = tokio::task::spawn_blocking(move || {
        // Without root no other namespace can be entered. A process that has changed its root directory shows its own.
        if is_rootless() { open(&format!("/proc/{pid}/root")) } else { root_of_mounts(pid) }
    });
    let root = opened.await.unwrap_or_else(|error| Err(io::Error::other(error)));
    check(&first, id).map_err(|error| FilesError::Refused(error.to_string()))?;
    root.map_err(|error| {
        FilesError::Refused(format!("the files of container {} are closed: {error}", id.name))
    })
}

/// The root of the mounts that a process sees, whatever its own root directory is by now.
fn root_of_mounts(pid: u32) -> io::Result<OwnedFd> {
    let mounts = File::open(format!("/proc/{pid}/ns/mnt"))?;
    let enter = move || {
        // What a thread has for itself ends with it.
        unshare(CloneFlags::CLONE_FS)?;
        setns(mounts.as_fd(), CloneFlags::CLONE_NEWNS)?;
        open("/")
    };
    let thread = std::thread::Builder::new().name("mounts".to_owned()).spawn(enter)?;
    thread.join().unwrap_or_else(|_| Err(io::Error::other("a thread panicked")))
}

fn open(directory: &str) -> io::Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    Ok(rustix::fs::open(directory, flags, Mode::empty())?)
}

/// The first process of a running container.
fn first_process(machine: &Machine, id: &ContainerId) -> Result<ProcessIdentity, NotRunning> {
    let dir = machine.container_dir(id);
    let is_started = machine.container_record(id).is_some() && dir.started().exists();
    let first = layout::read_json::<ProcessIdentity>(&dir.init()).filter(|_| is_started);
    let first = first.ok_or_else(|| NotRunning { container: id.name.clone() })?;
    check(&first, id)?;
    Ok(first)
}

/// What was opened by the number of a process was its own if it still runs.
fn check(first: &ProcessIdentity, id: &ContainerId) -> Result<(), NotRunning> {
    if first.is_alive() { Ok(()) } else { Err(NotRunning { container: id.name.clone() }) }
}
