//! Carries published ports into a container: a process of its own, forked by the shim, that dies with it.
//!
//! It needs no packet filter and no program, and the busiest port never delays the shim. The price: the container
//! sees the bridge's address as its peer.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::sync::Arc;
use std::time::Duration;

use barque_host::host_ports::Bound;
use nix::sched::{CloneFlags, setns};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::fork;

/// Connections carried at once per port; more wait in the kernel's queue.
const CONNECTIONS_MAX: usize = 4096;
/// Peers of a UDP port remembered at once.
const UDP_PEERS_MAX: usize = 1024;
/// A peer of a UDP port is forgotten after this silence.
const UDP_IDLE: Duration = Duration::from_secs(90);
/// A container that does not even refuse a connection within this has none.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const DATAGRAM_BYTES_MAX: usize = 65_536;

/// Starts the process that carries `ports` to their targets, which are in `network` if it is not this process's own.
/// The ports stay where they were bound.
///
/// # Errors
/// If no process can be made.
pub(super) fn spawn(
    ports: &[(SocketAddr, &Bound)],
    network: Option<&File>,
) -> io::Result<rustix::process::Pid> {
    let parent = rustix::process::getpid();
    fork::fork(|| {
        let _ = rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL));
        // The parent may have died before the line above.
        if rustix::process::getppid() != Some(parent) {
            return 1;
        }
        if network.is_some_and(|network| setns(network.as_fd(), CloneFlags::CLONE_NEWNET).is_err()) {
            return 1;
        }
        let keep: BTreeSet<RawFd> = ports
            .iter()
            .map(|(_, bound)| match bound {
                Bound::Tcp(listener) => listener.as_raw_fd(),
                Bound::Udp(socket) => socket.as_raw_fd(),
            })
            .collect();
        fork::close_all_but(&keep);
        i32::from(run(ports).is_err())
    })
}

fn run(ports: &[(SocketAddr, &Bound)]) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut tasks = JoinSet::new();
        for (target, bound) in ports {
            let target = *target;
            match bound {
                Bound::Tcp(listener) => {
                    let listener = listener.try_clone()?;
                    listener.set_nonblocking(true)?;
                    tasks.spawn(carry_tcp(TcpListener::from_std(listener)?, target));
                }
                Bound::Udp(socket) => {
                    let socket = socket.try_clone()?;
                    socket.set_nonblocking(true)?;
                    tasks.spawn(carry_udp(Arc::new(UdpSocket::from_std(socket)?), target));
                }
            }
        }
        // None ends but by a failure; the shim then starts this process anew.
        match tasks.join_next().await {
            Some(Ok(result)) => result,
            Some(Err(err)) => Err(io::Error::other(err)),
            None => Ok(()),
        }
    })
}

async fn carry_tcp(listener: TcpListener, target: SocketAddr) -> io::Result<()> {
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut connections = JoinSet::new();
    loop {
        let Ok(place) = places.clone().acquire_owned().await else { return Ok(()) };
        let mut client = tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((client, _peer)) => client,
                Err(_) => {
                    // Out of descriptors: some will be free again.
                    tokio::time::sleep(Duration::from_millis(20)).await;
                    continue;
                }
            },
            Some(_) = connections.join_next() => continue,
        };
        connections.spawn(async move {
            let _place = place;
            if let Ok(Ok(mut server)) =
                tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(target)).await
            {
                let _ = client.set_nodelay(true);
                let _ = server.set_nodelay(true);
                // A broken connection is the peers' matter.
                let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
            }
        });
    }
}

async fn carry_udp(socket: Arc<UdpSocket>, target: SocketAddr) -> io::Result<()> {
    let mut peers: BTreeMap<SocketAddr, Arc<UdpSocket>> = BTreeMap::new();
    let mut answers: JoinSet<SocketAddr> = JoinSet::new();
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        let (length, peer) = tokio::select! {
            received = socket.recv_from(&mut buffer) => match received {
                Ok(received) => received,
                // An earlier answer was not welcome.
                Err(_) => continue,
            },
            Some(Ok(silent)) = answers.join_next() => {
                peers.remove(&silent);
                continue;
            }
        };
        let inner = match peers.get(&peer) {
            Some(inner) => inner.clone(),
            None if peers.len() >= UDP_PEERS_MAX => continue,
            None => {
                let inner = Arc::new(UdpSocket::bind("0.0.0.0:0").await?);
                inner.connect(target).await?;
                peers.insert(peer, inner.clone());
                answers.spawn(answer(socket.clone(), inner.clone(), peer));
                inner
            }
        };
        let _ = inner.send(&buffer[..length]).await;
    }
}

/// Carries a container's datagrams back to one peer, until there are none for a while.
async fn answer(socket: Arc<UdpSocket>, inner: Arc<UdpSocket>, peer: SocketAddr) -> SocketAddr {
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    while let Ok(received) = tokio::time::timeout(UDP_IDLE, inner.recv(&mut buffer)).await {
        if let Ok(length) = received {
            let _ = socket.send_to(&buffer[..length], peer).await;
        }
    }
    peer
}
