use barque_model::Invalid;
use barque_model::container_definition::{
    Device, DevicePermission, LinuxParameters, SystemControl, Tmpfs, Ulimit, UlimitName,
};

use super::{enum_value, list};
use crate::decode::number;
use crate::shapes;

pub(super) fn parameters(input: shapes::LinuxParameters) -> Result<LinuxParameters, Invalid> {
    let capabilities = input.capabilities.unwrap_or_default();
    Ok(LinuxParameters {
        capabilities_add: capabilities.add.unwrap_or_default(),
        capabilities_drop: capabilities.drop.unwrap_or_default(),
        devices: list(input.devices, device)?,
        init_process_enabled: input.init_process_enabled,
        max_swap_mib: number::optional("maxSwap", input.max_swap)?,
        swappiness: number::optional("swappiness", input.swappiness)?,
        shared_memory_size_mib: number::optional("sharedMemorySize", input.shared_memory_size)?,
        tmpfs: list(input.tmpfs, tmpfs)?,
    })
}

fn device(input: shapes::Device) -> Result<Device, Invalid> {
    let permission = |text: String| enum_value("permissions", Some(&text), DevicePermission::parse);
    Ok(Device {
        host_path: input.host_path.unwrap_or_default(),
        container_path: input.container_path.unwrap_or_default(),
        permissions: list(input.permissions, permission)?,
    })
}

fn tmpfs(input: shapes::Tmpfs) -> Result<Tmpfs, Invalid> {
    Ok(Tmpfs {
        container_path: input.container_path.unwrap_or_default(),
        size_mib: number::unsigned("tmpfs size", input.size.unwrap_or_default())?,
        mount_options: input.mount_options.unwrap_or_default(),
    })
}

pub(super) fn ulimit(input: shapes::Ulimit) -> Result<Ulimit, Invalid> {
    Ok(Ulimit {
        name: enum_value("ulimits.name", input.name.as_deref(), UlimitName::parse)?,
        soft_limit: input.soft_limit.unwrap_or_default(),
        hard_limit: input.hard_limit.unwrap_or_default(),
    })
}

pub(super) fn system_control(input: shapes::SystemControl) -> SystemControl {
    SystemControl { namespace: input.namespace.unwrap_or_default(), value: input.value.unwrap_or_default() }
}
