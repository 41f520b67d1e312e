//! What the engine wants done.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::Timestamp;

/// Asks a process to end.
pub const SIGTERM: i32 = 15;
/// Ends a process.
pub const SIGKILL: i32 = 9;

/// One thing to do to the runtime. Its own value names it: the same action is never under way twice.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// Prepare what the containers share.
    CreateSandbox,
    /// Have an image; the containers that share it share the pull.
    Pull {
        /// Its reference.
        image: String,
    },
    /// Create a container, not started.
    Create {
        /// Its name.
        container: String,
    },
    /// Start a created container.
    Start {
        /// Its name.
        container: String,
    },
    /// Start a container again that has ended, as it is.
    Restart {
        /// Its name.
        container: String,
    },
    /// Send a signal to a container.
    Signal {
        /// Its name.
        container: String,
        /// [`SIGTERM`] or [`SIGKILL`].
        signal: i32,
    },
    /// Run the health check of a container.
    CheckHealth {
        /// Its name.
        container: String,
    },
    /// Remove everything the task left, running or not.
    RemoveSandbox,
}

impl Action {
    /// Where the action should have led, in ECS's words.
    pub(crate) const fn aim(&self) -> &'static str {
        match self {
            Self::Pull { .. } => "pulled",
            Self::CreateSandbox | Self::Create { .. } => "created",
            Self::Start { .. } | Self::Restart { .. } => "started",
            Self::CheckHealth { .. } => "checked",
            Self::Signal { .. } | Self::RemoveSandbox => "stopped",
        }
    }
}

/// What to do now.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Step {
    /// Actions to begin. They are under way from now on.
    pub actions: Vec<Action>,
    /// When to step again if no fact comes before; `None` if only a fact changes anything.
    pub wake_at: Option<Timestamp>,
}

impl Step {
    /// Looks again at `at` at the latest.
    pub(crate) fn wake(&mut self, at: Timestamp) {
        self.wake_at = Some(self.wake_at.map_or(at, |earlier| earlier.min(at)));
    }
}
