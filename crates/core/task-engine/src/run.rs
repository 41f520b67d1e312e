//! The engine's memory of one task.

use crate::action::Action;
use crate::retry::Retry;
use crate::settings::Settings;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::task::NetworkBinding;
use barque_model::{ContainerDefinition, HealthStatus, StopCode, TaskId, TaskStatus, Timestamp};

/// One task on this machine.
#[derive(Debug, Clone)]
pub struct TaskRun {
    pub(crate) id: TaskId,
    pub(crate) settings: Settings,
    /// What it runs, in the order of the definition; as long as `progress.containers`.
    pub(crate) definitions: Vec<ContainerDefinition>,
    pub(crate) progress: Progress,
    /// Actions under way with their deadlines.
    pub(crate) in_flight: BTreeMap<Action, Timestamp>,
    /// Actions that failed and wait to be tried again.
    pub(crate) retries: BTreeMap<Action, Retry>,
    /// Containers that were told to end since the agent started: after a restart they are told again.
    pub(crate) told_to_end: BTreeSet<String>,
}

/// What of a run survives the agent: plain data.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Progress {
    /// The highest status it had.
    pub last_status: Option<TaskStatus>,
    /// Why it stops, once it does.
    pub stop: Option<StopCause>,
    /// The sandbox is there.
    pub has_sandbox: bool,
    /// Nothing of it is left on the machine, and nothing will be made any more.
    pub is_removed: bool,
    /// It is nobody's any more: no wait before the clean-up.
    pub clean_up_now: bool,
    /// When the first image pull began.
    pub pull_started_at: Option<Timestamp>,
    /// When the last image pull ended.
    pub pull_stopped_at: Option<Timestamp>,
    /// When it became RUNNING.
    pub started_at: Option<Timestamp>,
    /// When its containers had ended.
    pub execution_stopped_at: Option<Timestamp>,
    /// When it became STOPPED.
    pub stopped_at: Option<Timestamp>,
    /// Its containers, in the order of the definition.
    pub containers: Vec<ContainerProgress>,
}

/// Why a task stops.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StopCause {
    /// As a code; `None` if the masters decided it.
    pub code: Option<StopCode>,
    /// In words; empty if the masters decided it.
    pub reason: String,
}

/// How far a container has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerProgress {
    /// Where it is.
    pub phase: Phase,
    /// The runtime's own id.
    pub runtime_id: String,
    /// `sha256:...` of its image.
    pub image_digest: String,
    /// A registry knows its image by that digest.
    pub is_from_registry: bool,
    /// Its exit code, once it ended after a start.
    pub exit_code: Option<i32>,
    /// Why it failed.
    pub reason: String,
    /// Its health.
    pub health: HealthStatus,
    /// Since when it is so; `None` if nobody has found out anything yet.
    pub health_since: Option<Timestamp>,
    /// Ports published on the host.
    pub bindings: Vec<NetworkBinding>,
    /// When it was created.
    pub created_at: Option<Timestamp>,
    /// When it was started last.
    pub started_at: Option<Timestamp>,
    /// When it ended last.
    pub finished_at: Option<Timestamp>,
    /// A start went unanswered: it may be running, or run yet.
    pub may_run: bool,
    /// When it was first asked to end.
    pub term_at: Option<Timestamp>,
    /// When it was last killed.
    pub kill_at: Option<Timestamp>,
    /// How often it was killed in vain.
    pub kills: u32,
    /// When its health was last checked.
    pub checked_at: Option<Timestamp>,
    /// Failed health checks in a row.
    pub failed_checks: u32,
    /// How often it was started again in place.
    pub restarts: u32,
    /// How many of these followed each other, without a long run between them: the next pause comes of it.
    pub restarts_in_row: u32,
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
            restarts_in_row: 0,
        }
    }
}

impl ContainerProgress {
    /// Whether its first process was ever started.
    #[must_use]
    pub fn was_started(&self) -> bool {
        self.started_at.is_some()
    }

    /// Its health is known anew.
    pub(crate) fn judge(&mut self, health: HealthStatus, now: Timestamp) {
        if self.health != health {
            self.health = health;
            self.health_since = Some(now);
        }
    }
}

/// Where a container is. Ordered: it only moves up, but for [`TaskRun::adopt`], which believes the machine, and for its restart
/// policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Its image is not here yet.
    Waiting,
    /// Its image is here.
    Pulled,
    /// It is created.
    Created,
    /// It has ended and is started again in place, maybe after a pause. For everybody else it runs.
    Restarting,
    /// It runs.
    Running,
    /// It has ended, or will never be started.
    Ended,
}

impl TaskRun {
    /// A task of which nothing has happened yet.
    #[must_use]
    pub fn new(id: TaskId, definitions: Vec<ContainerDefinition>, settings: Settings) -> Self {
        Self::resume(id, definitions, settings, Progress::default())
    }

    /// A task as it was remembered. [`TaskRun::adopt`] must follow before the first step.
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
            told_to_end: BTreeSet::new(),
        }
    }

    /// The task.
    #[must_use]
    pub const fn id(&self) -> TaskId {
        self.id
    }

    /// What must survive the agent.
    #[must_use]
    pub const fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Where the task is.
    #[must_use]
    pub fn status(&self) -> TaskStatus {
        self.progress.last_status.unwrap_or(TaskStatus::Pending)
    }

    /// Whether it is over.
    #[must_use]
    pub const fn is_stopped(&self) -> bool {
        self.progress.stopped_at.is_some()
    }

    /// Whether it is over and nothing of it is left: it may be forgotten once its last report is committed.
    #[must_use]
    pub const fn is_finished(&self) -> bool {
        self.is_stopped() && self.progress.is_removed
    }

    /// How long an action may take.
    #[must_use]
    pub fn deadline_ms(&self, action: &Action) -> u64 {
        let check_timeout_s = match action {
            Action::CheckHealth { container } => self
                .position(container)
                .and_then(|at| self.definitions.get(at)?.health_check.as_ref())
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

    /// Each container's definition with its progress.
    pub(crate) fn containers(&self) -> impl Iterator<Item = (&ContainerDefinition, &ContainerProgress)> {
        self.definitions.iter().zip(&self.progress.containers)
    }

    pub(crate) fn container(&self, name: &str) -> Option<(&ContainerDefinition, &ContainerProgress)> {
        self.containers().find(|(definition, _)| definition.name == name)
    }

    pub(crate) fn container_mut(&mut self, name: &str) -> Option<&mut ContainerProgress> {
        let at = self.position(name)?;
        self.progress.containers.get_mut(at)
    }

    /// The first reason to stop stands.
    pub(crate) fn stop_because(&mut self, code: Option<StopCode>, reason: &str) {
        if self.progress.stop.is_none() {
            self.progress.stop = Some(StopCause { code, reason: reason.into() });
        }
    }
}
