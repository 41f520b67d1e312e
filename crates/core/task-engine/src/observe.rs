//! Applies facts to a run.

use crate::action::{Action, SIGTERM};
use crate::fact::{Fact, Failure, FailureKind, Started};
use crate::retry::{Retry, backoff_ms};
use crate::run::{Phase, TaskRun};
use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{HealthStatus, StopCode, Timestamp};

pub(crate) const ESSENTIAL_EXITED: &str = "Essential container in task exited";
const FAILED_TO_START: &str = "Task failed to start";
pub(crate) const OUT_OF_MEMORY: &str = "OutOfMemoryError: Container killed due to memory usage";

impl TaskRun {
    /// Applies a fact. A call to [`TaskRun::step`] should follow.
    ///
    /// Runtimes report times by the host's clock, which may have changed since the agent read it, so times
    /// later than `now` are clamped.
    pub fn observe(&mut self, fact: Fact, now: Timestamp) {
        if self.is_stopped() && !fact.applies_when_stopped() {
            return;
        }
        match fact {
            Fact::StopRequested => self.request_stop(None, ""),
            Fact::Fenced { silence_s } => {
                let reason = format!("The agent lost contact with the masters for {silence_s} s");
                self.request_stop(Some(StopCode::TerminationNotice), &reason);
            }
            Fact::Evicted { reason } => self.request_stop(Some(StopCode::TerminationNotice), reason),
            Fact::CleanUpRequested => self.progress.clean_up_now = true,
            Fact::SandboxCreated => {
                self.complete_action(&Action::CreateSandbox);
                self.progress.has_sandbox = true;
            }
            Fact::Pulled { image, image_digest, is_from_registry } => {
                self.on_pulled(image, &image_digest, is_from_registry, now);
            }
            Fact::Created { container } => {
                self.complete_action(&Action::Create { container: container.clone() });
                if let Some(progress) = self.container_mut(&container) {
                    progress.phase = progress.phase.max(Phase::Created);
                    progress.created_at.get_or_insert(now);
                }
            }
            Fact::Started { container, started } => {
                let at = started.at.min(now);
                self.started(container, Started { at, ..started });
            }
            Fact::Signalled { container, signal } => {
                if signal == SIGTERM {
                    self.sigterm_sent.insert(container.clone());
                }
                self.complete_action(&Action::Signal { container, signal });
            }
            Fact::HealthChecked { container, is_healthy } => {
                let check = Action::CheckHealth { container: container.clone() };
                // A check that timed out has already been counted as failed.
                if self.in_flight.contains_key(&check) {
                    self.health_checked(&container, is_healthy, now);
                }
                self.complete_action(&check);
            }
            Fact::SandboxRemoved => self.on_sandbox_removed(now),
            Fact::Failed { action, failure } => {
                // Ignore the result of an action that was already abandoned.
                if self.in_flight.contains_key(&action) {
                    self.on_action_failed(action, failure, now);
                }
            }
            Fact::Exited { container, exit_code, oom_killed, at } => {
                self.on_exited(&container, Some(exit_code), oom_killed, at.min(now))
            }
        }
    }

    /// Marks an action as finished and cancels its retries.
    fn complete_action(&mut self, action: &Action) {
        self.in_flight.remove(action);
        self.retries.remove(action);
    }

    fn on_pulled(&mut self, image: String, image_digest: &str, is_from_registry: bool, now: Timestamp) {
        for (definition, progress) in self.definitions.iter().zip(&mut self.progress.containers) {
            if definition.image == image && progress.phase == Phase::Waiting {
                progress.phase = Phase::Pulled;
                image_digest.clone_into(&mut progress.image_digest);
                progress.is_from_registry = is_from_registry;
            }
        }
        let all_pulled = self.progress.containers.iter().all(|progress| progress.phase > Phase::Waiting);
        if all_pulled && self.progress.pull_stopped_at.is_none() {
            self.progress.pull_stopped_at = Some(now);
        }
        self.complete_action(&Action::Pull { image });
    }

    fn started(&mut self, container: String, started: Started) {
        self.complete_action(&Action::Start { container: container.clone() });
        self.complete_action(&Action::Restart { container: container.clone() });
        let has_exited = self.exited_early.remove(&container);
        let Some(progress) = self.container_mut(&container) else { return };
        progress.may_run = false;
        if progress.phase == Phase::Restarting && !has_exited {
            progress.exit_code = None;
            progress.reason.clear();
        }
        progress.runtime_id = started.runtime_id;
        progress.bindings = started.bindings;
        progress.started_at = progress.started_at.max(Some(started.at));
        // Prefer the digest from the pull, which is the registry's if there is one.
        if progress.image_digest.is_empty() {
            progress.image_digest = started.image_digest;
        }
        if !has_exited {
            progress.phase = progress.phase.max(Phase::Running);
        }
    }

    /// Records a container's exit. `exit_code` is `None` if it is unknown.
    pub(crate) fn on_exited(
        &mut self,
        container: &str,
        exit_code: Option<i32>,
        oom_killed: bool,
        at: Timestamp,
    ) {
        let next_restart = self.next_restart(container, exit_code, at);
        let Some(progress) = self.container_mut(container) else { return };
        let is_new_exit =
            progress.phase < Phase::Ended || (progress.exit_code.is_none() && progress.was_started());
        // The exit of an earlier run may be reported again.
        let is_stale =
            exit_code.is_some() && progress.phase < Phase::Ended && progress.finished_at >= Some(at);
        if !is_new_exit || is_stale {
            return;
        }
        progress.phase = Phase::Ended;
        progress.may_run = false;
        progress.exit_code = exit_code;
        progress.started_at.get_or_insert(at);
        progress.finished_at = progress.finished_at.max(Some(at));
        if let Some(consecutive) = next_restart {
            progress.phase = Phase::Restarting;
            progress.restarts = progress.restarts.saturating_add(1);
            progress.consecutive_restarts = consecutive;
            progress.set_health(HealthStatus::Unknown, at);
            progress.checked_at = None;
            progress.failed_checks = 0;
        }
        if oom_killed {
            OUT_OF_MEMORY.clone_into(&mut progress.reason);
        }
        if self.is_starting(container) {
            self.exited_early.insert(container.to_owned());
        }
        self.in_flight.retain(|action, _| !matches!(action, Action::Signal { container: c, .. } | Action::CheckHealth { container: c } if c == container));
    }

    fn on_sandbox_removed(&mut self, now: Timestamp) {
        self.complete_action(&Action::RemoveSandbox);
        self.progress.is_removed = true;
        for progress in &mut self.progress.containers {
            progress.may_run = false;
            progress.phase = Phase::Ended;
            if progress.was_started() {
                progress.finished_at.get_or_insert(now);
            }
        }
    }

    /// Handles the failure of an action in flight.
    pub(crate) fn on_action_failed(&mut self, action: Action, failure: Failure, now: Timestamp) {
        self.in_flight.remove(&action);
        let tries = self.retries.get(&action).map_or(1, |retry| retry.attempts.saturating_add(1));
        if let Action::Start { container } | Action::Restart { container } = &action
            && let Some(progress) = self.container_mut(container)
        {
            progress.may_run |= matches!(failure.kind, FailureKind::TimedOut | FailureKind::Transient);
        }
        let retries_forever = matches!(action, Action::Signal { .. } | Action::RemoveSandbox);
        let should_retry =
            retries_forever || (failure.kind == FailureKind::Transient && tries < self.settings.attempts_max);
        match (&action, failure.kind) {
            // The check never reached the container.
            (Action::CheckHealth { .. }, FailureKind::Transient) => {}
            (Action::CheckHealth { container }, _) => {
                let container = container.clone();
                self.health_checked(&container, false, now);
            }
            (Action::Signal { container, .. }, FailureKind::NotFound) => {
                let container = container.clone();
                self.on_container_lost(&container, now);
            }
            (
                Action::CreateSandbox | Action::Pull { .. } | Action::Create { .. },
                FailureKind::Initialization,
            ) => {
                self.request_stop(Some(StopCode::TaskFailedToStart), &failure.reason);
            }
            _ if should_retry => {
                let at = now.plus_ms(backoff_ms(self.id, tries));
                self.retries.insert(action, Retry { attempts: tries, at });
            }
            _ => self.on_permanent_failure(&action, &failure.reason),
        }
    }

    /// Handles a started container that the runtime no longer has.
    pub(crate) fn on_container_lost(&mut self, container: &str, now: Timestamp) {
        self.on_exited(container, None, false, now);
        if let Some(progress) = self.container_mut(container).filter(|progress| progress.reason.is_empty()) {
            progress.reason = format!(
                "CannotInspectContainerError: container {container} no longer exists on this instance"
            );
        }
    }

    fn on_permanent_failure(&mut self, action: &Action, reason: &str) {
        // A startup failure is irrelevant once the task is stopping.
        if self.progress.stop.is_some() {
            return;
        }
        let affected: Vec<String> = self
            .containers()
            .filter(|(definition, progress)| match action {
                Action::CreateSandbox => progress.phase < Phase::Created,
                Action::Pull { image } => definition.image == *image && progress.phase == Phase::Waiting,
                Action::Create { container } | Action::Start { container } => definition.name == *container,
                Action::Restart { .. }
                | Action::Signal { .. }
                | Action::CheckHealth { .. }
                | Action::RemoveSandbox => false,
            })
            .map(|(definition, _)| definition.name.clone())
            .collect();
        for container in affected {
            self.cannot_start(&container, reason);
        }
        // A container that cannot be restarted keeps its original exit time.
        if let Action::Restart { container } = action
            && let Some(progress) = self.container_mut(container)
        {
            progress.phase = Phase::Ended;
            reason.clone_into(&mut progress.reason);
            if progress.may_run {
                // Like any container that may be running undetected, it is stopped by removing the task.
                self.request_stop(Some(StopCode::EssentialContainerExited), ESSENTIAL_EXITED);
            }
        }
    }

    /// Records that a container cannot be started. The task fails if the container is essential or may be
    /// running undetected.
    pub(crate) fn cannot_start(&mut self, container: &str, reason: &str) {
        let Some(index) = self.position(container) else { return };
        let is_essential = self.definitions.get(index).is_some_and(|definition| definition.essential);
        let Some(progress) = self.progress.containers.get_mut(index) else { return };
        if progress.reason.is_empty() {
            reason.clone_into(&mut progress.reason);
        }
        if is_essential || progress.may_run {
            self.fail_to_start();
        } else {
            progress.phase = Phase::Ended;
        }
    }

    /// Stops the task with `TaskFailedToStart`.
    fn fail_to_start(&mut self) {
        self.request_stop(Some(StopCode::TaskFailedToStart), FAILED_TO_START);
    }
}

impl Fact {
    /// Returns whether the fact still applies to a STOPPED task.
    fn applies_when_stopped(&self) -> bool {
        match self {
            Self::CleanUpRequested
            | Self::SandboxRemoved
            | Self::Failed { action: Action::RemoveSandbox, .. } => true,
            Self::StopRequested
            | Self::Fenced { .. }
            | Self::Evicted { .. }
            | Self::SandboxCreated
            | Self::Pulled { .. }
            | Self::Created { .. }
            | Self::Started { .. }
            | Self::Signalled { .. }
            | Self::HealthChecked { .. }
            | Self::Failed { .. }
            | Self::Exited { .. } => false,
        }
    }
}
