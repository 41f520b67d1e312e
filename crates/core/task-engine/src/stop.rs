//! Stops a task's containers: SIGTERM to those that no running container depends on, SIGKILL after the stop
//! timeout, and then the remaining ones.

use crate::action::{Action, SIGKILL, SIGTERM, Step};
use crate::retry::backoff_ms;
use crate::run::{Phase, TaskRun};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::Timestamp;

/// Number of ineffective kills after which the container reports a reason.
const KILLS_BEFORE_REASON: u32 = 2;

impl TaskRun {
    /// Signals the running containers, in reverse dependency order.
    pub(crate) fn stop_containers(&mut self, step: &mut Step, now: Timestamp) {
        let running: Vec<String> = self
            .containers()
            .filter(|(_, progress)| progress.phase == Phase::Running)
            .map(|(definition, _)| definition.name.clone())
            .collect();
        let stoppable: Vec<&String> = running.iter().filter(|name| self.may_stop(name)).collect();
        // Dependency cycles are rejected at registration; if one occurs anyway, stop all containers at once.
        let stoppable: Vec<String> =
            if stoppable.is_empty() { running } else { stoppable.into_iter().cloned().collect() };
        for name in stoppable {
            self.stop_container(step, &name, now);
        }
    }

    fn stop_container(&mut self, step: &mut Step, name: &str, now: Timestamp) {
        let Some((definition, progress)) = self.container(name) else { return };
        let timeout_ms = self.settings.stop_timeout_ms_of(definition);
        let kills = progress.kills;
        let kill_due = match (progress.kill_at, progress.term_at) {
            // A kill that was delivered but had no effect is repeated with backoff.
            (Some(killed_at), _) => {
                killed_at.plus_ms(self.settings.signal_deadline_ms.max(backoff_ms(self.id, kills)))
            }
            (None, Some(term_at)) => term_at.plus_ms(timeout_ms),
            (None, None) => now.plus_ms(timeout_ms),
        };
        if kill_due > now {
            step.wake(kill_due);
            if progress.kill_at.is_none() && !self.sigterm_sent.contains(name) {
                let was_issued =
                    self.issue(step, Action::Signal { container: name.into(), signal: SIGTERM }, now);
                if let Some(progress) = self.container_mut(name).filter(|_| was_issued) {
                    progress.term_at.get_or_insert(now);
                }
            }
            return;
        }
        if self.issue(step, Action::Signal { container: name.into(), signal: SIGKILL }, now)
            && let Some(progress) = self.container_mut(name)
        {
            progress.kill_at = Some(now);
            progress.kills = kills.saturating_add(1);
            if kills >= KILLS_BEFORE_REASON && progress.reason.is_empty() {
                progress.reason =
                    format!("CannotStopContainerError: the container did not exit after {kills} SIGKILLs");
            }
        }
    }

    /// Removes the task's resources. This happens before STOPPED if a container may be running undetected.
    pub(crate) fn remove(&mut self, step: &mut Step, now: Timestamp) {
        // A create or start in flight could leave resources behind after the removal.
        let creates_resources = |action: &Action| match action {
            Action::CreateSandbox | Action::Create { .. } | Action::Start { .. } | Action::Restart { .. } => {
                true
            }
            Action::Pull { .. }
            | Action::Signal { .. }
            | Action::CheckHealth { .. }
            | Action::RemoveSandbox => false,
        };
        if !self.in_flight.keys().any(creates_resources) {
            self.issue(step, Action::RemoveSandbox, now);
        }
    }
}
