//! Linux host facilities that the `oci` and `docker` runtimes share: cgroups, network namespaces, task
//! networks, firewall rules, metadata listeners, host ports, bind mounts and injected faults.
//!
//! **Invariants**
//! - Work in another network namespace runs on a dedicated thread that exits afterwards, so no other thread
//!   changes its namespace.
//! - Network setup is idempotent, and several agents on one host can run it concurrently.
//! - Bridges, namespaces and firewall rules outlive the agent that created them.
//!
//! **Not here**: creating and supervising containers (`barque-runtime-oci`, `barque-runtime-docker`), serving
//! requests on the metadata listeners (`barque-agent`).

pub mod cgroup;
mod error;
pub mod fault;
pub mod host_ports;
pub mod metadata_listener;
pub mod netns;
pub mod network;
pub mod pid_namespace;
pub mod port;
pub mod privileges;
pub mod process;
pub mod staging;
pub mod stats;
pub mod unix_socket;

pub use error::{CgroupError, NetworkError, StageError};
