use alloc::string::String;
use alloc::vec::Vec;

use crate::status::wire_enum;

/// Linux-specific settings of a container (`linuxParameters`).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LinuxParameters {
    /// Capabilities to add to the defaults, without `CAP_`; `ALL` adds all.
    pub capabilities_add: Vec<String>,
    /// Capabilities to drop.
    pub capabilities_drop: Vec<String>,
    /// Host devices to expose.
    pub devices: Vec<Device>,
    /// Whether to run an init process that forwards signals and reaps children.
    pub init_process_enabled: Option<bool>,
    /// Swap limit in MiB; 0 disables swap.
    pub max_swap_mib: Option<u32>,
    /// Swappiness, 0 to 100.
    pub swappiness: Option<u32>,
    /// Size of `/dev/shm` in MiB.
    pub shared_memory_size_mib: Option<u32>,
    /// Mounts of type tmpfs.
    pub tmpfs: Vec<Tmpfs>,
}

/// A host device exposed to a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Device {
    /// Path on the host.
    pub host_path: String,
    /// Path in the container; empty means the host path.
    pub container_path: String,
    /// Permissions on the device; empty means all.
    pub permissions: Vec<DevicePermission>,
}

wire_enum!(
    /// A container's permission on a device.
    DevicePermission {
        /// Read from the device.
        Read = "read",
        /// Write to the device.
        Write = "write",
        /// Create a device node.
        Mknod = "mknod",
    }
);

/// A tmpfs mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tmpfs {
    /// Mount path in the container.
    pub container_path: String,
    /// Maximum size, in MiB.
    pub size_mib: u32,
    /// Options of `mount`.
    pub mount_options: Vec<String>,
}

/// A resource limit for a container's processes. -1 means unlimited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ulimit {
    /// The limited resource.
    pub name: UlimitName,
    /// Soft limit; a process may raise it up to the hard limit.
    pub soft_limit: i32,
    /// Hard limit.
    pub hard_limit: i32,
}

wire_enum!(
    /// The resource that a ulimit applies to.
    UlimitName {
        /// Size of core dumps.
        Core = "core",
        /// CPU time.
        Cpu = "cpu",
        /// Size of the data segment.
        Data = "data",
        /// Size of files.
        Fsize = "fsize",
        /// File locks.
        Locks = "locks",
        /// Locked memory.
        Memlock = "memlock",
        /// Bytes in message queues.
        Msgqueue = "msgqueue",
        /// Scheduling priority.
        Nice = "nice",
        /// Open files.
        Nofile = "nofile",
        /// Processes.
        Nproc = "nproc",
        /// Resident memory.
        Rss = "rss",
        /// Real-time priority.
        Rtprio = "rtprio",
        /// Real-time CPU time.
        Rttime = "rttime",
        /// Queued signals.
        Sigpending = "sigpending",
        /// Size of the stack.
        Stack = "stack",
    }
);

/// A namespaced kernel parameter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SystemControl {
    /// Parameter name, such as `net.core.somaxconn`.
    pub namespace: String,
    /// The value.
    pub value: String,
}
