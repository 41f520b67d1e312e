//! The metadata listener through which a container reaches its agent. Each network namespace has its own, at
//! the same address.
//!
//! The listener is bound to loopback inside the container's network namespace, so no other workload can
//! connect and the listener identifies the caller. Containers on the host network share one listener
//! ([`HostMetadataListener`]), which cannot identify the caller.
//!
//! The listener uses a dedicated port so that a container can serve on port 80. Packet rules also redirect
//! port 80 of the same address, where the Amazon ECS agent listens, to the agent (see the `port_80` module).
//!
//! DNS queries must use port 53. A task that serves on that port itself gets no DNS listener.

mod host;
mod port_80;

pub use host::HostMetadataListener;
pub use port_80::is_redirect_supported as supports_port_80_redirect;

use std::fs;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4, TcpListener, UdpSocket};

use barque_runtime::{
    ContainerId, ContainerState, DNS_ADDR, DnsSockets, METADATA_ADDR, MetadataListener, ObservedContainer,
};
use parking_lot::Mutex;
use rtnetlink::Handle;
use tokio::net::TcpSocket;
use tokio::sync::mpsc;

use crate::NetworkError;
use crate::netns::{
    LOOPBACK, addresses, existing_index, ignore_exists, is_current_netns, netlink, open_netns,
    run_in_netns_of,
};

/// Capacity of the channel that delivers new listeners to the server.
const CHANNEL_CAPACITY: usize = 1024;
/// TCP listen backlog.
const BACKLOG: u32 = 128;

/// Options for opening a metadata listener.
#[derive(Debug, Clone, Copy, Default)]
pub struct ListenerOptions {
    /// Whether all containers of the task share the listener.
    pub is_shared: bool,
    /// Whether to open DNS sockets as well.
    pub has_dns: bool,
}

/// Opens metadata listeners and passes them to the subscriber. Without a subscriber, none are opened.
#[derive(Debug, Default)]
pub struct MetadataListeners {
    subscriber: Mutex<Option<mpsc::Sender<MetadataListener>>>,
}

impl MetadataListeners {
    /// Returns a channel that receives all listeners opened from now on.
    pub fn subscribe(&self) -> mpsc::Receiver<MetadataListener> {
        let (sender, receiver) = mpsc::channel(CHANNEL_CAPACITY);
        *self.subscriber.lock() = Some(sender);
        receiver
    }

    /// Returns whether there is a subscriber.
    pub fn has_subscriber(&self) -> bool {
        self.subscriber.lock().as_ref().is_some_and(|subscriber| !subscriber.is_closed())
    }

    /// Reopens the listener of a running container, which was closed with the previous subscriber.
    pub async fn open_running(&self, container: &ObservedContainer, options: ListenerOptions) {
        if let ContainerState::Running { pid, .. } = container.state {
            self.open(&container.id, pid, options).await;
        }
    }

    /// Opens the listener of a container whose init process is `pid`. A failure affects at most that
    /// container, so it is logged and the container still runs. In a shared namespace, the listener opened
    /// for the first container is kept.
    pub async fn open(&self, container: &ContainerId, pid: u32, options: ListenerOptions) {
        let subscriber = self.subscriber.lock().clone();
        let Some(subscriber) = subscriber.filter(|_| has_own_network(pid)) else { return };
        match run_in_netns_of(pid, move || listen(options)).await {
            Ok(None) => {}
            Ok(Some((listeners, addresses, dns))) => {
                let is_shared = options.is_shared;
                let listener =
                    MetadataListener { container: container.clone(), is_shared, listeners, addresses, dns };
                // If the subscriber is gone, all listeners are closed anyway.
                let _ = subscriber.send(listener).await;
            }
            Err(error) => {
                tracing::warn!(%container, %error, "failed to open the metadata listener; the container cannot reach its agent")
            }
        }
    }
}

type BoundSockets = (Vec<TcpListener>, Vec<Ipv4Addr>, Option<DnsSockets>);

/// Binds the sockets. Returns `None` if they are already bound for another container in the same namespace.
async fn listen(ways: ListenerOptions) -> Result<Option<BoundSockets>, NetworkError> {
    let handle = netlink()?;
    let local_addresses = own_addresses(&handle).await?;
    add_metadata_address(&handle).await?;
    let listener = match listen_at(METADATA_ADDR.port()) {
        Err(err) if ways.is_shared && err.kind() == ErrorKind::AddrInUse => return Ok(None),
        listening => listening.map_err(|source| NetworkError::Listen { address: METADATA_ADDR, source })?,
    };
    let dns = ways.has_dns.then(bind_dns).transpose().unwrap_or_else(|error| {
        // The sockets that an earlier agent has bound reach this one through its standby.
        if error.kind() != ErrorKind::AddrInUse {
            tracing::warn!(%error, "failed to open the DNS listener; the container cannot resolve service names");
        }
        None
    });
    Ok(Some(([Some(listener), port_80::listen()].into_iter().flatten().collect(), local_addresses, dns)))
}

/// Returns the addresses in a process's network namespace, excluding loopback and the metadata address. The
/// result is empty if the namespace cannot be inspected.
pub async fn addresses_of(pid: u32) -> Vec<Ipv4Addr> {
    run_in_netns_of(pid, || async { own_addresses(&netlink()?).await }).await.unwrap_or_default()
}

async fn own_addresses(handle: &Handle) -> Result<Vec<Ipv4Addr>, NetworkError> {
    let mut local_addresses = addresses(handle).await?;
    local_addresses.retain(|address| !address.is_loopback() && address != METADATA_ADDR.ip());
    Ok(local_addresses)
}

/// Adds the metadata address to the network namespace of this thread.
async fn add_metadata_address(handle: &Handle) -> Result<(), NetworkError> {
    let loopback = existing_index(handle, LOOPBACK).await?;
    ignore_exists(handle.address().add(loopback, IpAddr::V4(*METADATA_ADDR.ip()), 32).execute().await)
        .map_err(NetworkError::netlink(format!("add address {}", METADATA_ADDR.ip())))
}

/// Listens on the metadata address in the network namespace of this thread. The socket is bound to the
/// loopback device, because Linux would otherwise accept packets that neighbours send to this address.
fn listen_at(port: u16) -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind_device(Some(LOOPBACK.as_bytes()))?;
    socket.bind(SocketAddrV4::new(*METADATA_ADDR.ip(), port).into())?;
    socket.listen(BACKLOG)?.into_std()
}

fn bind_dns() -> io::Result<DnsSockets> {
    let udp = UdpSocket::bind(DNS_ADDR)?;
    let tcp = TcpListener::bind(DNS_ADDR)?;
    udp.set_nonblocking(true)?;
    tcp.set_nonblocking(true)?;
    // `thread-self` refers to this thread, which is in the container's network namespace.
    let host_address = gateway(&fs::read_to_string("/proc/thread-self/net/route")?);
    Ok(DnsSockets { udp, tcp, host_address })
}

/// Returns the default gateway from a kernel routing table, which prints addresses as hexadecimal numbers in
/// host byte order.
fn gateway(routes: &str) -> Option<Ipv4Addr> {
    let mut routes = routes.lines().map(|line| line.split_whitespace().skip(1));
    let gateway = routes.find_map(|mut route| (route.next()? == "00000000").then(|| route.next())?)?;
    Some(Ipv4Addr::from(u32::from_str_radix(gateway, 16).ok()?.to_ne_bytes()))
}

/// Returns whether the process is in a different network namespace than this one. Returns `false` if it has
/// exited or belongs to another user.
fn has_own_network(pid: u32) -> bool {
    open_netns(pid).and_then(|network| is_current_netns(&network)).is_ok_and(|is_ours| !is_ours)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_default_gateway() {
        let number = u32::from_ne_bytes([10, 177, 0, 1]);
        let head = "Iface\tDestination\tGateway \tFlags\n";
        let local_addresses = "eth0\t0000B10A\t00000000\t0001\n";
        assert_eq!(gateway(&format!("{head}{local_addresses}")), None);
        let routes = format!("{head}{local_addresses}eth0\t00000000\t{number:08X}\t0003\n");
        assert_eq!(gateway(&routes), Some(Ipv4Addr::new(10, 177, 0, 1)));
    }
}
