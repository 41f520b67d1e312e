//! What a container asks of the kernel.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// What only Linux knows of a container. Also what shims are told: fields are only added, with a default.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LinuxSettings {
    /// Capabilities beyond Docker's default ones, without `CAP_`; `ALL` is all.
    pub capabilities_add: Vec<String>,
    /// Capabilities to take away; `ALL` leaves those that are added.
    pub capabilities_drop: Vec<String>,
    /// Devices of the machine.
    pub devices: Vec<Device>,
    /// Size of `/dev/shm` in MiB; 0 means 64.
    pub shared_memory_mib: u32,
    /// Limits of its processes.
    pub ulimits: Vec<Ulimit>,
    /// Parameters of the kernel for its namespaces, such as `net.core.somaxconn`.
    pub system_controls: BTreeMap<String, String>,
    /// A small first process passes signals on and reaps children.
    pub init_process: bool,
    /// `no-new-privileges` and `apparmor:PROFILE`, and with Docker whatever its Engine knows.
    pub security_options: Vec<String>,
}

/// A device of the machine in a container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Device {
    /// Its path on the machine; a directory stands for all devices in it.
    pub host_path: String,
    /// Its path in the container.
    pub container_path: String,
    /// What the container may do with it: `r`, `w` and `m` (make a node for it).
    pub access: String,
}

/// A GPU of the machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gpu {
    /// How its driver names it: `GPU-...`; the number of its device file where the driver says nothing.
    pub id: String,
    /// Its device file.
    pub path: PathBuf,
}

/// A limit of processes. `None` is no limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ulimit {
    /// What is limited, as in the shell and in ECS: `nofile`.
    pub name: String,
    /// What holds; a process may raise it up to the other.
    pub soft: Option<u64>,
    /// What it can be raised to.
    pub hard: Option<u64>,
}

/// Whose processes, or whose shared memory, semaphores and queues the containers of a task see.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Sharing {
    /// Each its own.
    #[default]
    Own,
    /// Those of the task.
    Task,
    /// Those of the machine.
    Host,
}
