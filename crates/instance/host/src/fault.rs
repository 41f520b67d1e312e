//! Injects faults into the processes and network namespaces of containers.
//!
//! No fault depends on the process that injected it. The kernel ends a network fault, because its rules match only
//! while an element of a set exists, and that element has a timeout. CPU stress is a process that ends by itself.

mod processes;
pub mod stress;

pub use crate::network::fault::{Destinations, Endpoint, FaultNamespace, NetworkFault, is_host_cut_off};
pub use processes::{container_processes, listening_endpoints, processes_using, signal_by_name};

use std::io;

/// A fault cannot be injected or removed.
#[derive(Debug, thiserror::Error)]
pub enum FaultError {
    /// The fault would affect the whole host.
    #[error("the task uses the host's network; network faults need the network mode awsvpc or bridge")]
    HostNetwork,
    /// The namespace cannot be entered, or lacks its interface.
    #[error(transparent)]
    Network(#[from] crate::NetworkError),
    /// The kernel rejected the rules.
    #[error("failed to change the nftables rules: {0}")]
    Rules(#[source] io::Error),
    /// The kernel rejected the queueing disciplines.
    #[error("failed to delay packets: {0}; the host's kernel needs the modules sch_prio and sch_netem")]
    Delay(#[source] io::Error),
    /// The namespace has one queue for delayed packets.
    #[error("another latency fault is in effect in the task")]
    LatencyInEffect,
    /// The namespace has the maximum number of faults.
    #[error("the task already has {0} network faults; end one first")]
    TooMany(usize),
    /// A process cannot be inspected or signalled.
    #[error("failed to access the container's processes: {0}")]
    Processes(#[source] io::Error),
    /// The process that uses the CPU did not start.
    #[error("failed to start the CPU stress: {0}")]
    Stress(#[source] io::Error),
}
