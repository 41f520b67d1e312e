//! The engine's state for one task.

use crate::action::Action;
use crate::retry::Retry;
use crate::settings::Settings;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::task::NetworkBinding;
use barque_model::{ContainerDefinition, HealthStatus, StopCode, TaskId, TaskStatus, Timestamp};

/// The state machine of one task on this host.
#[derive(Debug, Clone)]
pub struct TaskRun {
    pub(crate) id: TaskId,
    pub(crate) settings: Settings,
    /// Container definitions, in definition order; parallel to `progress.containers`.
    pub(crate) definitions: Vec<ContainerDefinition>,
    pub(crate) progress: Progress,
    /// Actions in flight, with their deadlines.
    pub(crate) in_flight: BTreeMap<Action, Timestamp>,
    /// Failed actions that are scheduled for a retry.
    pub(crate) retries: BTreeMap<Action, Retry>,
    /// Containers that received SIGTERM since the agent started. After an agent restart the signal is sent
    /// again.
    pub(crate) sigterm_sent: BTreeSet<String>,
    /// Containers whose exit was reported before the result of the action that started them.
    pub(crate) exited_early: BTreeSet<String>,
    pub(crate) is_queued: bool,
}

/// The persistent part of a run, which survives an agent restart.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Progress {
    /// Highest status reached.
    pub last_status: Option<TaskStatus>,
    /// Why the task is stopping, if it is.
    pub stop: Option<StopCause>,
    /// Whether the sandbox exists.
    pub has_sandbox: bool,
    /// Whether all of the task's resources have been removed; none are created afterwards.
    pub is_removed: bool,
    /// Whether to skip the cleanup delay, because the task is no longer assigned.
    pub clean_up_now: bool,
    /// When the first image pull began.
    pub pull_started_at: Option<Timestamp>,
    /// When the last image pull ended.
    pub pull_stopped_at: Option<Timestamp>,
    /// When the task became RUNNING.
    pub started_at: Option<Timestamp>,
    /// When the task's containers had exited.
    pub execution_stopped_at: Option<Timestamp>,
    /// When the task became STOPPED.
    pub stopped_at: Option<Timestamp>,
    /// Containers, in task definition order.
    pub containers: Vec<ContainerProgress>,
}

/// Why a task stops.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StopCause {
    /// Stop code; `None` if the masters requested the stop.
    pub code: Option<StopCode>,
    /// Human-readable reason; empty if the masters requested the stop.
    pub reason: String,
}

/// Lifecycle progress of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerProgress {
    /// Current phase.
    pub phase: Phase,
    /// Container ID assigned by the runtime.
    pub runtime_id: String,
    /// Image digest (`sha256:...`).
    pub image_digest: String,
    /// Whether `image_digest` is a registry digest.
    pub is_from_registry: bool,
    /// Exit code, once the container has started and exited.
    pub exit_code: Option<i32>,
    /// Failure reason.
    pub reason: String,
    /// Health status.
    pub health: HealthStatus,
    /// When the health status last changed; `None` if it never has.
    pub health_since: Option<Timestamp>,
    /// Ports published on the host.
    pub bindings: Vec<NetworkBinding>,
    /// When the container was created.
    pub created_at: Option<Timestamp>,
    /// When the container last started.
    pub started_at: Option<Timestamp>,
    /// When the container last exited.
    pub finished_at: Option<Timestamp>,
    /// A start call got no response, so the container may be running or may still start.
    pub may_run: bool,
    /// When the stop signal was first sent.
    pub term_at: Option<Timestamp>,
    /// When SIGKILL was last sent.
    pub kill_at: Option<Timestamp>,
    /// Number of kill attempts that had no effect.
    pub kills: u32,
    /// When the last health check ran.
    pub checked_at: Option<Timestamp>,
    /// Consecutive failed health checks.
    pub failed_checks: u32,
    /// Number of in-place restarts.
    pub restarts: u32,
    /// Number of consecutive restarts without a long run in between; determines the next backoff.
    pub consecutive_restarts: u32,
}

impl Default for ContainerProgress {
    fn default() -> Self {
        Self {
            phase: Phase::Waiting,
            runtime_id: String::new(),
            image_digest: String::new(),
            is_from_registry: false,
            exit_code: None,
            reason: String::new(),
            health: HealthStatus::Unknown,
            health_since: None,
            bindings: Vec::new(),
            created_at: None,
            started_at: None,
            finished_at: None,
            may_run: false,
            term_at: None,
            kill_at: None,
            kills: 0,
            checked_at: None,
            failed_checks: 0,
            restarts: 0,
            consecutive_restarts: 0,
        }
    }
}

impl ContainerProgress {
    /// Returns whether the container has ever started.
    #[must_use]
    pub fn was_started(&self) -> bool {
        self.started_at.is_some()
    }

    /// Updates the health status and, if it changed, its timestamp.
    pub(crate) fn set_health(&mut self, health: HealthStatus, now: Timestamp) {
        if self.health != health {
            self.health = health;
            self.health_since = Some(now);
        }
    }
}

/// The lifecycle phase of a container. It only advances, except when [`TaskRun::adopt`] resets it to the
/// runtime's state or the restart policy restarts the container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// The image has not been pulled yet.
    Waiting,
    /// The image is available.
    Pulled,
    /// The container has been created.
    Created,
    /// The container exited and is being restarted in place, possibly after a backoff. Reported as running.
    Restarting,
    /// The container is running.
    Running,
    /// The container has exited or will never be started.
    Ended,
}

impl TaskRun {
    /// Creates a run for a new task.
    #[must_use]
    pub fn new(id: TaskId, definitions: Vec<ContainerDefinition>, settings: Settings) -> Self {
        Self::resume(id, definitions, settings, Progress::default())
    }

    /// Restores a run from a checkpoint. [`TaskRun::adopt`] must be called before the first step.
    #[must_use]
    pub fn resume(
        id: TaskId,
        definitions: Vec<ContainerDefinition>,
        settings: Settings,
        mut progress: Progress,
    ) -> Self {
        progress.containers.resize_with(definitions.len(), ContainerProgress::default);
        Self {
            id,
            settings,
            definitions,
            progress,
            in_flight: BTreeMap::new(),
            retries: BTreeMap::new(),
            sigterm_sent: BTreeSet::new(),
            exited_early: BTreeSet::new(),
            is_queued: false,
        }
    }

    /// Returns the task ID.
    #[must_use]
    pub const fn id(&self) -> TaskId {
        self.id
    }

    /// Returns the state to checkpoint.
    #[must_use]
    pub const fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Returns the task's current status.
    #[must_use]
    pub fn status(&self) -> TaskStatus {
        self.progress.last_status.unwrap_or(TaskStatus::Pending)
    }

    /// Returns whether the task waits for other tasks to release its [`Reservations`](crate::Reservations).
    #[must_use]
    pub const fn is_queued(&self) -> bool {
        self.is_queued
    }

    /// Returns whether the task is STOPPED.
    #[must_use]
    pub const fn is_stopped(&self) -> bool {
        self.progress.stopped_at.is_some()
    }

    /// Returns whether the task is STOPPED and cleaned up. It may be dropped once its last report is
    /// committed.
    #[must_use]
    pub const fn is_finished(&self) -> bool {
        self.is_stopped() && self.progress.is_removed
    }

    /// Returns the timeout of an action.
    #[must_use]
    pub fn deadline_ms(&self, action: &Action) -> u64 {
        let check_timeout_s = match action {
            Action::CheckHealth { container } => self
                .position(container)
                .and_then(|index| self.definitions.get(index)?.health_check.as_ref())
                .map_or(5, |check| check.timeout_s),
            Action::CreateSandbox
            | Action::Pull { .. }
            | Action::Create { .. }
            | Action::Start { .. }
            | Action::Restart { .. }
            | Action::Signal { .. }
            | Action::RemoveSandbox => 0,
        };
        self.settings.deadline_ms(action, check_timeout_s)
    }

    pub(crate) fn position(&self, container: &str) -> Option<usize> {
        self.definitions.iter().position(|definition| definition.name == container)
    }

    /// Returns each container's definition and progress.
    pub(crate) fn containers(&self) -> impl Iterator<Item = (&ContainerDefinition, &ContainerProgress)> {
        self.definitions.iter().zip(&self.progress.containers)
    }

    pub(crate) fn container(&self, name: &str) -> Option<(&ContainerDefinition, &ContainerProgress)> {
        self.containers().find(|(definition, _)| definition.name == name)
    }

    pub(crate) fn container_mut(&mut self, name: &str) -> Option<&mut ContainerProgress> {
        let index = self.position(name)?;
        self.progress.containers.get_mut(index)
    }

    /// Records a stop cause, unless one is already set.
    pub(crate) fn request_stop(&mut self, code: Option<StopCode>, reason: &str) {
        if self.progress.stop.is_none() {
            self.progress.stop = Some(StopCause { code, reason: reason.into() });
        }
    }
}
