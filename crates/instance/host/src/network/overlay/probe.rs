//! Tests whether the other hosts of a task network are reachable over the VXLAN port.
//!
//! The probe is a VXLAN packet that contains an ARP probe (RFC 5227) for the gateway address, which every host
//! owns. The peer's kernel replies through its own overlay, so a reply shows that the port is open in both
//! directions. The probe's source MAC address identifies the peer.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use ipnet::Ipv4Net;
use nix::net::if_::if_nametoindex;
use rustix::net::{AddressFamily, RecvFlags, SocketFlags, SocketType, eth, sockopt};

use super::{PORT, exists, vni};
use crate::NetworkError;
use crate::network::BridgeConfig;
use crate::network::interface::{bridge_name, mac_address, network_of_bridge};
use crate::network::switch::Switch;

/// Number of probes per peer. They span three ARP requests, and hosts send about one ICMP error per second.
const ATTEMPTS: usize = 7;
/// How long to wait for the replies to one round of probes.
const REPLY_TIMEOUT: Duration = Duration::from_millis(500);
/// Interval at which the wait for replies also checks for ICMP errors.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Maximum number of peers that are probed, each with a socket of its own.
const PEERS_MAX: usize = 256;
const VXLAN_HEADER_BYTES: usize = 8;

/// The result of probing one peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerReachability {
    /// The peer replied through the overlay.
    Replied,
    /// The peer returned ICMP "port unreachable", as a host does before its first `awsvpc` task.
    PortClosed,
    /// The probe or its reply was dropped or rejected.
    Unreachable,
}

/// The state of the VXLAN port on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OverlayStatus {
    /// Other software has bound the port.
    PortTaken,
    /// The port is free or used by the task network. Contains the known peers.
    Available(BTreeMap<Ipv4Addr, PeerReachability>),
}

/// Checks the VXLAN port and probes the peers that an agent on this host has recorded.
///
/// # Errors
///
/// Returns an error if a socket or the task network's namespace cannot be opened, for example without root.
pub async fn check_overlay(config: &BridgeConfig) -> Result<OverlayStatus, NetworkError> {
    let lists = peer_lists(config);
    let mut active = Vec::new();
    for (network, _) in &lists {
        if has_overlay(config, *network).await? {
            active.push(*network);
        }
    }
    // Replies arrive on the host's interface to the task network or, before that exists, on the port itself.
    let port = match UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)) {
        Ok(socket) => Some(OwnedFd::from(socket)),
        Err(_) if active.is_empty() => return Ok(OverlayStatus::PortTaken),
        Err(_) => None,
    };
    let current = lists.into_iter().rfind(|(network, _)| port.is_some() || active.contains(network));
    let Some((network, hosts)) = current else { return Ok(OverlayStatus::Available(BTreeMap::new())) };
    let receiver = match port {
        Some(port) => Ok((port, VXLAN_HEADER_BYTES)),
        None => rustix::net::socket_with(
            AddressFamily::PACKET,
            SocketType::RAW,
            SocketFlags::CLOEXEC,
            Some(eth::ARP),
        )
        .map(|socket| (socket, 0)),
    };
    let receiver = receiver.map_err(|errno| NetworkError::Probe(errno.into()))?;
    let senders = open_senders(&hosts).map_err(NetworkError::Probe)?;
    let probed = tokio::task::spawn_blocking(move || probe(network, &senders, &receiver)).await?;
    probed.map(OverlayStatus::Available).map_err(NetworkError::Probe)
}

/// Returns the recorded hosts of each task network, most recently updated last.
fn peer_lists(config: &BridgeConfig) -> Vec<(Ipv4Net, Vec<Ipv4Addr>)> {
    let read = |entry: fs::DirEntry| {
        let network = network_of_bridge(entry.file_name().to_str()?.strip_suffix(".peers")?)?;
        let text = fs::read_to_string(entry.path()).ok()?;
        let hosts: Vec<Ipv4Addr> = text.lines().filter_map(|line| line.parse().ok()).collect();
        Some((entry.metadata().ok()?.modified().ok()?, (network, hosts)))
    };
    let mut lists: Vec<_> =
        fs::read_dir(&config.state).into_iter().flatten().flatten().filter_map(read).collect();
    lists.sort();
    lists.into_iter().map(|(_, list)| list).collect()
}

async fn has_overlay(config: &BridgeConfig, network: Ipv4Net) -> Result<bool, NetworkError> {
    let name = bridge_name(network);
    let switch = Switch::new(&config.state, &name);
    if switch.namespace().is_some() {
        switch.run(|| async { exists().await }).await
    } else {
        // The namespace is not visible if the agent has a mount namespace of its own.
        Ok(if_nametoindex(name.as_str()).is_ok())
    }
}

/// Returns a socket for each peer, bound to this host's registered address, because peers accept no other.
fn open_senders(hosts: &[Ipv4Addr]) -> io::Result<Vec<(Ipv4Addr, UdpSocket)>> {
    let (local, peers): (Vec<Ipv4Addr>, Vec<Ipv4Addr>) =
        hosts.iter().partition(|host| UdpSocket::bind((**host, 0)).is_ok());
    let source = local.first().copied().unwrap_or(Ipv4Addr::UNSPECIFIED);
    let open = |peer: Ipv4Addr| {
        let socket = UdpSocket::bind((source, 0))?;
        socket.set_nonblocking(true).map(|()| (peer, socket))
    };
    peers.into_iter().take(PEERS_MAX).map(open).collect()
}

/// `receiver` is a socket that receives the replies, and the offset of the Ethernet frame in its packets.
fn probe(
    network: Ipv4Net,
    senders: &[(Ipv4Addr, UdpSocket)],
    (receiver, offset): &(OwnedFd, usize),
) -> io::Result<BTreeMap<Ipv4Addr, PeerReachability>> {
    sockopt::set_socket_timeout(receiver, sockopt::Timeout::Recv, Some(POLL_INTERVAL))?;
    // A locally administered prefix that differs between runs, so that concurrent probes do not mix.
    let prefix = [rand::random::<u8>() & 0xf0 | 0x06, rand::random()];
    let mac = |peer: &Ipv4Addr| [&prefix[..], &peer.octets()].concat();
    let mut results = BTreeMap::new();
    for _ in 0..ATTEMPTS {
        for (peer, socket) in senders.iter().filter(|(peer, _)| !results.contains_key(peer)) {
            // A peer to which sending fails stays unreachable.
            let _ = socket.connect((*peer, PORT)).and_then(|()| socket.send(&packet(network, &mac(peer))));
        }
        let deadline = Instant::now() + REPLY_TIMEOUT;
        while results.len() < senders.len() && Instant::now() < deadline {
            let mut buffer = [0_u8; 128];
            let has_packet = rustix::net::recv(receiver, &mut buffer[..], RecvFlags::empty()).is_ok();
            for (peer, socket) in senders {
                if has_packet && buffer[*offset..].starts_with(&mac(peer)) {
                    results.insert(*peer, PeerReachability::Replied);
                } else if socket
                    .take_error()?
                    .is_some_and(|error| error.kind() == ErrorKind::ConnectionRefused)
                {
                    results.insert(*peer, PeerReachability::PortClosed);
                }
            }
        }
    }
    let result = |peer| results.get(peer).copied().unwrap_or(PeerReachability::Unreachable);
    Ok(senders.iter().map(|(peer, _)| (*peer, result(peer))).collect())
}

/// Builds a VXLAN packet with an ARP probe from `source_mac` for the network's gateway.
fn packet(network: Ipv4Net, source_mac: &[u8]) -> Vec<u8> {
    let gateway = network.hosts().next().unwrap_or(network.network());
    let parts: [&[u8]; 9] = [
        &[0x08, 0, 0, 0],
        &(vni(network) << 8).to_be_bytes(),
        &mac_address(gateway),
        source_mac,
        // The EtherType, then the header of an ARP request for IPv4 over Ethernet.
        &[0x08, 0x06, 0, 1, 0x08, 0, 6, 4, 0, 1],
        source_mac,
        &Ipv4Addr::UNSPECIFIED.octets(),
        &[0; 6],
        &gateway.octets(),
    ];
    parts.concat()
}
