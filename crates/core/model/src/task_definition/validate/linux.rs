//! Validation of Linux-specific settings: capabilities, devices, ulimits, tmpfs mounts and kernel parameters.

use crate::container_definition::{ContainerDefinition, LinuxParameters, SystemControl, Tmpfs};
use crate::error::Invalid;
use crate::task_definition::{IpcMode, NetworkMode, TaskDefinitionSpec};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// Capabilities that ECS accepts, without `CAP_`.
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

/// Mount options that ECS accepts for tmpfs. Some take a value.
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
        check_parameters(&container.name, linux)?;
    }
    for ulimit in &container.ulimits {
        let soft_exceeds_hard = match (ulimit.soft_limit, ulimit.hard_limit) {
            (_, ..0) => false,
            (..0, _) => true,
            (soft, hard) => soft > hard,
        };
        if soft_exceeds_hard {
            return Err(Invalid::client(format!(
                "Invalid 'ulimits' setting for container '{}': the soft limit of {} exceeds its hard limit.",
                container.name, ulimit.name
            )));
        }
    }
    container.system_controls.iter().try_for_each(|control| check_system_control(spec, container, control))
}

fn check_parameters(name: &str, linux: &LinuxParameters) -> Result<(), Invalid> {
    for (member, capabilities) in [("add", &linux.capabilities_add), ("drop", &linux.capabilities_drop)] {
        let unknown: Vec<&str> =
            capabilities.iter().map(String::as_str).filter(|name| !CAPABILITIES.contains(name)).collect();
        if !unknown.is_empty() {
            return Err(Invalid::client(format!(
                "Unrecognized Linux capabilities in {member}: [{}]",
                unknown.join(", ")
            )));
        }
    }
    if let Some(device) = linux.devices.iter().find(|device| !device.host_path.starts_with('/')) {
        return Err(Invalid::client(format!(
            "Invalid 'devices' setting for container '{name}': '{}' is not an absolute device path.",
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
    linux.tmpfs.iter().try_for_each(|tmpfs| check_tmpfs(name, tmpfs))
}

fn check_tmpfs(name: &str, tmpfs: &Tmpfs) -> Result<(), Invalid> {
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

/// Allows only namespaced parameters, and only if the namespace is not shared with the host.
fn check_system_control(
    spec: &TaskDefinitionSpec,
    container: &ContainerDefinition,
    control: &SystemControl,
) -> Result<(), Invalid> {
    let name = control.namespace.as_str();
    let is_network = name.starts_with("net.");
    let is_ipc = name.starts_with("fs.mqueue.")
        || ["msgmax", "msgmnb", "msgmni", "sem", "shmall", "shmmax", "shmmni", "shm_rmid_forced"]
            .iter()
            .any(|known| name.strip_prefix("kernel.") == Some(known));
    let reject = |reason: &str| {
        let message =
            format!("Invalid 'systemControls' setting for container '{}': {name} {reason}.", container.name);
        Err(Invalid::client(message))
    };
    if !is_network && !is_ipc {
        return reject("is not a namespaced kernel parameter");
    }
    if is_network && spec.network_mode == NetworkMode::Host {
        return reject("is not supported when networkMode=host");
    }
    if is_ipc && spec.ipc_mode == Some(IpcMode::Host) {
        return reject("is not supported when ipcMode=host");
    }
    Ok(())
}
