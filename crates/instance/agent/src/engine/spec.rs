//! Converts a task and its definition to runtime specs.

mod linux;
mod storage;

use barque_model::task::NetworkBinding;
use barque_model::{
    ContainerDefinition, Resources, Scope, Task, TaskDefinition, TaskId, container_labels, task_definition,
};
use barque_runtime::{
    ContainerId, ContainerSpec, DNS_ADDR, HostPort, Interface, LogSettings, NetworkMode, PortMapping,
    Protocol, ResourceLimits, RuntimeError, RuntimeErrorKind, SandboxSpec, TaskKey,
};

/// Returns the runtime's key for a task.
pub(crate) fn task_key(task: TaskId) -> TaskKey {
    TaskKey(task.to_string())
}

/// Returns the runtime's ID for a container.
pub(crate) fn container_id(task: TaskId, container: &str) -> ContainerId {
    ContainerId { task: task_key(task), name: container.to_owned() }
}

/// Builds the spec of the sandbox that a task's containers share.
pub(super) fn sandbox(
    scope: &Scope,
    generation: u64,
    task: &Task,
    definition: &TaskDefinition,
) -> Result<SandboxSpec, RuntimeError> {
    let cpu_units = task.overrides.cpu_units.or(definition.spec.cpu_units).unwrap_or_default();
    let memory_mib = task.overrides.memory_mib.or(definition.spec.memory_mib).unwrap_or_default();
    let network_mode = match definition.spec.network_mode {
        task_definition::NetworkMode::Bridge => NetworkMode::Bridge,
        task_definition::NetworkMode::Host => NetworkMode::Host,
        task_definition::NetworkMode::None => NetworkMode::None,
        task_definition::NetworkMode::Awsvpc => NetworkMode::Awsvpc(interface(task)?),
    };
    Ok(SandboxSpec {
        task: task_key(task.id),
        task_arn: scope.task(&task.cluster, task.id),
        cluster: task.cluster.to_string(),
        family: definition.id.family.to_string(),
        revision: definition.id.revision,
        generation,
        network_mode,
        hostname: host_name(scope, task, definition).unwrap_or_default(),
        security_groups: task.interface.map(|_| security_groups(task)).unwrap_or_default(),
        pid_mode: linux::pid_mode(definition.spec.pid_mode),
        ipc_mode: linux::ipc_mode(definition.spec.ipc_mode),
        limits: ResourceLimits {
            cpu_units,
            // Task-level CPU is a hard limit, whereas container-level CPU is only a relative share.
            cpu_quota_millis: u32::try_from(u64::from(cpu_units) * 1000 / 1024).unwrap_or(u32::MAX),
            memory_mib,
            ..ResourceLimits::default()
        },
        uses_service_discovery: !uses_dns_port(definition),
        // A function's runtime exits if its first request to the Runtime API fails.
        needs_early_listener: barque_model::function::is_function_task(task, definition),
        ephemeral_storage_gib: task.ephemeral_storage_gib(&definition.spec),
        volume_sizes_gib: task
            .overrides
            .volumes
            .iter()
            .map(|volume| (volume.name.clone(), volume.size_gib))
            .collect(),
        // Filled in later, because it depends on the host.
        blocks_link_local: false,
    })
}

fn security_groups(task: &Task) -> Vec<String> {
    task.security_groups().iter().map(ToString::to_string).collect()
}

/// Returns whether a task maps the port on which the agent would serve DNS.
pub(crate) fn uses_dns_port(definition: &TaskDefinition) -> bool {
    let mut ports = definition.spec.containers.iter().flat_map(|container| &container.port_mappings);
    ports.any(|mapping| mapping.container_port == DNS_ADDR.port())
}

fn interface(task: &Task) -> Result<Interface, RuntimeError> {
    let assigned = task.interface.ok_or_else(|| {
        let message = "the masters did not assign an address to the task";
        RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
    })?;
    Ok(crate::vpcs::interface(assigned.vpc, assigned.network, assigned.address))
}

/// Returns the host name for containers of a task that has its own network interface.
pub(super) fn host_name(scope: &Scope, task: &Task, definition: &TaskDefinition) -> Option<String> {
    let interface = task.interface?;
    let labelled = definition.spec.containers.iter().find_map(container_labels::hostname);
    Some(labelled.map_or_else(|| interface.private_dns_name(&scope.region), str::to_owned))
}

/// Builds a container spec from its definition and the task's overrides. Fails for features that no runtime
/// supports.
pub(super) fn container(
    task: &Task,
    task_definition: &TaskDefinition,
    definition: &ContainerDefinition,
) -> Result<ContainerSpec, RuntimeError> {
    let overrides = task.overrides.containers.iter().find(|overrides| overrides.name == definition.name);
    let overrides = overrides.cloned().unwrap_or_default();
    let mut environment = definition.environment.clone();
    environment.extend(overrides.environment);
    let sizes = Resources {
        cpu_units: overrides.cpu_units.unwrap_or(definition.cpu_units),
        memory_mib: overrides.memory_mib.or(definition.memory_mib).unwrap_or_default(),
    };
    let linux = definition.linux_parameters.clone().unwrap_or_default();
    Ok(ContainerSpec {
        id: container_id(task.id, &definition.name),
        image: definition.image.clone(),
        entry_point: definition.entry_point.clone(),
        command: if overrides.command.is_empty() { definition.command.clone() } else { overrides.command },
        environment,
        // Filled in later, with the values.
        secret_names: Vec::new(),
        working_directory: definition.working_directory.clone(),
        user: definition.user.clone(),
        hostname: container_labels::hostname(definition).unwrap_or(&definition.hostname).to_owned(),
        readonly_root_filesystem: definition.readonly_root_filesystem == Some(true),
        privileged: definition.privileged == Some(true),
        labels: definition.docker_labels.clone(),
        port_mappings: definition.port_mappings.iter().map(port_mapping).collect(),
        // Filled in later from the task's assignment.
        excluded_host_ports: Vec::new(),
        limits: ResourceLimits {
            cpu_units: sizes.cpu_units,
            memory_mib: sizes.memory_mib,
            memory_reservation_mib: overrides
                .memory_reservation_mib
                .or(definition.memory_reservation_mib)
                .unwrap_or_default(),
            swap_mib: linux.max_swap_mib,
            // As in ECS, swappiness is ignored unless swap is configured.
            swappiness: linux.max_swap_mib.and(linux.swappiness),
            pids_max: container_labels::pids_limit(definition).unwrap_or_default(),
            ..ResourceLimits::default()
        },
        mounts: storage::mounts(task_definition, definition)?,
        volumes_from: storage::volumes_from(definition),
        tmpfs: storage::tmpfs(&linux),
        linux: linux::settings(definition, &linux),
        // Filled in later from the task's GPU assignment.
        gpus: Vec::new(),
        names: linux::name_settings(&task_definition.spec, definition),
        // Filled in later, because it depends on the agent's own log drivers.
        logs: LogSettings::default(),
        disable_networking: definition.disable_networking == Some(true),
        interactive: definition.interactive == Some(true),
        pseudo_terminal: definition.pseudo_terminal == Some(true),
    })
}

fn port_mapping(mapping: &barque_model::container_definition::PortMapping) -> PortMapping {
    let (container_port, port_count) = mapping.container_span();
    PortMapping {
        container_port,
        host_port: mapping.host_port,
        port_count,
        protocol: match mapping.protocol {
            barque_model::Protocol::Tcp => Protocol::Tcp,
            barque_model::Protocol::Udp => Protocol::Udp,
        },
    }
}

/// Expands a port range binding into one binding per port.
pub(crate) fn each_port(binding: &NetworkBinding) -> impl Iterator<Item = NetworkBinding> {
    let binding = binding.clone();
    (0..binding.port_count).map(move |offset| NetworkBinding {
        container_port: binding.container_port.saturating_add(offset),
        host_port: binding.host_port.saturating_add(offset),
        port_count: 1,
        ..binding.clone()
    })
}

/// Converts published ports to the model's network bindings.
pub(super) fn bindings(ports: &[HostPort]) -> Vec<NetworkBinding> {
    let binding = |port: &HostPort| NetworkBinding {
        bind_ip: port.bind_ip.clone(),
        container_port: port.container_port,
        host_port: port.host_port,
        port_count: port.port_count,
        protocol: match port.protocol {
            Protocol::Tcp => barque_model::Protocol::Tcp,
            Protocol::Udp => barque_model::Protocol::Udp,
        },
    };
    ports.iter().map(binding).collect()
}
