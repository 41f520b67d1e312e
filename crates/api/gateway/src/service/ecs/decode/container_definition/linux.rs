use barque_model::Invalid;
use barque_model::container_definition::{
    Device, DevicePermission, LinuxParameters, SystemControl, Tmpfs, Ulimit, UlimitName,
};

use super::{each, word};
use crate::service::ecs::decode::number;
use crate::service::ecs::shapes;

pub(super) fn parameters(given: shapes::LinuxParameters) -> Result<LinuxParameters, Invalid> {
    let capabilities = given.capabilities.unwrap_or_default();
    Ok(LinuxParameters {
        capabilities_add: capabilities.add.unwrap_or_default(),
        capabilities_drop: capabilities.drop.unwrap_or_default(),
        devices: each(given.devices, device)?,
        init_process_enabled: given.init_process_enabled,
        max_swap_mib: number::optional("maxSwap", given.max_swap)?,
        swappiness: number::optional("swappiness", given.swappiness)?,
        shared_memory_size_mib: number::optional("sharedMemorySize", given.shared_memory_size)?,
        tmpfs: each(given.tmpfs, tmpfs)?,
    })
}

fn device(given: shapes::Device) -> Result<Device, Invalid> {
    let permission = |text: String| word("permissions", Some(&text), DevicePermission::parse);
    Ok(Device {
        host_path: given.host_path.unwrap_or_default(),
        container_path: given.container_path.unwrap_or_default(),
        permissions: each(given.permissions, permission)?,
    })
}

fn tmpfs(given: shapes::Tmpfs) -> Result<Tmpfs, Invalid> {
    Ok(Tmpfs {
        container_path: given.container_path.unwrap_or_default(),
        size_mib: number::unsigned("tmpfs size", given.size.unwrap_or_default())?,
        mount_options: given.mount_options.unwrap_or_default(),
    })
}

pub(super) fn ulimit(given: shapes::Ulimit) -> Result<Ulimit, Invalid> {
    Ok(Ulimit {
        name: word("ulimits.name", given.name.as_deref(), UlimitName::parse)?,
        soft_limit: given.soft_limit.unwrap_or_default(),
        hard_limit: given.hard_limit.unwrap_or_default(),
    })
}

pub(super) fn system_control(given: shapes::SystemControl) -> SystemControl {
    SystemControl { namespace: given.namespace.unwrap_or_default(), value: given.value.unwrap_or_default() }
}
