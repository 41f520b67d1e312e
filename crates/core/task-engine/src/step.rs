//! Chooses the next actions of a run.

use crate::action::{Action, Step};
use crate::fact::{Failure, FailureKind};
use crate::graph::Readiness;
use crate::observe::ESSENTIAL_EXITED;
use crate::run::{Phase, TaskRun};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{StopCode, TaskStatus, Timestamp};

impl TaskRun {
    /// Returns the actions to start now and the next wake-up time. A second call without new facts returns no
    /// further actions.
    pub fn step(&mut self, now: Timestamp) -> Step {
        let mut step = Step::default();
        self.expire(now);
        self.update_status(now);
        if let Some(stopped_at) = self.progress.stopped_at {
            self.clean_up(&mut step, stopped_at, now);
        } else if self.progress.stop.is_some() {
            self.stop_containers(&mut step, now);
            if self.status() == TaskStatus::Deprovisioning {
                self.remove(&mut step, now);
            }
        } else if !self.is_queued {
            let ended_before = self.ended_count();
            self.start_containers(&mut step, now);
            // An unsatisfiable dependency changes the task's state, so step again immediately.
            if self.progress.stop.is_some() || self.ended_count() > ended_before {
                let mut next = self.step(now);
                next.actions.splice(0..0, step.actions);
                return next;
            }
            self.check_health(&mut step, now);
        }
        for deadline in self.in_flight.values() {
            step.wake(*deadline);
        }
        step
    }

    /// Returns the number of containers that have exited or been abandoned.
    fn ended_count(&self) -> usize {
        self.progress.containers.iter().filter(|progress| progress.phase == Phase::Ended).count()
    }

    /// Issues an action unless it is in flight or in retry backoff. Returns whether it was issued.
    pub(crate) fn issue(&mut self, step: &mut Step, action: Action, now: Timestamp) -> bool {
        if self.in_flight.contains_key(&action) {
            return false;
        }
        if let Some(retry) = self.retries.get(&action).filter(|retry| retry.at > now) {
            step.wake(retry.at);
            return false;
        }
        let deadline = now.plus_ms(self.deadline_ms(&action).max(1));
        self.in_flight.insert(action.clone(), deadline);
        step.actions.push(action);
        true
    }

    /// Fails all actions that are past their deadline.
    fn expire(&mut self, now: Timestamp) {
        let expired: Vec<Action> = self
            .in_flight
            .iter()
            .filter(|(_, deadline)| **deadline <= now)
            .map(|(action, _)| action.clone())
            .collect();
        for action in expired {
            let waited = format_duration(self.deadline_ms(&action));
            let reason = format!(
                "DockerTimeoutError: Could not transition to {}; timed out after waiting {waited}",
                action.target_state()
            );
            self.on_action_failed(action, Failure { kind: FailureKind::TimedOut, reason }, now);
        }
    }

    /// Derives the stop cause, status and timestamps from the containers' states.
    fn update_status(&mut self, now: Timestamp) {
        // Do not wait for a non-essential container that has failed.
        let all_started = self.containers().all(|(definition, progress)| {
            progress.was_started() || (!definition.essential && progress.phase == Phase::Ended)
        });
        if all_started && self.progress.stop.is_none() && self.progress.started_at.is_none() {
            self.progress.started_at = Some(now);
        }
        let essential_ended = self
            .containers()
            .any(|(definition, progress)| definition.essential && progress.phase == Phase::Ended);
        let all_ended = self.progress.containers.iter().all(|progress| progress.phase == Phase::Ended);
        if essential_ended || all_ended {
            self.request_stop(Some(StopCode::EssentialContainerExited), ESSENTIAL_EXITED);
        }
        if self.progress.stop.is_some() {
            self.abandon_unstarted();
        }
        let status = self.derive_status(now);
        self.progress.last_status = Some(self.status().max(status));
    }

    fn derive_status(&mut self, now: Timestamp) -> TaskStatus {
        let progress = &mut self.progress;
        if progress.stop.is_none() {
            return if progress.started_at.is_some() { TaskStatus::Running } else { TaskStatus::Pending };
        }
        // A container that may be running undetected is stopped by removing it; until then the task is not
        // STOPPED.
        let is_finished =
            |container: &crate::run::ContainerProgress| container.phase == Phase::Ended || container.may_run;
        let is_starting = self
            .in_flight
            .keys()
            .any(|action| matches!(action, Action::Start { .. } | Action::Restart { .. }));
        if is_starting || !progress.containers.iter().all(is_finished) {
            return TaskStatus::Stopping;
        }
        progress.execution_stopped_at.get_or_insert(now);
        if progress.containers.iter().any(|container| container.may_run) {
            return TaskStatus::Deprovisioning;
        }
        progress.stopped_at.get_or_insert(now);
        TaskStatus::Stopped
    }

    /// Marks containers that have not started as ended, because the task is stopping.
    fn abandon_unstarted(&mut self) {
        // Stop waiting for pulls; an image that still arrives is harmless.
        self.in_flight.retain(|action, _| !matches!(action, Action::Pull { .. }));
        self.retries.retain(|action, _| matches!(action, Action::Signal { .. } | Action::RemoveSandbox));
        for (definition, progress) in self.definitions.iter().zip(&mut self.progress.containers) {
            let start_actions = [
                Action::Start { container: definition.name.clone() },
                Action::Restart { container: definition.name.clone() },
            ];
            let unstarted = progress.phase < Phase::Running && !progress.may_run;
            if unstarted && !start_actions.iter().any(|start| self.in_flight.contains_key(start)) {
                progress.phase = Phase::Ended;
            }
        }
    }

    fn start_containers(&mut self, step: &mut Step, now: Timestamp) {
        let needs_sandbox = self.progress.containers.iter().any(|progress| progress.phase < Phase::Created);
        if needs_sandbox && !self.progress.has_sandbox {
            self.issue(step, Action::CreateSandbox, now);
        }
        for index in 0..self.definitions.len() {
            let Some((definition, progress)) =
                self.definitions.get(index).zip(self.progress.containers.get(index))
            else {
                continue;
            };
            let container = definition.name.clone();
            let phase = progress.phase;
            match phase {
                Phase::Waiting => {
                    let image = definition.image.clone();
                    if self.issue(step, Action::Pull { image }, now) {
                        self.progress.pull_started_at.get_or_insert(now);
                    }
                }
                Phase::Pulled if self.progress.has_sandbox => match self.may_create(&container) {
                    Readiness::Ready => {
                        self.issue(step, Action::Create { container }, now);
                    }
                    Readiness::Waiting(_) => {}
                    Readiness::Unsatisfiable(reason) => {
                        self.cannot_start(&container, &format!("CannotCreateContainerError: {reason}"));
                    }
                },
                Phase::Created => self.start_container(step, container, now),
                Phase::Restarting => {
                    let due = self.restart_due(progress);
                    if due > now {
                        step.wake(due);
                    } else if !self.is_starting(&container) {
                        self.issue(step, Action::Restart { container }, now);
                    }
                }
                Phase::Pulled | Phase::Running | Phase::Ended => {}
            }
        }
    }

    fn start_container(&mut self, step: &mut Step, container: String, now: Timestamp) {
        match self.readiness(&container, now) {
            Readiness::Ready => {
                self.issue(step, Action::Start { container }, now);
            }
            Readiness::Waiting(deadline) => {
                if let Some(at) = deadline {
                    step.wake(at);
                }
            }
            Readiness::Unsatisfiable(reason) => {
                self.cannot_start(&container, &format!("CannotStartContainerError: {reason}"));
            }
        }
    }

    fn clean_up(&mut self, step: &mut Step, stopped_at: Timestamp, now: Timestamp) {
        if self.progress.is_removed {
            return;
        }
        let due =
            stopped_at.plus_ms(if self.progress.clean_up_now { 0 } else { self.settings.cleanup_wait_ms });
        if due <= now {
            self.remove(step, now);
        } else {
            step.wake(due);
        }
    }
}

/// Formats a duration as the ECS agent does, such as `3m0s`.
fn format_duration(ms: u64) -> String {
    let minutes = ms / 60_000;
    let seconds = ms % 60_000 / 1000;
    if minutes > 0 { format!("{minutes}m{seconds}s") } else { format!("{seconds}s") }
}
