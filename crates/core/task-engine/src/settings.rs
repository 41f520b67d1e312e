//! Timeouts and retry limits of the engine.

use barque_model::ContainerDefinition;

use crate::action::Action;

/// Engine settings. The defaults match those of the ECS agent where it has one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// Grace period between SIGTERM and SIGKILL for containers without a stop timeout
    /// (`ECS_CONTAINER_STOP_TIMEOUT`).
    pub stop_timeout_ms: u64,
    /// How long a stopped task's resources are kept (`ECS_ENGINE_TASK_CLEANUP_WAIT_DURATION`).
    pub cleanup_wait_ms: u64,
    /// Timeout of a pull (`ECS_IMAGE_PULL_TIMEOUT`). It must allow for large images on slow links; detecting
    /// a stalled transfer is up to the puller.
    pub pull_deadline_ms: u64,
    /// Timeout for creating a sandbox or a container (`ECS_CONTAINER_CREATE_TIMEOUT`).
    pub create_deadline_ms: u64,
    /// Timeout for starting a container (`ECS_CONTAINER_START_TIMEOUT`).
    pub start_deadline_ms: u64,
    /// Timeout for delivering a signal, and how long a killed container may take to exit before it is killed
    /// again.
    pub signal_deadline_ms: u64,
    /// Timeout for removing a sandbox.
    pub remove_deadline_ms: u64,
    /// Maximum number of attempts while the runtime is unavailable. With a backoff that doubles from half a
    /// second, seven attempts span half a minute, about the restart time of a container daemon.
    pub attempts_max: u32,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            stop_timeout_ms: 30_000,
            cleanup_wait_ms: 3 * 60 * 60 * 1000,
            pull_deadline_ms: 2 * 60 * 60 * 1000,
            create_deadline_ms: 4 * 60 * 1000,
            start_deadline_ms: 3 * 60 * 1000,
            signal_deadline_ms: 10_000,
            remove_deadline_ms: 2 * 60 * 1000,
            attempts_max: 7,
        }
    }
}

impl Settings {
    /// Returns a container's grace period between SIGTERM and SIGKILL, in milliseconds.
    #[must_use]
    pub fn stop_timeout_ms_of(&self, container: &ContainerDefinition) -> u64 {
        container.stop_timeout_s.map_or(self.stop_timeout_ms, |timeout_s| u64::from(timeout_s) * 1000)
    }

    /// Returns the timeout of an action. `check_timeout_s` is the timeout of the container's health check.
    #[must_use]
    pub fn deadline_ms(&self, action: &Action, check_timeout_s: u32) -> u64 {
        match action {
            Action::Pull { .. } => self.pull_deadline_ms,
            Action::CreateSandbox | Action::Create { .. } => self.create_deadline_ms,
            Action::Start { .. } | Action::Restart { .. } => self.start_deadline_ms,
            Action::Signal { .. } => self.signal_deadline_ms,
            Action::CheckHealth { .. } => u64::from(check_timeout_s) * 1000,
            Action::RemoveSandbox => self.remove_deadline_ms,
        }
    }
}
