//! The addresses at which a container reaches its agent, and the sockets that a runtime opens there.

use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, UdpSocket};

use crate::ContainerId;

/// Where a container finds its agent.
pub const DOOR: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(169, 254, 170, 2), 51_679);

/// Where a container asks for names.
pub const NAMES: SocketAddrV4 = SocketAddrV4::new(*DOOR.ip(), 53);

/// The door of one network. That lives as long as the listener: drop it when the container has ended, or all that share it.
#[derive(Debug)]
pub struct Door {
    /// Whose it is; of those that share it the first that was started.
    pub container: ContainerId,
    /// Whether all containers of its task come through it.
    pub is_shared: bool,
    /// Where its requests come in: at [`DOOR`], and from port 80 of that address if the kernel leads it there.
    pub listeners: Vec<TcpListener>,
    /// The container's addresses beside loopback.
    pub addresses: Vec<Ipv4Addr>,
    /// Where questions for names come in, if the container asks here.
    pub names: Option<NameSockets>,
}

/// Where questions for names come in.
#[derive(Debug)]
pub struct NameSockets {
    /// One question and one answer in a packet.
    pub udp: UdpSocket,
    /// For long answers.
    pub tcp: TcpListener,
    /// Where the container reaches this machine, if it reaches anybody.
    pub machine: Option<Ipv4Addr>,
}
