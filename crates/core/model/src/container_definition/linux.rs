use alloc::string::String;
use alloc::vec::Vec;

use crate::status::wire_enum;

/// What only Linux knows of a container (`linuxParameters`).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LinuxParameters {
    /// Capabilities beyond the default ones, without `CAP_`; `ALL` is all.
    pub capabilities_add: Vec<String>,
    /// Capabilities to take away.
    pub capabilities_drop: Vec<String>,
    /// Devices of the machine.
    pub devices: Vec<Device>,
    /// A small first process passes signals on and reaps children.
    pub init_process_enabled: Option<bool>,
    /// Swap in MiB; 0 is none.
    pub max_swap_mib: Option<u32>,
    /// How readily it is swapped out, 0 to 100.
    pub swappiness: Option<u32>,
    /// Size of `/dev/shm` in MiB.
    pub shared_memory_size_mib: Option<u32>,
    /// File systems in memory.
    pub tmpfs: Vec<Tmpfs>,
}

/// A device of the machine in a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Device {
    /// Its path on the machine.
    pub host_path: String,
    /// Its path in the container; empty means the same.
    pub container_path: String,
    /// What the container may do with it; empty means everything.
    pub permissions: Vec<DevicePermission>,
}

wire_enum!(
    /// What a container may do with a device.
    DevicePermission {
        /// Read from it.
        Read = "read",
        /// Write to it.
        Write = "write",
        /// Make a node for it.
        Mknod = "mknod",
    }
);

/// A file system in memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tmpfs {
    /// Where it is mounted.
    pub container_path: String,
    /// Most it can hold, in MiB.
    pub size_mib: u32,
    /// Options of `mount`.
    pub mount_options: Vec<String>,
}

/// A limit of the processes of a container. -1 is no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ulimit {
    /// What is limited.
    pub name: UlimitName,
    /// What holds; a process may raise it up to the other.
    pub soft_limit: i32,
    /// What it can be raised to.
    pub hard_limit: i32,
}

wire_enum!(
    /// What a ulimit limits.
    UlimitName {
        /// Size of core dumps.
        Core = "core",
        /// Processor time.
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
        /// Real-time processor time.
        Rttime = "rttime",
        /// Queued signals.
        Sigpending = "sigpending",
        /// Size of the stack.
        Stack = "stack",
    }
);

/// A kernel parameter of the container's namespaces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SystemControl {
    /// Its name, such as `net.core.somaxconn`.
    pub namespace: String,
    /// Its value.
    pub value: String,
}
