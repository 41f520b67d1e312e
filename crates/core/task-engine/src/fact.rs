//! Inputs to the engine.

use crate::action::Action;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::Timestamp;
use barque_model::task::NetworkBinding;

/// An event that concerns the task. Facts may be delayed or duplicated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact {
    /// The masters requested that the task stop; they hold the reason.
    StopRequested,
    /// The agent has had no contact with a master for the task's fencing timeout.
    Fenced {
        /// Seconds without contact.
        silence_s: u64,
    },
    /// The host needs the task to stop.
    Evicted {
        /// The `stoppedReason`.
        reason: &'static str,
    },
    /// The task is no longer assigned and must be cleaned up as soon as it has stopped.
    CleanUpRequested,
    /// The sandbox was created.
    SandboxCreated,
    /// An image is available.
    Pulled {
        /// The requested image reference.
        image: String,
        /// Image digest (`sha256:...`).
        image_digest: String,
        /// Whether `image_digest` is a registry digest.
        is_from_registry: bool,
    },
    /// A container was created.
    Created {
        /// Container name.
        container: String,
    },
    /// A container was started.
    Started {
        /// Container name.
        container: String,
        /// Details of the started container.
        started: Started,
    },
    /// A signal was delivered.
    Signalled {
        /// The container's name.
        container: String,
        /// The signal.
        signal: i32,
    },
    /// A health check finished.
    HealthChecked {
        /// The container's name.
        container: String,
        /// Whether it passed.
        is_healthy: bool,
    },
    /// All of the task's resources were removed from the host.
    SandboxRemoved,
    /// An action failed.
    Failed {
        /// The action.
        action: Action,
        /// The failure.
        failure: Failure,
    },
    /// A container exited.
    Exited {
        /// Container name.
        container: String,
        /// Exit code; 128 + n if signal n ended the process.
        exit_code: i32,
        /// Whether the kernel's OOM killer ended the container.
        oom_killed: bool,
        /// Exit time.
        at: Timestamp,
    },
}

/// Details of a started container.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Started {
    /// Container ID assigned by the runtime.
    pub runtime_id: String,
    /// Image digest (`sha256:...`); empty if the runtime does not report it.
    pub image_digest: String,
    /// Ports published on the host.
    pub bindings: Vec<NetworkBinding>,
    /// Start time.
    pub at: Timestamp,
}

/// The failure of an action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Classification of the failure.
    pub kind: FailureKind,
    /// Reason in ECS's wording, such as `CannotPullContainerError: ...`.
    pub reason: String,
}

/// The classification of a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// A retry may succeed, for example because the runtime is temporarily unavailable.
    Transient,
    /// A retry will not succeed.
    Permanent,
    /// The task's roles or secrets are unusable. A task that is starting stops with the failure's own reason.
    Initialization,
    /// The runtime did not respond; the action may still take effect.
    TimedOut,
    /// The target of the action does not exist.
    NotFound,
}

/// A container as reported by the runtime.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observed {
    /// Container name.
    pub container: String,
    /// Container ID assigned by the runtime.
    pub runtime_id: String,
    /// Image digest (`sha256:...`).
    pub image_digest: String,
    /// Ports published on the host.
    pub bindings: Vec<NetworkBinding>,
    /// Container state.
    pub state: ObservedState,
}

/// The state of a container in the runtime.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObservedState {
    /// Never started.
    Created,
    /// Running.
    Running {
        /// Start time.
        started_at: Timestamp,
    },
    /// Exited.
    Exited {
        /// Exit code.
        exit_code: i32,
        /// Whether the kernel's OOM killer ended the container.
        oom_killed: bool,
        /// Exit time.
        at: Timestamp,
    },
}
