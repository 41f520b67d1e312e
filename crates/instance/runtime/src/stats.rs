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
