//! The userspace proxy that forwards published ports into a container. The shim forks it as a separate
//! process, which dies with the shim.
//!
//! It needs no packet filter or external binary, and a busy port never delays the shim. The trade-off is that
//! the container sees the bridge's address as the peer address.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::sync::Arc;
use std::time::Duration;

use barque_host::host_ports::BoundPort;
use nix::sched::{CloneFlags, setns};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::fork;

/// Maximum number of concurrent connections per port. Further connections wait in the listen backlog.
const CONNECTIONS_MAX: usize = 4096;
/// Maximum number of tracked peers per UDP port.
const UDP_PEERS_MAX: usize = 1024;
/// Idle time after which a UDP peer is evicted.
const UDP_IDLE_TIMEOUT: Duration = Duration::from_secs(90);
/// Timeout for connecting to the container.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const DATAGRAM_BYTES_MAX: usize = 65_536;

/// Starts the process that forwards `ports` to their targets. It connects from `network`, if given, while the
/// listening sockets stay in the namespace where they were bound.
///
/// # Errors
///
/// Returns an error if the fork fails.
pub(super) fn spawn(
    ports: &[(SocketAddr, &BoundPort)],
    network: Option<&File>,
) -> io::Result<rustix::process::Pid> {
    let parent = rustix::process::getpid();
    fork::fork(|| {
        let _ = rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL));
        // The parent may have died before the death signal was set.
        if rustix::process::getppid() != Some(parent) {
            return 1;
        }
        if network.is_some_and(|network| setns(network.as_fd(), CloneFlags::CLONE_NEWNET).is_err()) {
            return 1;
        }
        let keep: BTreeSet<RawFd> = ports
            .iter()
            .map(|(_, bound)| match bound {
                BoundPort::Tcp(listener) => listener.as_raw_fd(),
                BoundPort::Udp(socket) => socket.as_raw_fd(),
            })
            .collect();
        fork::close_all_but(&keep);
        i32::from(run(ports).is_err())
    })
}

fn run(ports: &[(SocketAddr, &BoundPort)]) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut tasks = JoinSet::new();
        for (target, bound) in ports {
            let target = *target;
            match bound {
                BoundPort::Tcp(listener) => {
                    let listener = listener.try_clone()?;
                    listener.set_nonblocking(true)?;
                    tasks.spawn(forward_tcp(TcpListener::from_std(listener)?, target));
                }
                BoundPort::Udp(socket) => {
                    let socket = socket.try_clone()?;
                    socket.set_nonblocking(true)?;
                    tasks.spawn(forward_udp(Arc::new(UdpSocket::from_std(socket)?), target));
                }
            }
        }
        // These tasks end only on failure, after which the shim restarts this process.
        match tasks.join_next().await {
            Some(Ok(result)) => result,
            Some(Err(err)) => Err(io::Error::other(err)),
            None => Ok(()),
        }
    })
}

async fn forward_tcp(listener: TcpListener, target: SocketAddr) -> io::Result<()> {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut connections = JoinSet::new();
    loop {
        let Ok(permit) = permits.clone().acquire_owned().await else { return Ok(()) };
        let mut client = tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((client, _peer)) => client,
                Err(_) => {
                    // Probably out of descriptors; retry after some have been closed.
                    tokio::time::sleep(Duration::from_millis(20)).await;
                    continue;
                }
            },
            Some(_) = connections.join_next() => continue,
        };
        connections.spawn(async move {
            let _permit = permit;
            if let Ok(Ok(mut server)) =
                tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(target)).await
            {
                let _ = client.set_nodelay(true);
                let _ = server.set_nodelay(true);
                // Connection errors concern only the two peers.
                let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
            }
        });
    }
}

async fn forward_udp(socket: Arc<UdpSocket>, target: SocketAddr) -> io::Result<()> {
    let mut peers: BTreeMap<SocketAddr, Arc<UdpSocket>> = BTreeMap::new();
    let mut reply_tasks: JoinSet<SocketAddr> = JoinSet::new();
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        let (length, peer) = tokio::select! {
            received = socket.recv_from(&mut buffer) => match received {
                Ok(received) => received,
                // The error is an ICMP response to an earlier reply.
                Err(_) => continue,
            },
            Some(Ok(idle_peer)) = reply_tasks.join_next() => {
                peers.remove(&idle_peer);
                continue;
            }
        };
        let upstream = match peers.get(&peer) {
            Some(upstream) => upstream.clone(),
            None if peers.len() >= UDP_PEERS_MAX => continue,
            None => {
                let upstream = Arc::new(UdpSocket::bind("0.0.0.0:0").await?);
                upstream.connect(target).await?;
                peers.insert(peer, upstream.clone());
                reply_tasks.spawn(forward_replies(socket.clone(), upstream.clone(), peer));
                upstream
            }
        };
        let _ = upstream.send(&buffer[..length]).await;
    }
}

/// Forwards a container's datagrams back to one peer until the idle timeout.
async fn forward_replies(socket: Arc<UdpSocket>, upstream: Arc<UdpSocket>, peer: SocketAddr) -> SocketAddr {
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    while let Ok(received) = tokio::time::timeout(UDP_IDLE_TIMEOUT, upstream.recv(&mut buffer)).await {
        if let Ok(length) = received {
            let _ = socket.send_to(&buffer[..length], peer).await;
        }
    }
    peer
}
