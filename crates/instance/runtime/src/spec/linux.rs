//! Linux-specific container settings.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// Linux-specific settings of a container. They are part of the shim protocol, so fields may only be added,
/// with a default.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LinuxSettings {
    /// Capabilities to add to Docker's defaults, without the `CAP_` prefix. `ALL` adds every capability.
    pub capabilities_add: Vec<String>,
    /// Capabilities to drop. `ALL` drops all except those that are added.
    pub capabilities_drop: Vec<String>,
    /// Host devices to expose.
    pub devices: Vec<Device>,
    /// Size of `/dev/shm` in MiB; 0 means 64.
    pub shared_memory_mib: u32,
    /// Process resource limits.
    pub ulimits: Vec<Ulimit>,
    /// Namespaced sysctls, such as `net.core.somaxconn`.
    pub system_controls: BTreeMap<String, String>,
    /// Whether to run a small init process that forwards signals and reaps children.
    pub init_process: bool,
    /// `no-new-privileges` and `apparmor:PROFILE`. The Docker runtime accepts any option that its Docker
    /// Engine supports.
    pub security_options: Vec<String>,
}

/// A host device exposed in a container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Device {
    /// Path on the host. A directory selects all devices in it.
    pub host_path: String,
    /// Path in the container.
    pub container_path: String,
    /// Permitted access: `r` (read), `w` (write) and `m` (mknod).
    pub access: String,
}

/// A GPU of the host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gpu {
    /// The driver's ID (`GPU-...`), or the device node's number if the driver reports none.
    pub id: String,
    /// Path of the device node.
    pub path: PathBuf,
}

/// A process resource limit. `None` means unlimited.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ulimit {
    /// The resource name as used by ECS, such as `nofile`.
    pub name: String,
    /// The soft limit, which a process may raise up to the hard limit.
    pub soft: Option<u64>,
    /// The hard limit.
    pub hard: Option<u64>,
}

/// How a task's containers share a PID or IPC namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NamespaceMode {
    /// Each container has a private namespace.
    #[default]
    #[serde(rename = "own")]
    Private,
    /// The containers share one namespace per task.
    Task,
    /// The containers use the host's namespace.
    Host,
}
