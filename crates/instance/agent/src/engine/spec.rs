//! A task and its definition in the runtime's words.

mod linux;
mod storage;

use barque_model::security_group::groups_of;
use barque_model::task::NetworkBinding;
use barque_model::{ContainerDefinition, Resources, Scope, Task, TaskDefinition, TaskId, task_definition};
use barque_runtime::{
    ContainerId, ContainerSpec, HostPort, Interface, LogSettings, NAMES, NetworkMode, PortMapping, Protocol,
    ResourceLimits, RuntimeError, RuntimeErrorKind, SandboxSpec, TaskKey,
};

/// Identity of a task for the runtime.
pub(crate) fn task_key(task: TaskId) -> TaskKey {
    TaskKey(task.to_string())
}

/// Identity of a container for the runtime.
pub(crate) fn container_id(task: TaskId, container: &str) -> ContainerId {
    ContainerId { task: task_key(task), name: container.to_owned() }
}

/// What the containers share.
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
        hostname: host_name(scope, task).unwrap_or_default(),
        security_groups: task.interface.map(|_| security_groups(task)).unwrap_or_default(),
        processes: linux::processes(definition.spec.pid_mode),
        ipc: linux::ipc(definition.spec.ipc_mode),
        limits: ResourceLimits {
            cpu_units,
            // CPU of the task as a whole is a hard limit; that of a container is only a share.
            cpu_quota_millis: u32::try_from(u64::from(cpu_units) * 1000 / 1024).unwrap_or(u32::MAX),
            memory_mib,
            ..ResourceLimits::default()
        },
        finds_services: !serves_names(definition),
    })
}

fn security_groups(task: &Task) -> Vec<String> {
    groups_of(task.network.as_ref()).iter().map(ToString::to_string).collect()
}

/// Whether a task serves where its agent would answer questions for names.
pub(crate) fn serves_names(definition: &TaskDefinition) -> bool {
    let mut ports = definition.spec.containers.iter().flat_map(|container| &container.port_mappings);
    ports.any(|mapping| mapping.container_port == NAMES.port())
}

fn interface(task: &Task) -> Result<Interface, RuntimeError> {
    let chosen = task.interface.ok_or_else(|| {
        let message = "the masters chose no address for the task";
        RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
    })?;
    let (address, network) = (chosen.address, chosen.network);
    Ok(Interface { address, network: network.first(), prefix: network.prefix() })
}

/// The name that a container with the interface of its task knows itself by.
pub(super) fn host_name(scope: &Scope, task: &Task) -> Option<String> {
    task.interface.map(|interface| interface.private_dns_name(&scope.region))
}

/// One container of a task definition, with the overrides of the task. An error for what no runtime does.
pub(super) fn container(
    task: &Task,
    task_definition: &TaskDefinition,
    definition: &ContainerDefinition,
) -> Result<ContainerSpec, RuntimeError> {
    let over = task.overrides.containers.iter().find(|over| over.name == definition.name);
    let over = over.cloned().unwrap_or_default();
    let mut environment = definition.environment.clone();
    environment.extend(over.environment);
    let sizes = Resources {
        cpu_units: over.cpu_units.unwrap_or(definition.cpu_units),
        memory_mib: over.memory_mib.or(definition.memory_mib).unwrap_or_default(),
    };
    let linux = definition.linux_parameters.clone().unwrap_or_default();
    Ok(ContainerSpec {
        id: container_id(task.id, &definition.name),
        image: definition.image.clone(),
        entry_point: definition.entry_point.clone(),
        command: if over.command.is_empty() { definition.command.clone() } else { over.command },
        environment,
        working_directory: definition.working_directory.clone(),
        user: definition.user.clone(),
        hostname: definition.hostname.clone(),
        readonly_root_filesystem: definition.readonly_root_filesystem == Some(true),
        privileged: definition.privileged == Some(true),
        labels: definition.docker_labels.clone(),
        port_mappings: definition.port_mappings.iter().map(port_mapping).collect(),
        limits: ResourceLimits {
            cpu_units: sizes.cpu_units,
            memory_mib: sizes.memory_mib,
            memory_reservation_mib: over
                .memory_reservation_mib
                .or(definition.memory_reservation_mib)
                .unwrap_or_default(),
            swap_mib: linux.max_swap_mib,
            // As with ECS, it means nothing without swap.
            swappiness: linux.max_swap_mib.and(linux.swappiness),
            ..ResourceLimits::default()
        },
        mounts: storage::mounts(task_definition, definition)?,
        volumes_from: storage::volumes_from(definition),
        tmpfs: storage::tmpfs(&linux),
        linux: linux::settings(definition, &linux),
        // Known once it is known who has which.
        gpus: Vec::new(),
        names: linux::names(definition),
        // The agent's own drivers have a say in it.
        logs: LogSettings::default(),
        disable_networking: definition.disable_networking == Some(true),
        interactive: definition.interactive == Some(true),
        pseudo_terminal: definition.pseudo_terminal == Some(true),
    })
}

fn port_mapping(mapping: &barque_model::container_definition::PortMapping) -> PortMapping {
    let (container_port, port_count) = mapping.row();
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

/// Each port of a row by itself.
pub(crate) fn each_port(binding: &NetworkBinding) -> impl Iterator<Item = NetworkBinding> {
    let binding = binding.clone();
    (0..binding.port_count).map(move |further| NetworkBinding {
        container_port: binding.container_port.saturating_add(further),
        host_port: binding.host_port.saturating_add(further),
        port_count: 1,
        ..binding.clone()
    })
}

/// Published ports in the model's words.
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
