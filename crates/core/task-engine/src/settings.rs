//! The numbers of the engine.

use barque_model::ContainerDefinition;

use crate::action::Action;

/// How long things may take. The defaults are those of ECS's agent where it has one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// From SIGTERM to SIGKILL for containers that set no stop time-out (`ECS_CONTAINER_STOP_TIMEOUT`).
    pub stop_timeout_ms: u64,
    /// How long what a stopped task left stays (`ECS_ENGINE_TASK_CLEANUP_WAIT_DURATION`).
    pub cleanup_wait_ms: u64,
    /// Deadline of a pull (`ECS_IMAGE_PULL_TIMEOUT`). Large images over slow lines must fit; that nothing comes any more is for
    /// whoever pulls to notice.
    pub pull_deadline_ms: u64,
    /// Deadline of creating a sandbox or a container (`ECS_CONTAINER_CREATE_TIMEOUT`).
    pub create_deadline_ms: u64,
    /// Deadline of starting a container (`ECS_CONTAINER_START_TIMEOUT`).
    pub start_deadline_ms: u64,
    /// Deadline of delivering a signal, and how long a killed container may take to end before it is killed again.
    pub signal_deadline_ms: u64,
    /// Deadline of a removal.
    pub remove_deadline_ms: u64,
    /// How often an action is tried when the runtime is not there: with pauses from half a second doubling, seven tries
    /// bridge half a minute, which is what a restart of a container daemon takes.
    pub tries_max: u32,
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
            tries_max: 7,
        }
    }
}

impl Settings {
    /// From SIGTERM to SIGKILL for a container, in milliseconds.
    #[must_use]
    pub fn stop_timeout_ms_of(&self, container: &ContainerDefinition) -> u64 {
        container.stop_timeout_s.map_or(self.stop_timeout_ms, |own_s| u64::from(own_s) * 1000)
    }

    /// How long an action may take; `check_timeout_s` is that of the container's health check.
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
