//! Resource usage of a container.

use std::collections::BTreeMap;

/// A container's cumulative and current resource usage.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ContainerStats {
    /// CPU time of all the container's processes, in nanoseconds.
    pub cpu_usage_ns: u64,
    /// Total CPU time of the host at the same moment, including idle time, in nanoseconds.
    pub system_cpu_ns: u64,
    /// Number of CPUs on the host.
    pub online_cpus: u32,
    /// Memory in use, in bytes.
    pub memory_usage_bytes: u64,
    /// Memory limit in bytes; 0 means unlimited.
    pub memory_limit_bytes: u64,
    /// Number of processes and threads.
    pub pids: u64,
    /// Bytes read from disks.
    pub block_read_bytes: u64,
    /// Bytes written to disks.
    pub block_write_bytes: u64,
    /// Counters by interface name, excluding loopback.
    pub networks: BTreeMap<String, NetworkStats>,
    /// Further counters, which only the task metadata endpoint reports.
    pub details: StatsDetails,
}

/// The counters that Docker's statistics contain beyond the totals in [`ContainerStats`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StatsDetails {
    /// CPU time in user mode, in nanoseconds.
    pub cpu_user_ns: u64,
    /// CPU time in kernel mode, in nanoseconds.
    pub cpu_kernel_ns: u64,
    /// CPU time on each CPU, in nanoseconds. Empty on cgroup v2.
    pub per_cpu_ns: Vec<u64>,
    /// Number of elapsed periods of the CPU quota.
    pub periods: u64,
    /// Number of periods in which the container was throttled.
    pub throttled_periods: u64,
    /// Total time for which the container was throttled, in nanoseconds.
    pub throttled_ns: u64,
    /// Highest memory usage, in bytes. `None` on cgroup v2.
    pub memory_peak_bytes: Option<u64>,
    /// Number of times that memory usage reached the limit. `None` on cgroup v2.
    pub memory_limit_hits: Option<u64>,
    /// The contents of the cgroup's `memory.stat`, whose keys depend on the cgroup version.
    pub memory: BTreeMap<String, u64>,
    /// Maximum number of processes and threads, if there is a limit.
    pub pids_limit: Option<u64>,
    /// Bytes transferred, by device and operation.
    pub block_bytes: Vec<BlockCounter>,
    /// Number of requests, by device and operation.
    pub block_operations: Vec<BlockCounter>,
}

/// An I/O counter of one block device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockCounter {
    /// Major device number.
    pub major: u32,
    /// Minor device number.
    pub minor: u32,
    /// Docker's name for the operation, such as `Read` on cgroup v1 and `read` on v2.
    pub operation: String,
    /// The count.
    pub value: u64,
}

/// Traffic counters of a network interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct NetworkStats {
    /// Bytes received.
    pub rx_bytes: u64,
    /// Packets received.
    pub rx_packets: u64,
    /// Receive errors.
    pub rx_errors: u64,
    /// Received packets that were dropped.
    pub rx_dropped: u64,
    /// Bytes sent.
    pub tx_bytes: u64,
    /// Packets sent.
    pub tx_packets: u64,
    /// Send errors.
    pub tx_errors: u64,
    /// Outgoing packets that were dropped.
    pub tx_dropped: u64,
}
