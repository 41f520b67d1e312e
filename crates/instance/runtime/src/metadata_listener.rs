//! The addresses at which a container reaches its agent, and the sockets that a runtime opens there.

use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, UdpSocket};

use crate::ContainerId;

/// The address at which a container reaches its agent.
pub const METADATA_ADDR: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(169, 254, 170, 2), 51_679);

/// The address to which a container sends DNS queries.
pub const DNS_ADDR: SocketAddrV4 = SocketAddrV4::new(*METADATA_ADDR.ip(), 53);

/// The metadata listener of one network namespace. It keeps the namespace alive, so drop it once all
/// containers in the namespace have exited.
#[derive(Debug)]
pub struct MetadataListener {
    /// The owning container or, for a shared namespace, the first container that started.
    pub container: ContainerId,
    /// Whether all containers of the task share this listener.
    pub is_shared: bool,
    /// Sockets that accept requests: one at [`METADATA_ADDR`], and one for port 80 of that address if the
    /// kernel supports the redirect.
    pub listeners: Vec<TcpListener>,
    /// The container's non-loopback addresses.
    pub addresses: Vec<Ipv4Addr>,
    /// DNS sockets, if the container uses the agent for DNS.
    pub dns: Option<DnsSockets>,
}

/// Sockets that receive a container's DNS queries.
#[derive(Debug)]
pub struct DnsSockets {
    /// Socket for queries over UDP.
    pub udp: UdpSocket,
    /// Listener for queries over TCP, used for large responses.
    pub tcp: TcpListener,
    /// The address at which the container reaches this host, if it has a default route.
    pub host_address: Option<Ipv4Addr>,
}
