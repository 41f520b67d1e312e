//! What facts change.

use crate::action::{Action, SIGTERM};
use crate::fact::{Fact, Failure, FailureKind, Started};
use crate::retry::{Retry, pause_ms};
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
    /// Takes a fact in. A [`TaskRun::step`] should follow. Runtimes tell times by the machine's clock, which may have been set since
    /// the agent took its own from it: nothing is believed to have happened later than `now`.
    pub fn observe(&mut self, fact: Fact, now: Timestamp) {
        if self.is_stopped() && !fact.concerns_the_end() {
            return;
        }
        match fact {
            Fact::StopWanted => self.stop_because(None, ""),
            Fact::Fenced { silence_s } => {
                let reason = format!("The agent had not heard a master for {silence_s} s");
                self.stop_because(Some(StopCode::TerminationNotice), &reason);
            }
            Fact::CleanUpWanted => self.progress.clean_up_now = true,
            Fact::SandboxCreated => {
                self.done(&Action::CreateSandbox);
                self.progress.has_sandbox = true;
            }
            Fact::Pulled { image, image_digest, is_from_registry } => {
                self.pulled(image, &image_digest, is_from_registry, now);
            }
            Fact::Created { container } => {
                self.done(&Action::Create { container: container.clone() });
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
                    self.told_to_end.insert(container.clone());
                }
                self.done(&Action::Signal { container, signal });
            }
            Fact::HealthChecked { container, is_healthy } => {
                let check = Action::CheckHealth { container: container.clone() };
                // One that was late has failed already.
                if self.in_flight.contains_key(&check) {
                    self.health_checked(&container, is_healthy, now);
                }
                self.done(&check);
            }
            Fact::SandboxRemoved => self.sandbox_removed(now),
            Fact::Failed { action, failure } => {
                // An action that was given up already has no say any more.
                if self.in_flight.contains_key(&action) {
                    self.failed(action, failure, now);
                }
            }
            Fact::Exited { container, exit_code, oom_killed, at } => {
                self.ended(&container, Some(exit_code), oom_killed, at.min(now))
            }
        }
    }

    /// An action is not under way any more, and needs no further try.
    fn done(&mut self, action: &Action) {
        self.in_flight.remove(action);
        self.retries.remove(action);
    }

    fn pulled(&mut self, image: String, image_digest: &str, is_from_registry: bool, now: Timestamp) {
        for (definition, progress) in self.definitions.iter().zip(&mut self.progress.containers) {
            if definition.image == image && progress.phase == Phase::Waiting {
                progress.phase = Phase::Pulled;
                image_digest.clone_into(&mut progress.image_digest);
                progress.is_from_registry = is_from_registry;
            }
        }
        let all_here = self.progress.containers.iter().all(|progress| progress.phase > Phase::Waiting);
        if all_here && self.progress.pull_stopped_at.is_none() {
            self.progress.pull_stopped_at = Some(now);
        }
        self.done(&Action::Pull { image });
    }

    fn started(&mut self, container: String, started: Started) {
        self.done(&Action::Start { container: container.clone() });
        self.done(&Action::Restart { container: container.clone() });
        let Some(progress) = self.container_mut(&container) else { return };
        progress.may_run = false;
        if progress.phase == Phase::Restarting {
            progress.exit_code = None;
            progress.reason.clear();
        }
        progress.runtime_id = started.runtime_id;
        progress.bindings = started.bindings;
        progress.started_at = progress.started_at.max(Some(started.at));
        // What the pull said names the image better: a registry's digest, where there is one.
        if progress.image_digest.is_empty() {
            progress.image_digest = started.image_digest;
        }
        // Its end may have been told before its start.
        progress.phase = progress.phase.max(Phase::Running);
    }

    /// A container ended; without a code nobody knows how.
    pub(crate) fn ended(&mut self, container: &str, exit_code: Option<i32>, oom_killed: bool, at: Timestamp) {
        let next_restart = self.next_restart(container, exit_code, at);
        let Some(progress) = self.container_mut(container) else { return };
        let is_news =
            progress.phase < Phase::Ended || (progress.exit_code.is_none() && progress.was_started());
        // The end of a run before this one may be told again.
        let is_old = exit_code.is_some() && progress.phase < Phase::Ended && progress.finished_at >= Some(at);
        if !is_news || is_old {
            return;
        }
        progress.phase = Phase::Ended;
        progress.may_run = false;
        progress.exit_code = exit_code;
        progress.started_at.get_or_insert(at);
        progress.finished_at = progress.finished_at.max(Some(at));
        if let Some(in_row) = next_restart {
            progress.phase = Phase::Restarting;
            progress.restarts = progress.restarts.saturating_add(1);
            progress.restarts_in_row = in_row;
            progress.judge(HealthStatus::Unknown, at);
            progress.checked_at = None;
            progress.failed_checks = 0;
        }
        if oom_killed {
            OUT_OF_MEMORY.clone_into(&mut progress.reason);
        }
        self.in_flight.retain(|action, _| !matches!(action, Action::Signal { container: c, .. } | Action::CheckHealth { container: c } if c == container));
    }

    fn sandbox_removed(&mut self, now: Timestamp) {
        self.done(&Action::RemoveSandbox);
        self.progress.is_removed = true;
        for progress in &mut self.progress.containers {
            progress.may_run = false;
            progress.phase = Phase::Ended;
            if progress.was_started() {
                progress.finished_at.get_or_insert(now);
            }
        }
    }

    /// An action under way failed.
    pub(crate) fn failed(&mut self, action: Action, failure: Failure, now: Timestamp) {
        self.in_flight.remove(&action);
        let tries = self.retries.get(&action).map_or(1, |retry| retry.tries.saturating_add(1));
        if let Action::Start { container } | Action::Restart { container } = &action
            && let Some(progress) = self.container_mut(container)
        {
            progress.may_run |= matches!(failure.kind, FailureKind::TimedOut | FailureKind::Transient);
        }
        let for_ever = matches!(action, Action::Signal { .. } | Action::RemoveSandbox);
        let again = for_ever || (failure.kind == FailureKind::Transient && tries < self.settings.tries_max);
        match (&action, failure.kind) {
            // Nobody has asked the container.
            (Action::CheckHealth { .. }, FailureKind::Transient) => {}
            (Action::CheckHealth { container }, _) => {
                let container = container.clone();
                self.health_checked(&container, false, now);
            }
            (Action::Signal { container, .. }, FailureKind::Gone) => {
                let container = container.clone();
                self.lost(&container, now);
            }
            _ if again => {
                let at = now.plus_ms(pause_ms(self.id, tries));
                self.retries.insert(action, Retry { tries, at });
            }
            _ => self.failed_for_good(&action, &failure.reason),
        }
    }

    /// The runtime does not know a container that was started.
    pub(crate) fn lost(&mut self, container: &str, now: Timestamp) {
        self.ended(container, None, false, now);
        if let Some(progress) = self.container_mut(container).filter(|progress| progress.reason.is_empty()) {
            progress.reason =
                format!("CannotInspectContainerError: container {container} is gone from this machine");
        }
    }

    fn failed_for_good(&mut self, action: &Action, reason: &str) {
        // While the task stops anyway, what could not be made is not missed.
        if self.progress.stop.is_some() {
            return;
        }
        let concerned: Vec<String> = self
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
        for container in concerned {
            self.cannot_start(&container, reason);
        }
        // What cannot be started again has ended when it ended.
        if let Action::Restart { container } = action
            && let Some(progress) = self.container_mut(container)
        {
            progress.phase = Phase::Ended;
            reason.clone_into(&mut progress.reason);
            if progress.may_run {
                // It ends with the removal of the task, as everything does that may run unseen.
                self.stop_because(Some(StopCode::EssentialContainerExited), ESSENTIAL_EXITED);
            }
        }
    }

    /// A container cannot be started. An essential one takes the task with it, and so does one that may be running unseen.
    pub(crate) fn cannot_start(&mut self, container: &str, reason: &str) {
        let Some(at) = self.position(container) else { return };
        let is_essential = self.definitions.get(at).is_some_and(|definition| definition.essential);
        let Some(progress) = self.progress.containers.get_mut(at) else { return };
        if progress.reason.is_empty() {
            reason.clone_into(&mut progress.reason);
        }
        if is_essential || progress.may_run {
            self.fail_to_start();
        } else {
            progress.phase = Phase::Ended;
        }
    }

    /// The task cannot come to run.
    fn fail_to_start(&mut self) {
        self.stop_because(Some(StopCode::TaskFailedToStart), FAILED_TO_START);
    }
}

impl Fact {
    /// Whether it means anything to a task that is STOPPED.
    fn concerns_the_end(&self) -> bool {
        match self {
            Self::CleanUpWanted
            | Self::SandboxRemoved
            | Self::Failed { action: Action::RemoveSandbox, .. } => true,
            Self::StopWanted
            | Self::Fenced { .. }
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
