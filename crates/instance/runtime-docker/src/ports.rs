//! Allocates host ports for Docker containers. The Docker Engine allocates only single ports, and only from
//! the kernel's ephemeral range.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use barque_host::host_ports::{self, dynamic_range};
use barque_runtime::{
    ContainerId, ContainerSpec, PortMapping, Protocol, RuntimeError, RuntimeErrorKind, TaskKey,
};
use parking_lot::Mutex;

/// Ports reserved for containers that are created but not started. The Docker Engine binds them only at
/// start.
#[derive(Debug, Default)]
pub(super) struct PortReservations(Mutex<BTreeMap<ContainerId, Vec<PortMapping>>>);

impl PortReservations {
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
    let needs_allocation =
        |port: &&mut PortMapping| port.host_port == 0 && (port.port_count > 1 || range.is_some());
    let (first, last) = range.unwrap_or_else(dynamic_range);
    let mut claims = claims.0.lock();
    let mut chosen: Vec<PortMapping> = Vec::new();
    for port in spec.port_mappings.iter_mut().filter(needs_allocation) {
        let is_claimed = |number: u16| {
            let mut reserved = claims.values().flatten().chain(&chosen);
            reserved.any(|other| {
                let distance = number.checked_sub(other.host_port);
                other.protocol == port.protocol && distance.is_some_and(|offset| offset < other.port_count)
            })
        };
        let is_udp = port.protocol == Protocol::Udp;
        // Bind only to check that the port is free.
        let try_bind = |number: u16| {
            let bound = host_ports::bind(is_udp, Ipv4Addr::UNSPECIFIED, number).ok();
            bound.filter(|_| !is_claimed(number))
        };
        let allocated = host_ports::allocate_range(port.port_count, (first, last), try_bind);
        let (number, _) = allocated.ok_or_else(|| {
            let message = format!(
                "{} contiguous host ports are unavailable between {first} and {last}",
                port.port_count
            );
            RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
        })?;
        port.host_port = number;
        chosen.push(*port);
    }
    if !chosen.is_empty() {
        claims.insert(spec.id.clone(), chosen);
    }
    Ok(())
}
