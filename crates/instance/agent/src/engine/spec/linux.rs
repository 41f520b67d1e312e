//! Converts a container's Linux settings to the runtime's types.

use barque_model::container_definition::{
    self as model, ContainerDefinition, DevicePermission, LinuxParameters,
};
use barque_model::short_names;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::task_definition::{IpcMode, PidMode};
use barque_runtime::{Device, Link, LinuxSettings, NameSettings, NamespaceMode, Ulimit};

/// Builds the capabilities, devices, ulimits and kernel parameters.
pub(super) fn settings(container: &ContainerDefinition, linux: &LinuxParameters) -> LinuxSettings {
    let controls = container.system_controls.iter();
    LinuxSettings {
        capabilities_add: linux.capabilities_add.clone(),
        capabilities_drop: linux.capabilities_drop.clone(),
        devices: linux.devices.iter().map(device).collect(),
        shared_memory_mib: linux.shared_memory_size_mib.unwrap_or_default(),
        ulimits: container.ulimits.iter().map(ulimit).collect(),
        system_controls: controls.map(|control| (control.namespace.clone(), control.value.clone())).collect(),
        init_process: linux.init_process_enabled == Some(true),
        security_options: container.docker_security_options.clone(),
    }
}

fn device(device: &model::Device) -> Device {
    let all = [DevicePermission::Read, DevicePermission::Write, DevicePermission::Mknod];
    let permissions = if device.permissions.is_empty() { &all[..] } else { &device.permissions };
    let letter = |permission: &DevicePermission| match permission {
        DevicePermission::Read => 'r',
        DevicePermission::Write => 'w',
        DevicePermission::Mknod => 'm',
    };
    let container_path =
        if device.container_path.is_empty() { &device.host_path } else { &device.container_path };
    Device {
        host_path: device.host_path.clone(),
        container_path: container_path.clone(),
        access: permissions.iter().map(letter).collect(),
    }
}

fn ulimit(ulimit: &model::Ulimit) -> Ulimit {
    // -1 means unlimited.
    let number = |limit: i32| u64::try_from(limit).ok();
    Ulimit {
        name: ulimit.name.as_str().to_owned(),
        soft: number(ulimit.soft_limit),
        hard: number(ulimit.hard_limit),
    }
}

/// Builds the container's name resolution settings.
pub(super) fn name_settings(task: &TaskDefinitionSpec, container: &ContainerDefinition) -> NameSettings {
    let link = |link: &String| {
        let (name, alias) = link.split_once(':').unwrap_or((link, link));
        Link { container: name.to_owned(), alias: alias.to_owned() }
    };
    let entries = container.extra_hosts.iter();
    let short = short_names::are_defined(task).then(|| short_names::SEARCH_DOMAIN.to_owned());
    NameSettings {
        dns_servers: container.dns_servers.clone(),
        dns_search_domains: short.into_iter().chain(container.dns_search_domains.clone()).collect(),
        extra_hosts: entries.map(|entry| (entry.hostname.clone(), entry.ip_address.clone())).collect(),
        links: container.links.iter().map(link).collect(),
    }
}

/// Converts the task's PID namespace mode.
pub(super) fn pid_mode(mode: Option<PidMode>) -> NamespaceMode {
    match mode {
        None => NamespaceMode::Private,
        Some(PidMode::Task) => NamespaceMode::Task,
        Some(PidMode::Host) => NamespaceMode::Host,
    }
}

/// Converts the task's IPC namespace mode.
pub(super) fn ipc_mode(mode: Option<IpcMode>) -> NamespaceMode {
    match mode {
        None | Some(IpcMode::None) => NamespaceMode::Private,
        Some(IpcMode::Task) => NamespaceMode::Task,
        Some(IpcMode::Host) => NamespaceMode::Host,
    }
}
