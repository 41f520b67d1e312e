//! What only Linux knows: capabilities, devices, limits, file systems in memory, kernel parameters.

use crate::container_definition::{ContainerDefinition, LinuxParameters, SystemControl, Tmpfs};
use crate::error::Invalid;
use crate::task_definition::{IpcMode, NetworkMode, TaskDefinitionSpec};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// Capabilities that ECS knows, without `CAP_`.
const CAPABILITIES: &[&str] = &[
    "ALL",
    "AUDIT_CONTROL",
    "AUDIT_WRITE",
    "BLOCK_SUSPEND",
    "CHOWN",
    "DAC_OVERRIDE",
    "DAC_READ_SEARCH",
    "FOWNER",
    "FSETID",
    "IPC_LOCK",
    "IPC_OWNER",
    "KILL",
    "LEASE",
    "LINUX_IMMUTABLE",
    "MAC_ADMIN",
    "MAC_OVERRIDE",
    "MKNOD",
    "NET_ADMIN",
    "NET_BIND_SERVICE",
    "NET_BROADCAST",
    "NET_RAW",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_ADMIN",
    "SYS_BOOT",
    "SYS_CHROOT",
    "SYS_MODULE",
    "SYS_NICE",
    "SYS_PACCT",
    "SYS_PTRACE",
    "SYS_RAWIO",
    "SYS_RESOURCE",
    "SYS_TIME",
    "SYS_TTY_CONFIG",
    "SYSLOG",
    "WAKE_ALARM",
];

/// Options of `mount` that ECS knows for file systems in memory. Some take a value.
const MOUNT_OPTIONS: &[&str] = &[
    "defaults",
    "ro",
    "rw",
    "suid",
    "nosuid",
    "dev",
    "nodev",
    "exec",
    "noexec",
    "sync",
    "async",
    "dirsync",
    "remount",
    "mand",
    "nomand",
    "atime",
    "noatime",
    "diratime",
    "nodiratime",
    "bind",
    "rbind",
    "unbindable",
    "runbindable",
    "private",
    "rprivate",
    "shared",
    "rshared",
    "slave",
    "rslave",
    "relatime",
    "norelatime",
    "strictatime",
    "nostrictatime",
    "mode",
    "uid",
    "gid",
    "nr_inodes",
    "nr_blocks",
    "mpol",
    "size",
    "huge",
    "lazytime",
    "nolazytime",
];

pub(super) fn check(spec: &TaskDefinitionSpec, container: &ContainerDefinition) -> Result<(), Invalid> {
    if let Some(linux) = &container.linux_parameters {
        parameters(&container.name, linux)?;
    }
    for ulimit in &container.ulimits {
        let is_above = match (ulimit.soft_limit, ulimit.hard_limit) {
            (_, ..0) => false,
            (..0, _) => true,
            (soft, hard) => soft > hard,
        };
        if is_above {
            return Err(Invalid::client(format!(
                "Invalid 'ulimits' setting for container '{}': the soft limit of {} is above the hard one.",
                container.name, ulimit.name
            )));
        }
    }
    container.system_controls.iter().try_for_each(|control| system_control(spec, container, control))
}

fn parameters(name: &str, linux: &LinuxParameters) -> Result<(), Invalid> {
    for (member, given) in [("add", &linux.capabilities_add), ("drop", &linux.capabilities_drop)] {
        let unknown: Vec<&str> =
            given.iter().map(String::as_str).filter(|name| !CAPABILITIES.contains(name)).collect();
        if !unknown.is_empty() {
            return Err(Invalid::client(format!(
                "Unrecognized Linux capabilities in {member}: [{}]",
                unknown.join(", ")
            )));
        }
    }
    if let Some(device) = linux.devices.iter().find(|device| !device.host_path.starts_with('/')) {
        return Err(Invalid::client(format!(
            "Invalid 'devices' setting for container '{name}': '{}' is no path of a device.",
            device.host_path
        )));
    }
    if linux.swappiness.is_some_and(|swappiness| swappiness > 100) {
        return Err(Invalid::client(format!(
            "Invalid 'swappiness' setting for container '{name}': it must be between 0 and 100."
        )));
    }
    if linux.shared_memory_size_mib == Some(0) {
        return Err(Invalid::client(format!(
            "Invalid 'sharedMemorySize' setting for container '{name}': it must be above 0."
        )));
    }
    linux.tmpfs.iter().try_for_each(|tmpfs| in_memory(name, tmpfs))
}

fn in_memory(name: &str, tmpfs: &Tmpfs) -> Result<(), Invalid> {
    if !tmpfs.container_path.starts_with('/') || tmpfs.size_mib == 0 {
        return Err(Invalid::client(format!(
            "Invalid 'tmpfs' setting for container '{name}': it needs an absolute path and a size."
        )));
    }
    let is_known = |option: &str| MOUNT_OPTIONS.contains(&option.split('=').next().unwrap_or_default());
    match tmpfs.mount_options.iter().find(|option| !is_known(option)) {
        Some(option) => {
            Err(Invalid::client(format!("The {option} tmpfs mount option specified is invalid.")))
        }
        None => Ok(()),
    }
}

/// Only parameters that belong to a namespace may be set, and only where that is the container's own.
fn system_control(
    spec: &TaskDefinitionSpec,
    container: &ContainerDefinition,
    control: &SystemControl,
) -> Result<(), Invalid> {
    let name = control.namespace.as_str();
    let of_network = name.starts_with("net.");
    let of_ipc = name.starts_with("fs.mqueue.")
        || ["msgmax", "msgmnb", "msgmni", "sem", "shmall", "shmmax", "shmmni", "shm_rmid_forced"]
            .iter()
            .any(|known| name.strip_prefix("kernel.") == Some(known));
    let refuse = |why: &str| {
        let message =
            format!("Invalid 'systemControls' setting for container '{}': {name} {why}.", container.name);
        Err(Invalid::client(message))
    };
    if !of_network && !of_ipc {
        return refuse("belongs to no namespace of a container");
    }
    if of_network && spec.network_mode == NetworkMode::Host {
        return refuse("is not supported when networkMode=host");
    }
    if of_ipc && spec.ipc_mode == Some(IpcMode::Host) {
        return refuse("is not supported when ipcMode=host");
    }
    Ok(())
}
