//! Allocates host ports for Docker containers. The Docker Engine allocates only single ports, and only from
//! the kernel's ephemeral range, of which it cannot exclude any.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;

use barque_host::host_ports::{self, BoundPort, dynamic_range};
use barque_runtime::{
    ContainerId, ContainerSpec, PortMapping, Protocol, RuntimeError, RuntimeErrorKind, TaskKey,
};
use parking_lot::Mutex;

/// Ports reserved for containers that are created but not started. The Docker Engine binds them only at
/// start. They stay bound until then, because any outgoing connection could otherwise take one as its source port.
#[derive(Debug, Default)]
pub(super) struct PortReservations(Mutex<BTreeMap<ContainerId, Reservation>>);

#[derive(Debug)]
struct Reservation {
    /// All port mappings of the container.
    mappings: Vec<PortMapping>,
    sockets: Vec<BoundPort>,
}

impl PortReservations {
    /// Lets the Docker Engine bind a container's ports. The caller keeps the result until it has done so.
    #[must_use]
    pub(super) fn hand_over(&self, id: &ContainerId) -> Vec<OwnedFd> {
        let sockets = self.0.lock().get_mut(id).map(|reservation| std::mem::take(&mut reservation.sockets));
        sockets.into_iter().flatten().filter_map(BoundPort::hand_over).collect()
    }

    pub(super) fn release(&self, id: &ContainerId) {
        self.0.lock().remove(id);
    }

    pub(super) fn release_all(&self, task: &TaskKey) {
        self.0.lock().retain(|id, _| id.task != *task);
    }
}

/// Assigns a host port to each mapping that the Docker Engine cannot allocate itself.
pub(super) fn allocate(
    claims: &PortReservations,
    range: Option<(u16, u16)>,
    spec: &mut ContainerSpec,
) -> Result<(), RuntimeError> {
    let excluded = &spec.excluded_host_ports;
    let is_restricted = range.is_some() || !excluded.is_empty();
    let needs_allocation =
        |port: &&mut PortMapping| port.host_port == 0 && (port.port_count > 1 || is_restricted);
    let (first, last) = range.unwrap_or_else(dynamic_range);
    let mut claims = claims.0.lock();
    if let Some(reservation) = claims.get(&spec.id) {
        // An earlier attempt may have created the container with these ports.
        spec.port_mappings.clone_from(&reservation.mappings);
        return Ok(());
    }

    let mut sockets = Vec::new();
    for port in spec.port_mappings.iter_mut().filter(needs_allocation) {
        let is_claimed = |number: u16| {
            let mut reserved = claims.values().flat_map(|reservation| &reservation.mappings);
            reserved.any(|other| {
                let distance = number.checked_sub(other.host_port);
                other.protocol == port.protocol && distance.is_some_and(|offset| offset < other.port_count)
            })
        };
        let is_udp = port.protocol == Protocol::Udp;
        let is_allowed = |number| !is_claimed(number) && !excluded.contains(&number);
        let allocated = host_ports::bind_dynamic(
            is_udp,
            Ipv4Addr::UNSPECIFIED,
            port.port_count,
            (first, last),
            is_allowed,
        );
        let (number, bound) = allocated.ok_or_else(|| {
            let message = format!(
                "{} contiguous host ports are unavailable between {first} and {last}",
                port.port_count
            );
            RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
        })?;
        port.host_port = number;
        sockets.extend(bound);
    }
    if !sockets.is_empty() {
        claims.insert(spec.id.clone(), Reservation { mappings: spec.port_mappings.clone(), sockets });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpSocket;

    use super::*;

    fn allocate_pair(claims: &PortReservations) -> u16 {
        let mapping =
            PortMapping { container_port: 80, host_port: 0, port_count: 2, protocol: Protocol::Tcp };
        let mut spec = ContainerSpec { port_mappings: vec![mapping], ..ContainerSpec::default() };
        allocate(claims, None, &mut spec).unwrap();
        spec.port_mappings[0].host_port
    }

    fn is_usable_as_source(port: u16) -> bool {
        TcpSocket::new_v4().unwrap().bind((Ipv4Addr::LOCALHOST, port).into()).is_ok()
    }

    #[test]
    fn excluded_ports_are_not_allocated() {
        let mapping =
            PortMapping { container_port: 80, host_port: 0, port_count: 1, protocol: Protocol::Tcp };
        let excluded_host_ports = Vec::from_iter(40_000..=40_099);
        let mut spec =
            ContainerSpec { port_mappings: vec![mapping], excluded_host_ports, ..ContainerSpec::default() };

        allocate(&PortReservations::default(), Some((40_000, 40_099)), &mut spec).unwrap_err();
    }

    #[test]
    fn port_stays_reserved_until_docker_listens() {
        let claims = PortReservations::default();
        let port = allocate_pair(&claims);
        assert!(!is_usable_as_source(port));

        let _sockets = claims.hand_over(&ContainerId::default());
        assert!(!is_usable_as_source(port));

        // Like the Docker Engine, the standard library sets `SO_REUSEADDR`.
        std::net::TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).unwrap();
    }

    #[test]
    fn repeated_creation_keeps_ports() {
        let claims = PortReservations::default();
        let first = allocate_pair(&claims);
        assert_eq!(allocate_pair(&claims), first);
    }
}
