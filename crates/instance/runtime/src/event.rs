//! Runtime events and observed container state.

use crate::spec::{ContainerId, HostPort};

/// An asynchronous notification from the runtime.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RuntimeEvent {
    /// A container has exited.
    Exited {
        /// The container that exited.
        id: ContainerId,
        /// The exit code; 128 + n if terminated by signal n.
        exit_code: i32,
        /// Whether the container was OOM-killed.
        oom_killed: bool,
        /// Unix time in milliseconds.
        at_ms: u64,
    },
    /// Events were dropped. The subscriber must list the containers again.
    Lagged,
}

/// The lifecycle state of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ContainerState {
    /// Created but never started.
    Created,
    /// The init process is running.
    Running {
        /// Process ID on the host, or 0 if there is none.
        pid: u32,
        /// Unix time in milliseconds.
        started_at_ms: u64,
    },
    /// The init process has exited.
    Exited {
        /// The exit code; 128 + n if terminated by signal n, or -1 if it was not recorded.
        exit_code: i32,
        /// Whether the container was OOM-killed.
        oom_killed: bool,
        /// Unix time in milliseconds.
        finished_at_ms: u64,
    },
}

/// A container owned by this runtime, as observed on the host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedContainer {
    /// The container ID.
    pub id: ContainerId,
    /// Raft log index of the assignment that the container was created for.
    pub generation: u64,
    /// The runtime's native ID for the container.
    pub runtime_id: String,
    /// The image reference that the container was created from.
    pub image: String,
    /// The `sha256:` digest of the image configuration.
    pub image_id: String,
    /// The lifecycle state.
    pub state: ContainerState,
    /// Published ports.
    pub ports: Vec<HostPort>,
}
