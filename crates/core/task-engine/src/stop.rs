//! Stopping: SIGTERM to whatever nothing running depends on, SIGKILL after the stop time-out, then the rest.

use crate::action::{Action, SIGKILL, SIGTERM, Step};
use crate::retry::pause_ms;
use crate::run::{Phase, TaskRun};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::Timestamp;

/// Kills in vain after which the container says so.
const KILLS_BEFORE_REASON: u32 = 2;

impl TaskRun {
    /// Ends what runs.
    pub(crate) fn stop_containers(&mut self, step: &mut Step, now: Timestamp) {
        let running: Vec<String> = self
            .containers()
            .filter(|(_, progress)| progress.phase == Phase::Running)
            .map(|(definition, _)| definition.name.clone())
            .collect();
        let first: Vec<&String> = running.iter().filter(|name| self.may_stop(name)).collect();
        // A circle of dependencies is refused at registration; should one slip through, everything stops at once.
        let first: Vec<String> =
            if first.is_empty() { running } else { first.into_iter().cloned().collect() };
        for name in first {
            self.stop_container(step, &name, now);
        }
    }

    fn stop_container(&mut self, step: &mut Step, name: &str, now: Timestamp) {
        let Some((definition, progress)) = self.container(name) else { return };
        let timeout_ms = self.settings.stop_timeout_ms_of(definition);
        let kills = progress.kills;
        let kill_due = match (progress.kill_at, progress.term_at) {
            // A kill that was delivered and did nothing is repeated, ever more rarely.
            (Some(killed_at), _) => {
                killed_at.plus_ms(self.settings.signal_deadline_ms.max(pause_ms(self.id, kills)))
            }
            (None, Some(term_at)) => term_at.plus_ms(timeout_ms),
            (None, None) => now.plus_ms(timeout_ms),
        };
        if kill_due > now {
            step.wake(kill_due);
            if progress.kill_at.is_none() && !self.told_to_end.contains(name) {
                let asked = self.issue(step, Action::Signal { container: name.into(), signal: SIGTERM }, now);
                if let Some(progress) = self.container_mut(name).filter(|_| asked) {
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
                    format!("CannotStopContainerError: the container did not end after {kills} SIGKILLs");
            }
        }
    }

    /// Removes what the task left, once it is due; before STOPPED if something may run unseen.
    pub(crate) fn remove(&mut self, step: &mut Step, now: Timestamp) {
        // A creation under way would leave something behind the removal's back.
        let builds = |action: &Action| match action {
            Action::CreateSandbox | Action::Create { .. } | Action::Start { .. } | Action::Restart { .. } => {
                true
            }
            Action::Pull { .. }
            | Action::Signal { .. }
            | Action::CheckHealth { .. }
            | Action::RemoveSandbox => false,
        };
        if !self.in_flight.keys().any(builds) {
            self.issue(step, Action::RemoveSandbox, now);
        }
    }
}
