//! What the engine is told.

use crate::action::Action;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::Timestamp;
use barque_model::task::NetworkBinding;

/// Something that happened. Facts may come late and twice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact {
    /// The masters want the task stopped (they know why).
    StopWanted,
    /// No master was heard for as long as the task may run without one.
    Fenced {
        /// For how long.
        silence_s: u64,
    },
    /// The task is nobody's any more: clean up as soon as it has stopped.
    CleanUpWanted,
    /// The sandbox is there.
    SandboxCreated,
    /// An image is there.
    Pulled {
        /// The reference asked for.
        image: String,
        /// `sha256:...` of it.
        image_digest: String,
        /// A registry knows it by that digest.
        is_from_registry: bool,
    },
    /// A container was created.
    Created {
        /// Its name.
        container: String,
    },
    /// A container was started.
    Started {
        /// Its name.
        container: String,
        /// What that gave.
        started: Started,
    },
    /// A signal was delivered.
    Signalled {
        /// The container's name.
        container: String,
        /// The signal.
        signal: i32,
    },
    /// A health check ended.
    HealthChecked {
        /// The container's name.
        container: String,
        /// Whether it passed.
        is_healthy: bool,
    },
    /// Nothing of the task is left on the machine.
    SandboxRemoved,
    /// An action failed.
    Failed {
        /// Which one.
        action: Action,
        /// How.
        failure: Failure,
    },
    /// A container ended.
    Exited {
        /// Its name.
        container: String,
        /// Its exit code; 128 + n if signal n ended it.
        exit_code: i32,
        /// Whether the kernel killed it for its memory.
        oom_killed: bool,
        /// When.
        at: Timestamp,
    },
}

/// What starting a container gave.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Started {
    /// The runtime's own id.
    pub runtime_id: String,
    /// `sha256:...` of its image; empty if the runtime does not say.
    pub image_digest: String,
    /// Ports published on the host.
    pub bindings: Vec<NetworkBinding>,
    /// When.
    pub at: Timestamp,
}

/// How an action failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// What that means for the task.
    pub kind: FailureKind,
    /// In ECS's words: `CannotPullContainerError: ...`.
    pub reason: String,
}

/// What a failure means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// It may go well if tried again: the runtime is not there for now.
    Transient,
    /// It will not go well.
    Final,
    /// The runtime did not answer: what was asked for may happen yet.
    TimedOut,
    /// What it was to act on does not exist.
    Gone,
}

/// A container as the runtime has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observed {
    /// Its name.
    pub container: String,
    /// The runtime's own id.
    pub runtime_id: String,
    /// `sha256:...` of its image.
    pub image_digest: String,
    /// Ports published on the host.
    pub bindings: Vec<NetworkBinding>,
    /// Where it stands.
    pub state: ObservedState,
}

/// Where a container stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObservedState {
    /// Never started.
    Created,
    /// Runs.
    Running {
        /// Since when.
        started_at: Timestamp,
    },
    /// Ended.
    Exited {
        /// Its exit code.
        exit_code: i32,
        /// Whether the kernel killed it for its memory.
        oom_killed: bool,
        /// When.
        at: Timestamp,
    },
}
