//! Resource usage of a container.

use std::collections::BTreeMap;

/// What a container has used so far, and uses now.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ContainerStats {
    /// CPU time of all its processes, in nanoseconds.
    pub cpu_usage_ns: u64,
    /// CPU time of the whole machine at the same moment, idle time included, in nanoseconds.
    pub system_cpu_ns: u64,
    /// Processors of the machine.
    pub online_cpus: u32,
    /// Memory in use, in bytes.
    pub memory_usage_bytes: u64,
    /// Most memory that it may use, in bytes; 0 means no bound.
    pub memory_limit_bytes: u64,
    /// Processes and threads.
    pub pids: u64,
    /// Bytes read from disks.
    pub block_read_bytes: u64,
    /// Bytes written to disks.
    pub block_write_bytes: u64,
    /// Its interfaces, but for loopback.
    pub networks: BTreeMap<String, NetworkStats>,
}

/// What went through an interface.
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
    /// Packets to send that were dropped.
    pub tx_dropped: u64,
}
