//! Access to the files and ports of a running container, without running any executable from its image.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use barque_files::{Archive, FileStat, FilesError, Ownership, TopLevel, pack, unpack};
use barque_host::netns::{is_current_netns, open_netns};
use barque_host::port;
use barque_host::privileges::is_rootless;
use barque_runtime::ContainerId;
use nix::sched::{CloneFlags, setns, unshare};
use rustix::fs::{Mode, OFlags};
use tokio::net::TcpStream;

use super::error::NotRunning;
use super::host::Host;
use super::process::ProcessIdentity;
use super::shim::{DIAL, EXIT_REFUSED};
use super::{descriptor, layout};

/// Returns the metadata of a path, or `None` if it does not exist.
pub(super) async fn stat(host: &Host, id: &ContainerId, path: &str) -> Result<Option<FileStat>, FilesError> {
    let root = root(host, id).await?;
    let path = PathBuf::from(path);
    // The path may be on a slow network file system.
    let stat = tokio::task::spawn_blocking(move || barque_files::stat(&root, &path));
    stat.await.unwrap_or_else(|error| Err(FilesError::Rejected(error.to_string())))
}

/// Streams a path as an archive.
pub(super) async fn read(host: &Host, id: &ContainerId, path: &str) -> Result<Archive, FilesError> {
    Ok(pack(root(host, id).await?, PathBuf::from(path), TopLevel::Kept, Ownership::Kept))
}

/// Extracts an archive into a directory.
pub(super) async fn write(
    host: &Host,
    id: &ContainerId,
    directory: &str,
    archive: Archive,
) -> Result<(), FilesError> {
    let root = root(host, id).await?;
    unpack(root, PathBuf::from(directory), archive, TopLevel::Kept, Ownership::Kept).await.map(drop)
}

/// Connects to a port of a container.
pub(super) async fn connect(host: &Host, id: &ContainerId, port: u16) -> io::Result<TcpStream> {
    let init = init_process(host, id).map_err(io::Error::other)?;
    let network = open_netns(init.pid)?;
    ensure_alive(&init, id).map_err(io::Error::other)?;
    if is_current_netns(&network)? {
        port::connect(port).await
    } else if is_rootless() {
        connect_rootless(host, id, init.pid, port).await
    } else {
        port::connect_in_netns(network, port).await
    }
}

/// Connects through a helper process, because a rootless agent cannot enter the network namespace itself.
async fn connect_rootless(host: &Host, id: &ContainerId, init_pid: u32, port: u16) -> io::Result<TcpStream> {
    let shim: Option<ProcessIdentity> = layout::read_json(&host.task_dir(&id.task).shim());
    let shim = shim.ok_or_else(|| io::Error::other("the task's shim has exited"))?;
    let (agent_end, helper_end) = UnixStream::pair()?;
    agent_end.set_nonblocking(true)?;
    let mut command = host.shim_command().map_err(io::Error::other)?;
    command.arg(DIAL).args([shim.pid, init_pid, port.into()].map(|number| number.to_string()));
    command.stdin(OwnedFd::from(helper_end));
    let output = tokio::time::timeout(host.config.shim_timeout, command.output()).await??;
    if output.status.code() == Some(EXIT_REFUSED.into()) {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    // The helper sent the socket before it exited, so this does not block.
    let socket = descriptor::receive(&agent_end)?.ok_or(io::ErrorKind::UnexpectedEof)?;
    TcpStream::from_std(socket.into())
}

/// Opens the container's original root directory, including the mounts below it.
async fn root(host: &Host, id: &ContainerId) -> Result<OwnedFd, FilesError> {
    let init = init_process(host, id).map_err(|error| FilesError::Rejected(error.to_string()))?;
    let pid = init.pid;
    let opened = tokio::task::spawn_blocking(move || {
        // A rootless agent cannot enter the mount namespace, so it sees the process's current root even after
        // a `chroot`.
        if is_rootless() { open(&format!("/proc/{pid}/root")) } else { open_mount_namespace_root(pid) }
    });
    let root = opened.await.unwrap_or_else(|error| Err(io::Error::other(error)));
    ensure_alive(&init, id).map_err(|error| FilesError::Rejected(error.to_string()))?;
    root.map_err(|error| {
        FilesError::Rejected(format!("failed to access the files of container {}: {error}", id.name))
    })
}

/// Opens the root of a process's mount namespace, regardless of the process's current root directory.
fn open_mount_namespace_root(pid: u32) -> io::Result<OwnedFd> {
    let mounts = File::open(format!("/proc/{pid}/ns/mnt"))?;
    let enter = move || {
        // The unshared file system context is discarded when this thread exits.
        unshare(CloneFlags::CLONE_FS)?;
        setns(mounts.as_fd(), CloneFlags::CLONE_NEWNS)?;
        open("/")
    };
    let thread = std::thread::Builder::new().name("mounts".to_owned()).spawn(enter)?;
    thread.join().unwrap_or_else(|_| Err(io::Error::other("the mount namespace thread panicked")))
}

fn open(directory: &str) -> io::Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    Ok(rustix::fs::open(directory, flags, Mode::empty())?)
}

/// Returns the init process of a running container.
pub(super) fn init_process(host: &Host, id: &ContainerId) -> Result<ProcessIdentity, NotRunning> {
    let dir = host.container_dir(id);
    let is_started = host.container_record(id).is_some() && dir.started().exists();
    let init = layout::read_json::<ProcessIdentity>(&dir.init()).filter(|_| is_started);
    let init = init.ok_or_else(|| NotRunning { container: id.name.clone() })?;
    ensure_alive(&init, id)?;
    Ok(init)
}

/// Checks that the process is still alive, which proves that anything opened by its PID belonged to it.
fn ensure_alive(init: &ProcessIdentity, id: &ContainerId) -> Result<(), NotRunning> {
    if init.is_alive() { Ok(()) } else { Err(NotRunning { container: id.name.clone() }) }
}
