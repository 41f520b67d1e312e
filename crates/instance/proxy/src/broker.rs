//! The privileged operations of a proxy: opening a network namespace, redirecting its aliases, and creating a socket
//! in it.
//!
//! A confined proxy requests them from a child process that handles no traffic. That process keeps no state, because
//! each request carries the descriptor of its namespace. A proxy that is not confined performs them itself.

use barque_host::unix_socket::{receive_descriptor, send_descriptor};
use parking_lot::Mutex;
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::sync::OnceLock;

/// The first byte of a request. A path follows `OPEN`, and the flags for IPv6 and for datagrams follow `SOCKET`.
const OPEN: u8 = 0;
const REDIRECT: u8 = 1;
const SOCKET: u8 = 2;
/// `PATH_MAX`.
const REQUEST_BYTES_MAX: usize = 4096;

static CHANNEL: OnceLock<Mutex<OwnedFd>> = OnceLock::new();

/// Opens a network namespace. Returns `None` for that of the host.
pub(crate) fn open(path: &str) -> io::Result<Option<File>> {
    Ok(call(&[&[OPEN], path.as_bytes()].concat(), None)?.map(File::from))
}

/// Redirects the ports of Service Connect aliases in a namespace.
pub(crate) fn redirect_aliases(namespace: &File) -> io::Result<()> {
    call(&[REDIRECT], Some(namespace)).map(drop)
}

/// Creates a non-blocking socket in a namespace, or else in that of the host.
pub(crate) fn socket(namespace: Option<&File>, is_ipv6: bool, is_datagram: bool) -> io::Result<OwnedFd> {
    if namespace.is_none() {
        return create_socket(is_ipv6, is_datagram);
    }
    call(&[SOCKET, is_ipv6.into(), is_datagram.into()], namespace)?.ok_or_else(|| Errno::INVAL.into())
}

/// Forks the broker, which calls `confine` first and ends with this process. No thread may have been started.
#[expect(unsafe_code, reason = "the child of a process with one thread can run any code")]
pub(crate) fn start(confine: impl FnOnce()) -> io::Result<()> {
    let (own_end, broker_end) =
        rustix::net::socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?;
    let null = File::open("/dev/null")?;

    // SAFETY: The caller has started no thread, so no lock is held.
    if unsafe { nix::unistd::fork() }?.is_parent() {
        CHANNEL.get_or_init(|| Mutex::new(own_end));
        return Ok(());
    }

    // Standard input is the control socket, which must close when the proxy ends.
    let _ = nix::unistd::dup2_stdin(null);
    let _ = nix::sys::prctl::set_name(c"barque-broker");
    drop(own_end);
    confine();

    while respond(&broker_end).is_ok() {}
    std::process::exit(0)
}

/// Serves one request. The response is an error number, and the resulting descriptor.
fn respond(channel: &OwnedFd) -> io::Result<()> {
    let mut request = [0; REQUEST_BYTES_MAX];
    let (length, namespace) = receive_descriptor(channel, &mut request)?;
    let request = request.get(..length).filter(|bytes| !bytes.is_empty()).ok_or(Errno::PIPE)?;

    let result = execute(request, namespace.map(File::from).as_ref());
    let code = result.as_ref().err().map_or(0, |error| error.raw_os_error().unwrap_or(nix::libc::EIO));
    send_descriptor(channel, &code.to_ne_bytes(), result.ok().flatten().as_ref().map(AsFd::as_fd))
}

fn call(request: &[u8], namespace: Option<&File>) -> io::Result<Option<OwnedFd>> {
    let Some(channel) = CHANNEL.get() else { return execute(request, namespace) };
    let channel = channel.lock();

    let mut code = [0; 4];
    let sent = send_descriptor(&*channel, request, namespace.map(AsFd::as_fd));
    let response = sent.and_then(|()| receive_descriptor(&*channel, &mut code));
    let is_closed = |error: &io::Error| {
        matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset)
    };
    if response.as_ref().map_or_else(is_closed, |(length, _)| *length == 0) {
        tracing::error!("the proxy exits because its broker has ended; the agent starts a new one");
        std::process::exit(1);
    }

    match i32::from_ne_bytes(code) {
        0 => Ok(response?.1),
        code => Err(io::Error::from_raw_os_error(code)),
    }
}

/// The request comes from a process that may be compromised, so the result is never an ordinary file.
fn execute(request: &[u8], namespace: Option<&File>) -> io::Result<Option<OwnedFd>> {
    match (request, namespace) {
        ([OPEN, path @ ..], None) => open_namespace(path),
        ([REDIRECT], Some(namespace)) => barque_host::network::redirect_aliases(namespace).map(|()| None),
        ([SOCKET, is_ipv6, is_datagram], Some(namespace)) => {
            inside(namespace, || create_socket(*is_ipv6 != 0, *is_datagram != 0))?.map(Some)
        }
        _ => Err(Errno::INVAL.into()),
    }
}

fn open_namespace(path: &[u8]) -> io::Result<Option<OwnedFd>> {
    // Opening a device or a pipe can have effects, so the file is examined first.
    let handle = File::from(rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?);
    let metadata = handle.metadata()?;
    if !metadata.is_file() {
        return Err(Errno::INVAL.into());
    }
    if metadata.ino() == home()?.metadata()?.ino() {
        return Ok(None);
    }

    // Entering fails without the privilege, or if the file is not a network namespace.
    let namespace = File::open(format!("/proc/self/fd/{}", handle.as_raw_fd()))?;
    inside(&namespace, || ())?;
    Ok(Some(namespace.into()))
}

/// A socket stays in the namespace in which it was created, so the thread is there for only one system call.
fn inside<T>(namespace: &File, work: impl FnOnce() -> T) -> io::Result<T> {
    let home = home()?;
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
    let output = work();

    if let Err(error) = move_into_link_name_space(home.as_fd(), Some(LinkNameSpaceType::Network)) {
        // The thread would open the sockets of other nodes in this namespace.
        tracing::error!(%error, "failed to leave a network namespace");
        std::process::abort();
    }
    Ok(output)
}

fn home() -> io::Result<File> {
    barque_host::netns::open_netns("thread-self")
}

fn create_socket(is_ipv6: bool, is_datagram: bool) -> io::Result<OwnedFd> {
    let family = if is_ipv6 { AddressFamily::INET6 } else { AddressFamily::INET };
    let kind = if is_datagram { SocketType::DGRAM } else { SocketType::STREAM };
    Ok(rustix::net::socket_with(family, kind, SocketFlags::NONBLOCK | SocketFlags::CLOEXEC, None)?)
}
