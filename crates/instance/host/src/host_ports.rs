//! Host port allocation. A port's availability is tested by binding it.

use std::fs;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rand::Rng;
use rustix::net::{AddressFamily, Shutdown, SocketFlags, SocketType, socket_with, sockopt};

/// The dynamic port range used if the kernel's range cannot be read.
const DYNAMIC_PORTS: (u16, u16) = (49_153, 65_535);

/// A bound host port.
#[derive(Debug)]
pub enum BoundPort {
    Tcp(TcpListener),
    Udp(UdpSocket),
}

impl BoundPort {
    /// Lets another process listen on the port, provided that it sets `SO_REUSEADDR`.
    ///
    /// While the returned socket is open, the kernel does not choose the port for an outgoing connection, and
    /// [`bind_dynamic`] avoids it. UDP has no such state, so a UDP port is released.
    #[must_use]
    pub fn hand_over(self) -> Option<OwnedFd> {
        let Self::Tcp(listener) = self else { return None };

        // The socket stops listening, but stays bound.
        rustix::net::shutdown(&listener, Shutdown::Read).ok()?;
        Some(listener.into())
    }
}

impl AsFd for BoundPort {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Tcp(listener) => listener.as_fd(),
            Self::Udp(socket) => socket.as_fd(),
        }
    }
}

/// Binds a host port. The unspecified address includes the host's IPv6 addresses, if the kernel has IPv6.
pub fn bind(udp: bool, ip: Ipv4Addr, port: u16) -> std::io::Result<BoundPort> {
    bind_with(udp, ip, port, Sharing::NoListener)
}

/// Binds `count` contiguous ports in the inclusive `range` that `is_allowed` accepts. Returns the first port and
/// the sockets, or `None` if there are no such ports.
pub fn bind_dynamic(
    udp: bool,
    ip: Ipv4Addr,
    count: u16,
    range: (u16, u16),
    is_allowed: impl Fn(u16) -> bool,
) -> Option<(u16, Vec<BoundPort>)> {
    // A port that another agent is handing over looks like one with closing connections. A small range may have
    // only the latter, so such ports are the last resort.
    [Sharing::NoSocket, Sharing::NoListener].into_iter().find_map(|sharing| {
        allocate_range(count, range, |port| is_allowed(port).then(|| bind_with(udp, ip, port, sharing))?.ok())
    })
}

/// The condition under which a TCP port counts as free.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sharing {
    NoSocket,
    /// Connections of the port's previous owner may still be open.
    NoListener,
}

fn bind_with(udp: bool, ip: Ipv4Addr, port: u16, sharing: Sharing) -> std::io::Result<BoundPort> {
    let kind = if udp { SocketType::DGRAM } else { SocketType::STREAM };
    let open = |family| socket_with(family, kind, SocketFlags::CLOEXEC, None);
    let (socket, address) = match ip.is_unspecified().then(|| open(AddressFamily::INET6)) {
        Some(Ok(socket)) => {
            sockopt::set_ipv6_v6only(&socket, false)?;
            (socket, SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)))
        }
        Some(Err(_)) | None => (open(AddressFamily::INET)?, SocketAddr::from((ip, port))),
    };
    // For UDP the option would share the port.
    sockopt::set_socket_reuseaddr(&socket, !udp && sharing == Sharing::NoListener)?;
    rustix::net::bind(&socket, &address)?;
    if udp {
        return Ok(BoundPort::Udp(socket.into()));
    }
    // The port's next owner can bind it only if this socket and its connections have the option too.
    sockopt::set_socket_reuseaddr(&socket, true)?;
    // The kernel lowers the backlog to `net.core.somaxconn`.
    rustix::net::listen(&socket, i32::MAX)?;
    Ok(BoundPort::Tcp(socket.into()))
}

/// Returns the kernel's ephemeral port range (inclusive), which long-lived services do not use.
pub fn dynamic_range() -> (u16, u16) {
    let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let mut numbers = text.split_whitespace().map(str::parse);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(first)), Some(Ok(last))) => (first, last),
        _ => DYNAMIC_PORTS,
    }
}

/// Acquires `count` contiguous ports between `first` and `last`. `try_acquire` returns `None` for an
/// unavailable port. The search starts at a random port so that a released port is not reused immediately.
fn allocate_range<T>(
    count: u16,
    (first, last): (u16, u16),
    try_acquire: impl Fn(u16) -> Option<T>,
) -> Option<(u16, Vec<T>)> {
    let last_start = last.checked_sub(count.checked_sub(1)?).filter(|last_start| *last_start >= first)?;
    let start = rand::rng().random_range(first..=last_start);
    let search_from = |from: u16| {
        let mut taken = Vec::new();
        for port in from..=last {
            match try_acquire(port) {
                Some(acquired) => taken.push(acquired),
                None => taken.clear(),
            }
            if taken.len() == usize::from(count) {
                return Some((port - (count - 1), taken));
            }
        }
        None
    };
    search_from(start).or_else(|| search_from(first))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks which start ports can be allocated among ports 10 to 19. A dot in `ports` marks a free port.
    fn check(ports: &str, count: u16, possible: &[u16]) {
        let try_acquire =
            |port: u16| ports.as_bytes().get(usize::from(port - 10)).filter(|mark| **mark == b'.');
        let mut allocated = std::collections::BTreeSet::new();
        for _ in 0..200 {
            let found = allocate_range(count, (10, 19), try_acquire);
            assert!(found.as_ref().is_none_or(|(_, taken)| taken.len() == usize::from(count)));
            allocated.extend(found.map(|(port, _)| port));
        }
        assert_eq!(allocated.into_iter().collect::<Vec<_>>(), possible, "{ports}");
    }

    #[test]
    fn allocates_only_fully_free_ranges() {
        check("..........", 10, &[10]);
        check(".x...x.xx.", 3, &[12]);
        check(".x...x.xx.", 1, &[10, 12, 13, 14, 16, 19]);
        check("xxxxxxxxxx", 1, &[]);
        check(".x.x.x.x.x", 2, &[]);
        check("..........", 11, &[]);
    }
}
