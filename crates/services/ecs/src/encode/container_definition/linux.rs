use barque_model::container_definition::{Device, LinuxParameters, SystemControl, Tmpfs, Ulimit};

use super::non_empty_list;
use crate::encode::scalar::{count, text, texts};
use crate::shapes;

pub(super) fn parameters(linux: &LinuxParameters) -> shapes::LinuxParameters {
    let add = &linux.capabilities_add;
    let drop = &linux.capabilities_drop;
    let changed = !add.is_empty() || !drop.is_empty();
    shapes::LinuxParameters {
        capabilities: changed.then(|| shapes::KernelCapabilities { add: texts(add), drop: texts(drop) }),
        devices: non_empty_list(&linux.devices, device),
        init_process_enabled: linux.init_process_enabled,
        max_swap: linux.max_swap_mib.and_then(count),
        swappiness: linux.swappiness.and_then(count),
        shared_memory_size: linux.shared_memory_size_mib.and_then(count),
        tmpfs: non_empty_list(&linux.tmpfs, tmpfs),
    }
}

fn device(device: &Device) -> shapes::Device {
    shapes::Device {
        host_path: Some(device.host_path.clone()),
        container_path: text(&device.container_path),
        permissions: non_empty_list(&device.permissions, ToString::to_string),
    }
}

fn tmpfs(tmpfs: &Tmpfs) -> shapes::Tmpfs {
    shapes::Tmpfs {
        container_path: Some(tmpfs.container_path.clone()),
        size: count(tmpfs.size_mib),
        mount_options: texts(&tmpfs.mount_options),
    }
}

pub(super) fn ulimit(ulimit: &Ulimit) -> shapes::Ulimit {
    shapes::Ulimit {
        name: Some(ulimit.name.to_string()),
        soft_limit: Some(ulimit.soft_limit),
        hard_limit: Some(ulimit.hard_limit),
    }
}

pub(super) fn system_control(control: &SystemControl) -> shapes::SystemControl {
    shapes::SystemControl { namespace: Some(control.namespace.clone()), value: Some(control.value.clone()) }
}
