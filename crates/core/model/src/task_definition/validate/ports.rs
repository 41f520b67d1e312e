//! Validation of port mappings: they must suit the network mode and must not conflict.

use crate::container_definition::{ContainerDefinition, PortMapping, PortRange};
use crate::error::Invalid;
use crate::limits;
use crate::resource::{Port, Protocol};
use crate::task_definition::{NetworkMode, TaskDefinitionSpec};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

pub(super) fn check(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    spec.containers.iter().try_for_each(|container| check_container(spec.network_mode, container))?;
    check_static_ports(spec)?;
    ranges(spec)?;
    let mappings = spec.containers.iter().flat_map(|container| &container.port_mappings);
    let mut names = BTreeSet::new();
    for name in mappings.map(|mapping| mapping.name.as_str()).filter(|name| !name.is_empty()) {
        if !names.insert(name) {
            return Err(Invalid::client(format!("port mapping name is already used: '{name}'")));
        }
    }
    Ok(())
}

fn check_container(mode: NetworkMode, container: &ContainerDefinition) -> Result<(), Invalid> {
    let mappings = &container.port_mappings;
    if mappings.len() > limits::PORT_MAPPINGS_MAX {
        return Err(Invalid::client(format!("Too many port mappings in container '{}'.", container.name)));
    }
    if mode == NetworkMode::None && !mappings.is_empty() {
        return Err(Invalid::client("Port mappings are not supported with network mode 'none'."));
    }
    mappings.iter().try_for_each(|mapping| check_mapping(mode, container, mapping))
}

fn check_mapping(
    mode: NetworkMode,
    container: &ContainerDefinition,
    mapping: &PortMapping,
) -> Result<(), Invalid> {
    if mapping.container_port_range.is_some() {
        if mapping.container_port != 0 || mapping.host_port != 0 {
            return Err(Invalid::client("cannot specify both single port and port range"));
        }
        if mode == NetworkMode::Host {
            return Err(Invalid::client("A containerPortRange is not supported when networkMode=host."));
        }
        return Ok(());
    }
    if mapping.container_port == 0 {
        return Err(Invalid::client(format!(
            "Invalid container port in container '{}': it must be 1 to 65535.",
            container.name
        )));
    }
    let ports_match = mapping.host_port == 0 || mapping.host_port == mapping.container_port;
    if matches!(mode, NetworkMode::Host | NetworkMode::Awsvpc) && !ports_match {
        return Err(Invalid::client(format!(
            "When networkMode={}, the host ports and container ports in port mappings must match.",
            mode.as_str()
        )));
    }
    Ok(())
}

fn check_static_ports(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    // In `host` and `awsvpc` modes the container port is bound directly, whether or not the mapping specifies
    // a host port.
    let is_shared = matches!(spec.network_mode, NetworkMode::Host | NetworkMode::Awsvpc);
    let mut owners: BTreeMap<Port, &str> = BTreeMap::new();
    for container in &spec.containers {
        for mapping in container.port_mappings.iter().filter(|mapping| is_shared || mapping.host_port != 0) {
            let number = if is_shared { mapping.container_port } else { mapping.host_port };
            let port = Port { protocol: mapping.protocol, number };
            if number == 0 {
                continue;
            }
            if let Some(other) = owners.insert(port, &container.name) {
                return Err(Invalid::client(format!(
                    "Host port {port} is used by container '{other}' and again by container '{}'.",
                    container.name
                )));
            }
        }
    }
    Ok(())
}

fn ranges(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    let mappings = spec.containers.iter().flat_map(|container| &container.port_mappings);
    let mut ranges: Vec<(Protocol, PortRange)> =
        mappings.filter_map(|mapping| Some((mapping.protocol, mapping.container_port_range?))).collect();
    ranges.sort_unstable_by_key(|(protocol, range)| (*protocol, range.first));
    let overlaps = ranges.windows(2).any(|pair| match pair {
        [(protocol, before), (other, after)] => protocol == other && after.first <= before.last,
        _ => false,
    });
    if overlaps {
        return Err(Invalid::client("container port is used multiple times in task"));
    }
    Ok(())
}
