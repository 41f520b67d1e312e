//! Ports that the agent chooses for an Engine, which gives out single ones only, and from no range but the kernel's.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use barque_host::host_ports::{self, dynamic_range};
use barque_runtime::{
    ContainerId, ContainerSpec, PortMapping, Protocol, RuntimeError, RuntimeErrorKind, TaskKey,
};
use parking_lot::Mutex;

/// Ports of containers that the Engine has made and not started: it takes them only then.
#[derive(Debug, Default)]
pub(super) struct Claims(Mutex<BTreeMap<ContainerId, Vec<PortMapping>>>);

impl Claims {
    pub(super) fn release(&self, id: &ContainerId) {
        self.0.lock().remove(id);
    }

    pub(super) fn release_all(&self, task: &TaskKey) {
        self.0.lock().retain(|id, _| id.task != *task);
    }
}

/// Gives a port of the host to each mapping for which the Engine would find none.
pub(super) fn choose(
    claims: &Claims,
    range: Option<(u16, u16)>,
    spec: &mut ContainerSpec,
) -> Result<(), RuntimeError> {
    let is_ours = |port: &&mut PortMapping| port.host_port == 0 && (port.port_count > 1 || range.is_some());
    let (first, last) = range.unwrap_or_else(dynamic_range);
    let mut claims = claims.0.lock();
    let mut chosen: Vec<PortMapping> = Vec::new();
    for port in spec.port_mappings.iter_mut().filter(is_ours) {
        let is_claimed = |number: u16| {
            let mut all = claims.values().flatten().chain(&chosen);
            all.any(|other| {
                let from_it = number.checked_sub(other.host_port);
                other.protocol == port.protocol && from_it.is_some_and(|further| further < other.port_count)
            })
        };
        let is_udp = port.protocol == Protocol::Udp;
        // Taken only to see that it is free.
        let take = |number: u16| {
            let bound = host_ports::bind(is_udp, Ipv4Addr::UNSPECIFIED, number).ok();
            bound.filter(|_| !is_claimed(number))
        };
        let row = host_ports::row(port.port_count, (first, last), take);
        let (number, _) = row.ok_or_else(|| {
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
