//! Converts Docker inspect responses into runtime types.

use std::collections::HashMap;

use barque_runtime::{ContainerState, HostPort, ObservedContainer, Protocol, StartedContainer};
use bollard::models::{ContainerInspectResponse, ContainerStateStatusEnum, PortMap};

use super::naming;

/// Converts an inspect response. Returns `None` if the container lacks Barque's labels.
pub(super) fn observed(container: &ContainerInspectResponse) -> Option<ObservedContainer> {
    let config = container.config.as_ref()?;
    let labels = config.labels.as_ref()?;
    Some(ObservedContainer {
        id: naming::container_id(labels)?,
        generation: labels.get(naming::LABEL_GENERATION)?.parse().ok()?,
        runtime_id: container.id.clone().unwrap_or_default(),
        image: config.image.clone().unwrap_or_default(),
        image_id: container.image.clone().unwrap_or_default(),
        state: state(container),
        ports: ports(container),
    })
}

/// Extracts the result of a start from an inspect response.
pub(super) fn started(container: &ContainerInspectResponse) -> StartedContainer {
    let state = container.state.as_ref();
    StartedContainer {
        runtime_id: container.id.clone().unwrap_or_default(),
        pid: pid(container),
        image_id: container.image.clone().unwrap_or_default(),
        ports: ports(container),
        started_at_ms: state.and_then(|state| state.started_at.as_deref()).map_or(0, unix_ms),
    }
}

/// Returns the state of a container.
pub(super) fn state(container: &ContainerInspectResponse) -> ContainerState {
    let Some(state) = container.state.as_ref() else { return ContainerState::Created };
    match state.status {
        Some(
            ContainerStateStatusEnum::RUNNING
            | ContainerStateStatusEnum::PAUSED
            | ContainerStateStatusEnum::RESTARTING
            | ContainerStateStatusEnum::STOPPING,
        ) => ContainerState::Running {
            pid: pid(container),
            started_at_ms: state.started_at.as_deref().map_or(0, unix_ms),
        },
        Some(
            ContainerStateStatusEnum::EXITED
            | ContainerStateStatusEnum::DEAD
            | ContainerStateStatusEnum::REMOVING,
        ) => ContainerState::Exited {
            exit_code: exit_code(state.exit_code),
            oom_killed: state.oom_killed.unwrap_or(false),
            finished_at_ms: state.finished_at.as_deref().map_or(0, unix_ms),
        },
        Some(ContainerStateStatusEnum::CREATED | ContainerStateStatusEnum::EMPTY) | None => {
            ContainerState::Created
        }
    }
}

/// Converts Docker's exit code, using -1 if there is none.
pub(super) fn exit_code(code: Option<i64>) -> i32 {
    code.and_then(|code| i32::try_from(code).ok()).unwrap_or(-1)
}

/// Returns the published ports. With host networking, the exposed ports are reported unchanged.
pub(super) fn ports(container: &ContainerInspectResponse) -> Vec<HostPort> {
    let on_host =
        container.host_config.as_ref().and_then(|host| host.network_mode.as_deref()) == Some("host");
    let mut ports = if on_host {
        let exposed = container.config.as_ref().and_then(|config| config.exposed_ports.as_ref());
        exposed.into_iter().flatten().filter_map(|port| container_port(port)).map(same_on_host).collect()
    } else {
        let settings = container.network_settings.as_ref();
        settings.and_then(|settings| settings.ports.as_ref()).map(published).unwrap_or_default()
    };
    ports.sort_by_key(|port: &HostPort| (port.container_port, port.protocol, port.host_port));
    let labels = container.config.as_ref().and_then(|config| config.labels.as_ref());
    merge_ranges(ports, &labels.map(naming::parse_port_ranges).unwrap_or_default())
}

/// Merges the ports that were requested as a range into one entry.
fn merge_ranges(mut ports: Vec<HostPort>, ranges: &[(u16, u16, Protocol)]) -> Vec<HostPort> {
    for (first, count, protocol) in ranges {
        let is_in_range_tail = |port: &HostPort| {
            let distance = port.container_port.checked_sub(*first);
            port.protocol == *protocol && distance.is_some_and(|offset| (1..*count).contains(&offset))
        };
        let tail_count = ports.iter().filter(|port| is_in_range_tail(port)).count();
        let head = ports.iter_mut().find(|port| (port.container_port, port.protocol) == (*first, *protocol));
        // Merge only after the Docker Engine has bound the whole range.
        let (Some(head), true) = (head, tail_count + 1 == usize::from(*count)) else { continue };
        head.port_count = *count;
        ports.retain(|port| !is_in_range_tail(port));
    }
    ports
}

/// Returns all port bindings. For a port bound on both IPv4 and IPv6, only the IPv4 binding is returned,
/// because they are equivalent.
fn published(map: &PortMap) -> Vec<HostPort> {
    let mut ports = Vec::new();
    for (name, bindings) in map {
        let Some((container_port, protocol)) = container_port(name) else { continue };
        let bindings = bindings.as_deref().unwrap_or_default();
        let is_v6 = |ip: &str| ip.contains(':');
        let has_v4 = bindings.iter().any(|binding| !is_v6(binding.host_ip.as_deref().unwrap_or_default()));
        for binding in bindings {
            let bind_ip =
                binding.host_ip.clone().filter(|ip| !ip.is_empty()).unwrap_or_else(|| "0.0.0.0".into());
            let host_port = binding.host_port.as_deref().and_then(|port| port.parse().ok()).unwrap_or(0);
            if host_port != 0 && !(has_v4 && is_v6(&bind_ip)) {
                ports.push(HostPort { bind_ip, container_port, host_port, port_count: 1, protocol });
            }
        }
    }
    ports
}

fn same_on_host((container_port, protocol): (u16, Protocol)) -> HostPort {
    HostPort { bind_ip: "0.0.0.0".into(), container_port, host_port: container_port, port_count: 1, protocol }
}

/// Parses a port such as `80/tcp`.
fn container_port(name: &str) -> Option<(u16, Protocol)> {
    let (port, protocol) = name.split_once('/').unwrap_or((name, "tcp"));
    let protocol = match protocol {
        "tcp" => Protocol::Tcp,
        "udp" => Protocol::Udp,
        _ => return None,
    };
    Some((port.parse().ok()?, protocol))
}

fn pid(container: &ContainerInspectResponse) -> u32 {
    let pid = container.state.as_ref().and_then(|state| state.pid);
    pid.and_then(|pid| u32::try_from(pid).ok()).unwrap_or(0)
}

/// Converts an RFC 3339 time to Unix milliseconds. Docker's zero time (year 1) becomes 0.
pub(super) fn unix_ms(time: &str) -> u64 {
    unix_ns(time) / 1_000_000
}

/// Converts an RFC 3339 time to Unix nanoseconds.
pub(super) fn unix_ns(time: &str) -> u64 {
    let ns = time.parse::<jiff::Timestamp>().map_or(0, jiff::Timestamp::as_nanosecond);
    u64::try_from(ns).unwrap_or(0)
}

/// Returns the container ID from the labels of an event or list entry, if `owner` owns the container.
pub(super) fn owned_id(
    labels: Option<&HashMap<String, String>>,
    owner: &str,
) -> Option<barque_runtime::ContainerId> {
    let labels = labels?;
    if labels.get(naming::LABEL_OWNER).map(String::as_str) == Some(owner) {
        naming::container_id(labels)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bollard::models::PortBinding;

    #[test]
    fn reports_dual_stack_binding_once() {
        let bind = |ip: &str| PortBinding { host_ip: Some(ip.into()), host_port: Some("32768".into()) };
        let map = PortMap::from([("80/tcp".to_owned(), Some(vec![bind("0.0.0.0"), bind("::")]))]);
        let ports = published(&map);
        let port = HostPort {
            bind_ip: "0.0.0.0".into(),
            container_port: 80,
            host_port: 32768,
            port_count: 1,
            protocol: Protocol::Tcp,
        };
        assert_eq!(ports, [port]);
    }

    #[test]
    fn merges_range_only_when_fully_bound() {
        let port = |container_port: u16| HostPort {
            bind_ip: "0.0.0.0".into(),
            container_port,
            host_port: container_port + 1000,
            port_count: 1,
            protocol: Protocol::Tcp,
        };
        let check = |container_ports: &[u16], expected: &[(u16, u16)]| {
            let ports =
                merge_ranges(container_ports.iter().copied().map(port).collect(), &[(90, 3, Protocol::Tcp)]);
            let merged: Vec<_> = ports.iter().map(|port| (port.container_port, port.port_count)).collect();
            assert_eq!(merged, expected);
        };
        check(&[80, 90, 91, 92, 93], &[(80, 1), (90, 3), (93, 1)]);
        check(&[90, 92], &[(90, 1), (92, 1)]);
    }

    #[test]
    fn parses_unix_ms_and_zero_time() {
        assert_eq!(unix_ms("1970-01-01T00:00:01.5Z"), 1_500);
        assert_eq!(unix_ms("0001-01-01T00:00:00Z"), 0);
    }
}
