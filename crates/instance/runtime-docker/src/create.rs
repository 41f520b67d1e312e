//! Converts a container specification into a Docker create request.

use std::collections::HashMap;

use barque_runtime::{
    ContainerSpec, Link, LogSettings, NetworkMode, PortMapping, ResourceLimits, RuntimeError,
    RuntimeErrorKind, SandboxSpec, VolumesFrom,
};
use bollard::models::{ContainerCreateBody, HostConfig, HostConfigLogConfig, PortBinding, PortMap};

use super::engine::GPU_RUNTIME;
use super::{linux, naming, volumes};

/// Docker's file-based log driver.
const JSON_FILE: &str = "json-file";
const MIB: i64 = 1024 * 1024;
/// The minimum CPU weight on Linux, which ECS also assigns to containers without CPU units.
const CPU_SHARES_MIN: i64 = 2;

/// Builds the request that creates `spec` in `sandbox`.
pub(super) fn request_body(
    owner: &str,
    sandbox: &SandboxSpec,
    spec: &ContainerSpec,
) -> Result<ContainerCreateBody, RuntimeError> {
    let network_mode = if spec.disable_networking { NetworkMode::None } else { sandbox.network_mode };
    let user_labels = spec.labels.iter().map(|(key, value)| (key.clone(), value.clone()));
    let is_awsvpc = matches!(network_mode, NetworkMode::Awsvpc(_));
    let publishes_ports = matches!(network_mode, NetworkMode::Bridge | NetworkMode::Host);
    let ports = if publishes_ports { spec.port_mappings.as_slice() } else { &[] };
    let mut host_config = host_config(sandbox, spec, network_mode, ports);
    host_config.binds =
        Some(spec.mounts.iter().map(|mount| volumes::bind(sandbox, mount)).collect::<Result<_, _>>()?);
    linux::apply(&mut host_config, sandbox, spec);
    if spec.logs.waits_for_delivery {
        let message = "the Docker Engine does not support blocking a container until its logs are delivered";
        return Err(RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message));
    }
    if spec.limits.swap_mib.is_some() && host_config.memory.is_none() {
        let message = "a swap limit requires a hard memory limit on the container";
        return Err(RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message));
    }
    Ok(ContainerCreateBody {
        image: Some(spec.image.clone()),
        entrypoint: non_empty_list(&spec.entry_point),
        cmd: non_empty_list(&spec.command),
        env: Some(spec.environment.iter().map(|(name, value)| format!("{name}={value}")).collect()),
        working_dir: non_empty(&spec.working_directory),
        user: non_empty(&spec.user),
        // A container that joins another's network namespace inherits its hostname.
        hostname: non_empty(&spec.hostname).filter(|_| !is_awsvpc),
        labels: Some(naming::labels(
            owner,
            sandbox,
            &spec.id.name,
            user_labels.chain(naming::port_ranges(ports)),
        )),
        exposed_ports: Some(ports.iter().flat_map(expand_range).map(|port| port_name(&port)).collect()),
        host_config: Some(host_config),
        open_stdin: spec.interactive.then_some(true),
        // Otherwise the end of an attached session's input would not reach the process.
        stdin_once: spec.interactive.then_some(true),
        tty: spec.pseudo_terminal.then_some(true),
        ..ContainerCreateBody::default()
    })
}

fn host_config(
    sandbox: &SandboxSpec,
    spec: &ContainerSpec,
    network_mode: NetworkMode,
    ports: &[PortMapping],
) -> HostConfig {
    let limits = effective_limits(&sandbox.limits, &spec.limits);
    let memory = mib_to_bytes(limits.memory_mib);
    let extra_hosts = spec.names.extra_hosts.iter();
    let link = |link: &Link| format!("{}:{}", naming::container_name(sandbox, &link.container), link.alias);
    HostConfig {
        network_mode: Some(match network_mode {
            NetworkMode::Awsvpc(_) => naming::join_pause(sandbox),
            NetworkMode::Bridge if sandbox.needs_early_listener => naming::join_pause(sandbox),
            NetworkMode::Bridge | NetworkMode::Host | NetworkMode::None => {
                naming::network_name(network_mode).to_owned()
            }
        }),
        port_bindings: (network_mode == NetworkMode::Bridge).then(|| bindings(ports)),
        cpu_shares: Some(i64::from(limits.cpu_units).max(CPU_SHARES_MIN)),
        nano_cpus: positive(i64::from(limits.cpu_quota_millis) * 1_000_000),
        memory,
        // Without an explicit swap limit this equals the memory limit, which disables swap.
        memory_swap: memory
            .map(|memory| memory + mib_to_bytes(limits.swap_mib.unwrap_or_default()).unwrap_or_default()),
        memory_swappiness: limits.swappiness.map(i64::from),
        memory_reservation: mib_to_bytes(limits.memory_reservation_mib),
        pids_limit: positive(i64::from(limits.pids_max)),
        readonly_rootfs: Some(spec.readonly_root_filesystem),
        privileged: Some(spec.privileged),
        runtime: (!spec.gpus.is_empty()).then(|| GPU_RUNTIME.to_owned()),
        log_config: Some(log_config(&spec.logs)),
        volumes_from: Some(spec.volumes_from.iter().map(|from| volumes_from(sandbox, from)).collect()),
        dns: Some(spec.names.dns_servers.clone()),
        dns_search: Some(spec.names.dns_search_domains.clone()),
        extra_hosts: Some(extra_hosts.map(|(name, address)| format!("{name}:{address}")).collect()),
        links: Some(spec.names.links.iter().map(link).collect()),
        ..HostConfig::default()
    }
}

fn volumes_from(sandbox: &SandboxSpec, from: &VolumesFrom) -> String {
    let access = if from.read_only { ":ro" } else { "" };
    format!("{}{access}", naming::container_name(sandbox, &from.container))
}

/// Returns the effective limits of a container. Docker has no concept of a task, so a container without its
/// own limit inherits the task's limit, whether or not a task cgroup also enforces it.
fn effective_limits(task: &ResourceLimits, container: &ResourceLimits) -> ResourceLimits {
    let or_task = |container_limit: u32, task_limit: u32| {
        if container_limit == 0 { task_limit } else { container_limit }
    };
    ResourceLimits {
        cpu_units: container.cpu_units,
        cpu_quota_millis: or_task(container.cpu_quota_millis, task.cpu_quota_millis),
        memory_mib: or_task(container.memory_mib, task.memory_mib),
        memory_reservation_mib: container.memory_reservation_mib,
        pids_max: or_task(container.pids_max, task.pids_max),
        swap_mib: container.swap_mib,
        swappiness: container.swappiness,
    }
}

/// Builds the log configuration. `json-file` logs default to 3 files of 10 MiB so that they cannot fill the
/// disk.
fn log_config(logs: &LogSettings) -> HostConfigLogConfig {
    let driver = if logs.driver.is_empty() { JSON_FILE } else { &logs.driver };
    let mut config: HashMap<String, String> = logs.options.clone().into_iter().collect();
    if driver == JSON_FILE {
        config.entry("max-size".to_owned()).or_insert_with(|| "10m".to_owned());
        config.entry("max-file".to_owned()).or_insert_with(|| "3".to_owned());
    }
    HostConfigLogConfig { typ: Some(driver.to_owned()), config: Some(config) }
}

fn bindings(ports: &[PortMapping]) -> PortMap {
    let mut map: HashMap<String, Option<Vec<PortBinding>>> = HashMap::new();
    for port in ports.iter().flat_map(expand_range) {
        // An empty port requests a dynamic one. The address is the Docker Engine's default.
        let host_port = if port.host_port == 0 { String::new() } else { port.host_port.to_string() };
        let binding = PortBinding { host_ip: None, host_port: Some(host_port) };
        map.entry(port_name(&port)).or_default().get_or_insert_default().push(binding);
    }
    map
}

/// Expands a port range into single ports, because the Docker API has no port ranges.
fn expand_range(port: &PortMapping) -> impl Iterator<Item = PortMapping> + use<> {
    let port = *port;
    (0..port.port_count).map(move |offset| PortMapping {
        container_port: port.container_port.saturating_add(offset),
        host_port: if port.host_port == 0 { 0 } else { port.host_port.saturating_add(offset) },
        port_count: 1,
        ..port
    })
}

fn port_name(port: &PortMapping) -> String {
    format!("{}/{}", port.container_port, naming::protocol(port.protocol))
}

fn non_empty_list(arguments: &[String]) -> Option<Vec<String>> {
    (!arguments.is_empty()).then(|| arguments.to_vec())
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn mib_to_bytes(mib: u32) -> Option<i64> {
    positive(i64::from(mib) * MIB)
}

fn positive(number: i64) -> Option<i64> {
    (number > 0).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_runtime::Protocol;

    #[test]
    fn container_inherits_unset_limits_from_task() {
        let task =
            ResourceLimits { memory_mib: 256, pids_max: 50, cpu_quota_millis: 500, ..Default::default() };
        let own = ResourceLimits { memory_mib: 64, cpu_units: 10, ..Default::default() };
        let expected = ResourceLimits {
            cpu_units: 10,
            cpu_quota_millis: 500,
            memory_mib: 64,
            pids_max: 50,
            ..ResourceLimits::default()
        };
        assert_eq!(effective_limits(&task, &own), expected);
    }

    #[test]
    fn binds_multiple_host_ports_to_one_container_port() {
        let port =
            |host_port| PortMapping { container_port: 80, host_port, port_count: 1, protocol: Protocol::Tcp };
        let map = bindings(&[port(8080), port(0)]);
        let hosts: Vec<_> = map["80/tcp"].iter().flatten().map(|bound| bound.host_port.clone()).collect();
        assert_eq!(hosts, [Some("8080".to_owned()), Some(String::new())]);
    }
}
