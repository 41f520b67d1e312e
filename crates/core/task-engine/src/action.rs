//! Actions that the engine requests from the container runtime.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::Timestamp;

/// Requests that a process exit.
pub const SIGTERM: i32 = 15;
/// Kills a process.
pub const SIGKILL: i32 = 9;

/// An operation on the runtime. The value is its own identity: equal actions are never in flight at the same
/// time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// Creates the resources that the containers share.
    CreateSandbox,
    /// Pulls an image, once for all containers that use it.
    Pull {
        /// Image reference.
        image: String,
    },
    /// Creates a container without starting it.
    Create {
        /// Container name.
        container: String,
    },
    /// Starts a created container.
    Start {
        /// Container name.
        container: String,
    },
    /// Restarts an exited container in place.
    Restart {
        /// Container name.
        container: String,
    },
    /// Sends a signal to a container.
    Signal {
        /// Container name.
        container: String,
        /// [`SIGTERM`] or [`SIGKILL`].
        signal: i32,
    },
    /// Runs a container's health check.
    CheckHealth {
        /// Container name.
        container: String,
    },
    /// Removes all of the task's resources, including running containers.
    RemoveSandbox,
}

impl Action {
    /// Returns the state that the action should reach, in ECS's wording.
    pub(crate) const fn target_state(&self) -> &'static str {
        match self {
            Self::Pull { .. } => "pulled",
            Self::CreateSandbox | Self::Create { .. } => "created",
            Self::Start { .. } | Self::Restart { .. } => "started",
            Self::CheckHealth { .. } => "checked",
            Self::Signal { .. } | Self::RemoveSandbox => "stopped",
        }
    }
}

/// The result of one step.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Step {
    /// Actions to execute. They count as in flight from now on.
    pub actions: Vec<Action>,
    /// When to step again if no fact arrives first; `None` if only a fact can change anything.
    pub wake_at: Option<Timestamp>,
}

impl Step {
    /// Schedules a wake-up no later than `at`.
    pub(crate) fn wake(&mut self, at: Timestamp) {
        self.wake_at = Some(self.wake_at.map_or(at, |earlier| earlier.min(at)));
    }
}
