//! The userspace proxy that forwards published ports into a container. The shim forks it as a separate
//! process, which dies with the shim, so that a busy port never delays the shim.
//!
//! It serves the clients that kernel NAT does not: IPv6 clients, all clients in rootless mode, and those that
//! connect while the host's firewall lacks the NAT rules. The container sees the bridge's address as their
//! address.

mod tcp;
mod udp;

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::time::Duration;

use barque_host::host_ports::BoundPort;
use nix::sched::{CloneFlags, setns};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::process::{Pid, Signal};
use tokio::net::{TcpListener, UdpSocket};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;

use super::child::Child;
use super::fork;
use tcp::Connections;

/// Timeout for the proxy to release its ports.
const STOP_TIMEOUT: Timespec = Timespec { tv_sec: 3, tv_nsec: 0 };
/// Timeout for clients to receive what a container sent before it exited.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(120);
/// The descriptor limit that the proxy requests: the kernel's default for `fs.nr_open`.
const DESCRIPTORS_MAX: u64 = 1 << 20;
/// Maximum number of UDP flows per container. Each takes one of about 28,000 ephemeral ports.
const UDP_FLOWS_MAX: usize = 16_384;
/// The number of flows that a UDP port may have however many ports share the maximum.
const UDP_FLOWS_PER_PORT_MIN: usize = 16;

/// Starts the process that forwards `ports` to their targets. It connects from `network`, if given, while the
/// listening sockets stay in the namespace where they were bound.
///
/// # Errors
///
/// Returns an error if the fork fails.
pub(super) fn spawn(ports: &[(SocketAddr, &BoundPort)], network: Option<&File>) -> io::Result<Pid> {
    let parent = rustix::process::getpid();
    fork::fork(|| {
        let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
        // The parent may have died before the death signal was set.
        if rustix::process::getppid() != Some(parent) {
            return 1;
        }
        if network.is_some_and(|network| setns(network.as_fd(), CloneFlags::CLONE_NEWNET).is_err()) {
            return 1;
        }
        let keep: BTreeSet<RawFd> = ports.iter().map(|(_, bound)| bound.as_fd().as_raw_fd()).collect();
        fork::close_all_but(&keep);
        i32::from(run(ports).is_err())
    })
}

/// Stops the proxy of an exited container and waits until it has released the ports. A detached process
/// finishes the open connections.
pub(super) fn stop(proxy: &Child) {
    let _ = rustix::process::kill_process(proxy.pid, Signal::TERM);
    let _ =
        rustix::event::poll(&mut [PollFd::from_borrowed_fd(proxy.fd(), PollFlags::IN)], Some(&STOP_TIMEOUT));
    proxy.kill_and_reap();
}

fn run(ports: &[(SocketAddr, &BoundPort)]) -> io::Result<()> {
    let descriptors = raise_descriptor_limit()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let connections = Connections::default();
    let mut terminate = runtime.block_on(async {
        let mut terminate = signal(SignalKind::terminate())?;
        let mut listeners = listen(ports, &connections, descriptors)?;
        tokio::select! {
            _ = terminate.recv() => {}
            // The shim restarts this process.
            _ = listeners.join_next() => return Err(io::Error::other("a listener has panicked")),
        }
        // Forward the container's last datagrams.
        tokio::task::yield_now().await;
        listeners.shutdown().await;
        Ok(terminate)
    })?;
    if !connections.is_empty() {
        // The child has no death signal, so it also outlives the shim.
        fork::fork(|| {
            runtime.block_on(async {
                tokio::select! {
                    _ = tokio::time::timeout(DRAIN_TIMEOUT, connections.drain()) => 0,
                    _ = terminate.recv() => 1,
                }
            })
        })?;
    }
    // Dropping the runtime would remove the connections from the epoll instance that the child shares.
    std::process::exit(0)
}

/// Starts one task per port. Each owns this process's only descriptor of its socket.
fn listen(
    ports: &[(SocketAddr, &BoundPort)],
    connections: &Connections,
    descriptors: usize,
) -> io::Result<JoinSet<()>> {
    let udp_ports = ports.iter().filter(|(_, bound)| matches!(bound, BoundPort::Udp(_))).count();
    let flows_max = (UDP_FLOWS_MAX.min(descriptors / 2) / udp_ports.max(1)).max(UDP_FLOWS_PER_PORT_MIN);
    let mut listeners = JoinSet::new();
    for (target, bound) in ports {
        let socket = bound.as_fd().try_clone_to_owned()?;
        // This process exits without dropping the original.
        nix::unistd::close(bound.as_fd().as_raw_fd())?;
        rustix::io::ioctl_fionbio(&socket, true)?;
        match bound {
            BoundPort::Tcp(_) => listeners.spawn(tcp::serve(
                TcpListener::from_std(socket.into())?,
                *target,
                connections.clone(),
            )),
            BoundPort::Udp(_) => {
                listeners.spawn(udp::serve(UdpSocket::from_std(socket.into())?, *target, flows_max))
            }
        };
    }
    Ok(listeners)
}

/// Raises the descriptor limit as far as this process may, and returns it.
fn raise_descriptor_limit() -> io::Result<usize> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    let raise = |limit: u64| setrlimit(Resource::RLIMIT_NOFILE, limit, limit);
    let _ = raise(hard.max(DESCRIPTORS_MAX)).or_else(|_| raise(hard));
    Ok(usize::try_from(getrlimit(Resource::RLIMIT_NOFILE)?.0).unwrap_or(usize::MAX))
}
