//! What a runtime tells by itself, and what it finds when asked.

use crate::spec::{ContainerId, HostPort};

/// A change that nobody asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RuntimeEvent {
    /// A container has ended.
    Exited {
        /// Which one.
        id: ContainerId,
        /// 128 + n when signal n ended it.
        exit_code: i32,
        /// The kernel killed it for its memory.
        oom_killed: bool,
        /// Unix time in milliseconds.
        at_ms: u64,
    },
    /// Events were lost: read the list again.
    Lagged,
}

/// Where a container stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ContainerState {
    /// Created, never started.
    Created,
    /// Its first process runs.
    Running {
        /// Process id on the host; 0 where there is none.
        pid: u32,
        /// Unix time in milliseconds.
        started_at_ms: u64,
    },
    /// Its first process has ended.
    Exited {
        /// 128 + n when signal n ended it; -1 if nobody could keep it.
        exit_code: i32,
        /// The kernel killed it for its memory.
        oom_killed: bool,
        /// Unix time in milliseconds.
        finished_at_ms: u64,
    },
}

/// One container of ours, as found on the machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedContainer {
    /// Identity.
    pub id: ContainerId,
    /// Log index of the assignment it was made for.
    pub generation: u64,
    /// The runtime's own id.
    pub runtime_id: String,
    /// Image reference it was made from.
    pub image: String,
    /// `sha256:...` of the image's configuration.
    pub image_id: String,
    /// Where it stands.
    pub state: ContainerState,
    /// Published ports.
    pub ports: Vec<HostPort>,
}
