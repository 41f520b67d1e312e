//! What to do next.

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
    /// Says what to begin now, and when to ask again. Asked twice, it says nothing new the second time.
    pub fn step(&mut self, now: Timestamp) -> Step {
        let mut step = Step::default();
        self.expire(now);
        self.settle(now);
        if let Some(stopped_at) = self.progress.stopped_at {
            self.clean_up(&mut step, stopped_at, now);
        } else if self.progress.stop.is_some() {
            self.stop_containers(&mut step, now);
            if self.status() == TaskStatus::Deprovisioning {
                self.remove(&mut step, now);
            }
        } else {
            let ended_before = self.ended_count();
            self.start_containers(&mut step, now);
            // A dependency that can never be met changes the picture within this very step.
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

    /// Containers that have ended or were given up.
    fn ended_count(&self) -> usize {
        self.progress.containers.iter().filter(|progress| progress.phase == Phase::Ended).count()
    }

    /// Begins an action, unless it is under way or waits for its next try. Says whether it began.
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

    /// Actions past their deadline have failed.
    fn expire(&mut self, now: Timestamp) {
        let late: Vec<Action> = self
            .in_flight
            .iter()
            .filter(|(_, deadline)| **deadline <= now)
            .map(|(action, _)| action.clone())
            .collect();
        for action in late {
            let waited = duration(self.deadline_ms(&action));
            let reason = format!(
                "DockerTimeoutError: Could not transition to {}; timed out after waiting {waited}",
                action.aim()
            );
            self.failed(action, Failure { kind: FailureKind::TimedOut, reason }, now);
        }
    }

    /// Draws the conclusions: reasons to stop, status, times.
    fn settle(&mut self, now: Timestamp) {
        // A container that the task can do without is not waited for once it has failed.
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
            self.stop_because(Some(StopCode::EssentialContainerExited), ESSENTIAL_EXITED);
        }
        if self.progress.stop.is_some() {
            self.give_up_unstarted();
        }
        let status = self.conclude(now);
        self.progress.last_status = Some(self.status().max(status));
    }

    fn conclude(&mut self, now: Timestamp) -> TaskStatus {
        let progress = &mut self.progress;
        if progress.stop.is_none() {
            return if progress.started_at.is_some() { TaskStatus::Running } else { TaskStatus::Pending };
        }
        // What may run unseen is ended by removing it; until then the task is not over.
        let is_over = |each: &crate::run::ContainerProgress| each.phase == Phase::Ended || each.may_run;
        let starts = self
            .in_flight
            .keys()
            .any(|action| matches!(action, Action::Start { .. } | Action::Restart { .. }));
        if starts || !progress.containers.iter().all(is_over) {
            return TaskStatus::Stopping;
        }
        progress.execution_stopped_at.get_or_insert(now);
        if progress.containers.iter().any(|each| each.may_run) {
            return TaskStatus::Deprovisioning;
        }
        progress.stopped_at.get_or_insert(now);
        TaskStatus::Stopped
    }

    /// While the task stops, what has not been started never will be.
    fn give_up_unstarted(&mut self) {
        // Nobody waits for an image any more; should it come, it is just there.
        self.in_flight.retain(|action, _| !matches!(action, Action::Pull { .. }));
        self.retries.retain(|action, _| matches!(action, Action::Signal { .. } | Action::RemoveSandbox));
        for (definition, progress) in self.definitions.iter().zip(&mut self.progress.containers) {
            let starts = [
                Action::Start { container: definition.name.clone() },
                Action::Restart { container: definition.name.clone() },
            ];
            let unstarted = progress.phase < Phase::Running && !progress.may_run;
            if unstarted && !starts.iter().any(|start| self.in_flight.contains_key(start)) {
                progress.phase = Phase::Ended;
            }
        }
    }

    fn start_containers(&mut self, step: &mut Step, now: Timestamp) {
        let needs_sandbox = self.progress.containers.iter().any(|progress| progress.phase < Phase::Created);
        if needs_sandbox && !self.progress.has_sandbox {
            self.issue(step, Action::CreateSandbox, now);
        }
        for at in 0..self.definitions.len() {
            let Some((definition, progress)) = self.definitions.get(at).zip(self.progress.containers.get(at))
            else {
                continue;
            };
            let (container, phase) = (definition.name.clone(), progress.phase);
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
                    Readiness::Waits(_) => {}
                    Readiness::Never(why) => {
                        self.cannot_start(&container, &format!("CannotCreateContainerError: {why}"));
                    }
                },
                Phase::Created => self.start_container(step, container, now),
                Phase::Restarting => {
                    let due = self.restart_due(progress);
                    if due > now {
                        step.wake(due);
                    } else {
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
            Readiness::Waits(gives_up_at) => {
                if let Some(at) = gives_up_at {
                    step.wake(at);
                }
            }
            Readiness::Never(why) => {
                self.cannot_start(&container, &format!("CannotStartContainerError: {why}"));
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

/// As ECS's agent writes durations: `3m0s`.
fn duration(ms: u64) -> String {
    let (minutes, seconds) = (ms / 60_000, ms % 60_000 / 1000);
    if minutes > 0 { format!("{minutes}m{seconds}s") } else { format!("{seconds}s") }
}
