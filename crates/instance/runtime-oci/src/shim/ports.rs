//! Binds host ports before a container starts, so that a conflict fails the start.

use std::io::{self, ErrorKind};

use barque_host::host_ports::{self, BoundPort};

use crate::layout::Port;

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

/// Binds all requested ports. A host port of 0 is assigned a free port between `first` and `last`.
///
/// # Errors
///
/// Returns an error that names the port or range that could not be bound.
pub(super) fn bind(requested: &[Port], (first, last): (u16, u16)) -> Result<Vec<BoundRange>, PortError> {
    requested.iter().map(|port| bind_range(port, first, last)).collect()
}

fn bind_range(requested: &Port, first: u16, last: u16) -> Result<BoundRange, PortError> {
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
    let allocated = host_ports::allocate_range(port_count, (first, last), |port| {
        host_ports::bind(udp, bind_ip, port).ok()
    });
    let (host_port, bound) = allocated.ok_or(match port_count {
        1 => PortError::Exhausted { protocol, first, last },
        count => PortError::NoContiguousRange { count, protocol, first, last },
    })?;
    Ok((Port { host_port, ..*requested }, bound))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, TcpListener};

    fn port(host_port: u16, udp: bool) -> Port {
        Port { bind_ip: Ipv4Addr::LOCALHOST, container_port: 80, host_port, port_count: 1, udp }
    }

    #[test]
    fn error_names_port_in_use() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let number = taken.local_addr().unwrap().port();
        let err = bind(&[port(number, false)], (1, 1)).unwrap_err().to_string();
        assert_eq!(err, format!("port is already allocated: 127.0.0.1:{number}/tcp is in use on this host"));
        bind(&[port(number, true)], (1, 1)).unwrap();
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
        let two = bind(&[port(0, false), port(0, false)], range).unwrap();
        let mut numbers: Vec<u16> = two.iter().map(|(port, _)| port.host_port).collect();
        numbers.sort_unstable();
        assert_eq!(numbers, [range.0, range.1]);
        let err = bind(&[port(0, false)], range).unwrap_err().to_string();
        assert!(err.contains("no free tcp port"), "{err}");
    }
}
