//! Binds host ports before a container starts, so that a conflict fails the start, and adds them to the
//! kernel's NAT table. The sockets reserve the ports even if NAT diverts all their traffic.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddrV4};

use barque_host::host_ports::{self, BoundPort};
use barque_host::network::{PortForward, PortNat, Publication};
use rustix::net::RecvFlags;

use super::log_line;
use crate::layout::Port;

/// More datagrams than fit in a default receive buffer. The bound keeps a flood from blocking the shim.
const DISCARDED_DATAGRAMS_MAX: u32 = 1024;

/// A published port or port range, with one socket per port.
pub(super) type BoundRange = (Port, Vec<BoundPort>);

/// A failure to bind a host port. Addresses have the form `0.0.0.0:80/tcp`.
#[derive(Debug, thiserror::Error)]
pub(super) enum PortError {
    #[error("port is already allocated: {address} is in use on this host")]
    InUse { address: String },
    #[error(
        "failed to listen on {address}: {source}; without root, ports start at sysctl net.ipv4.ip_unprivileged_port_start"
    )]
    Privileged { address: String, source: io::Error },
    #[error("failed to listen on {address}: {source}")]
    Listen { address: String, source: io::Error },
    #[error("no free {protocol} port between {first} and {last} on this host")]
    Exhausted { protocol: &'static str, first: u16, last: u16 },
    #[error("{count} contiguous {protocol} ports are unavailable between {first} and {last} on this host")]
    NoContiguousRange { count: u16, protocol: &'static str, first: u16, last: u16 },
}

/// Binds all requested ports. A host port of 0 is assigned a free port between `first` and `last` that is
/// not in `excluded`.
///
/// # Errors
///
/// Returns an error that names the port or range that could not be bound.
pub(super) fn bind(
    requested: &[Port],
    (first, last): (u16, u16),
    excluded: &[u16],
) -> Result<Vec<BoundRange>, PortError> {
    requested.iter().map(|port| bind_range(port, first, last, excluded)).collect()
}

fn bind_range(requested: &Port, first: u16, last: u16, excluded: &[u16]) -> Result<BoundRange, PortError> {
    let Port { bind_ip, host_port, port_count, udp, .. } = *requested;
    let protocol = if udp { "udp" } else { "tcp" };
    if host_port != 0 {
        let ports = (0..port_count).map(|offset| host_port.saturating_add(offset));
        let bound = ports.map(|port| host_ports::bind(udp, bind_ip, port).map_err(|err| (port, err)));
        let bound = bound.collect::<Result<_, _>>().map_err(|(port, source)| {
            let address = format!("{bind_ip}:{port}/{protocol}");
            if source.kind() == ErrorKind::AddrInUse {
                PortError::InUse { address }
            } else if source.kind() == ErrorKind::PermissionDenied {
                PortError::Privileged { address, source }
            } else {
                PortError::Listen { address, source }
            }
        })?;
        return Ok((*requested, bound));
    }
    let allocated =
        host_ports::bind_dynamic(udp, bind_ip, port_count, (first, last), |port| !excluded.contains(&port));
    let (host_port, bound) = allocated.ok_or(match port_count {
        1 => PortError::Exhausted { protocol, first, last },
        count => PortError::NoContiguousRange { count, protocol, first, last },
    })?;
    Ok((Port { host_port, ..*requested }, bound))
}

/// Returns each single port of the container at `ip`, with its socket.
pub(super) fn forwards(
    ip: Ipv4Addr,
    bound: &[BoundRange],
) -> impl Iterator<Item = (PortForward, &BoundPort)> {
    bound.iter().flat_map(move |(port, sockets)| {
        sockets.iter().zip(0..port.port_count).map(move |(socket, offset)| {
            let host = SocketAddrV4::new(port.bind_ip, port.host_port.saturating_add(offset));
            let target = SocketAddrV4::new(ip, port.container_port.saturating_add(offset));
            (PortForward { udp: port.udp, host, target }, socket)
        })
    })
}

/// Adds the ports to the NAT table. If that fails, the proxy serves all clients.
pub(super) fn publish(nat: Option<&PortNat>, ip: Ipv4Addr, bound: &[BoundRange]) -> Option<Publication> {
    let nat = nat.filter(|_| !bound.is_empty())?.clone();
    let published = nat.publish(ip, forwards(ip, bound).map(|(forward, _)| forward).collect());
    let publication =
        published.inspect_err(|err| log_line(&format!("{err}; using the userspace proxy"))).ok()?;
    // If the proxy replied to a datagram that arrived before the rules, that client would bypass NAT.
    for (_, socket) in forwards(ip, bound).filter(|(forward, _)| forward.udp) {
        let discard = |_| rustix::net::recv(socket, &mut [0_u8; 1], RecvFlags::DONTWAIT).is_ok();
        (0..DISCARDED_DATAGRAMS_MAX).all(discard);
    }
    Some(publication)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    fn port(host_port: u16, udp: bool) -> Port {
        Port { bind_ip: Ipv4Addr::LOCALHOST, container_port: 80, host_port, port_count: 1, udp }
    }

    #[test]
    fn excluded_ports_are_not_allocated() {
        let excluded = Vec::from_iter(40_000..=40_099);
        let result = bind(&[port(0, false)], (40_000, 40_099), &excluded);
        assert!(matches!(result, Err(PortError::Exhausted { .. })));
    }

    #[test]
    fn error_names_port_in_use() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let number = taken.local_addr().unwrap().port();
        let err = bind(&[port(number, false)], (1, 1), &[]).unwrap_err().to_string();
        assert_eq!(err, format!("port is already allocated: 127.0.0.1:{number}/tcp is in use on this host"));
        bind(&[port(number, true)], (1, 1), &[]).unwrap();
    }

    #[test]
    fn dynamic_ports_are_distinct_until_range_is_exhausted() {
        // Find two adjacent ports that are currently free.
        let range = (40_000..60_000u16)
            .step_by(7)
            .find(|port| {
                (*port..=port + 1).all(|port| host_ports::bind(false, Ipv4Addr::LOCALHOST, port).is_ok())
            })
            .map(|port| (port, port + 1))
            .unwrap();
        let two = bind(&[port(0, false), port(0, false)], range, &[]).unwrap();
        let mut numbers: Vec<u16> = two.iter().map(|(port, _)| port.host_port).collect();
        numbers.sort_unstable();
        assert_eq!(numbers, [range.0, range.1]);
        let err = bind(&[port(0, false)], range, &[]).unwrap_err().to_string();
        assert!(err.contains("no free tcp port"), "{err}");
    }
}
