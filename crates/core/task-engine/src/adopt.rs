//! Reconciles a run with the runtime's actual state, after an agent restart or lost events.

use crate::fact::{Observed, ObservedState};
use crate::run::{Phase, TaskRun};
use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::Timestamp;

impl TaskRun {
    /// Updates a new or resumed run from the containers that the runtime has. Clears all actions in flight.
    pub fn adopt(&mut self, observed: &[Observed], now: Timestamp) {
        self.in_flight.clear();
        self.retries.clear();
        if self.is_stopped() {
            // Containers of a STOPPED task mean that the checkpoint is stale. Any that are running are
            // cleaned up immediately.
            self.progress.is_removed &= observed.is_empty();
            let is_running = |observed: &Observed| matches!(observed.state, ObservedState::Running { .. });
            self.progress.clean_up_now |= observed.iter().any(is_running);
            return;
        }
        for index in 0..self.definitions.len() {
            let Some(name) = self.definitions.get(index).map(|definition| definition.name.clone()) else {
                continue;
            };
            match observed.iter().find(|observed| observed.container == name) {
                Some(observed) => self.adopt_container(index, observed, now),
                None => self.handle_missing_container(&name, now),
            }
        }
        // Creation is idempotent, so recreate the sandbox unless every container exists.
        self.progress.has_sandbox =
            self.progress.containers.iter().all(|progress| progress.phase >= Phase::Created);
    }

    /// Detects running containers that exited or disappeared without an event.
    pub fn reconcile(&mut self, observed: &[Observed], now: Timestamp) {
        let running: Vec<String> = self
            .containers()
            .filter(|(_, progress)| progress.phase == Phase::Running)
            .map(|(definition, _)| definition.name.clone())
            .collect();
        for name in running {
            match observed.iter().find(|observed| observed.container == name).map(|observed| observed.state) {
                Some(ObservedState::Exited { exit_code, oom_killed, at }) => {
                    // The exit was observed directly, so it is not a stale event. An exit time before the
                    // start means that the clock was set back.
                    let is_time_inconsistent = self.container(&name).is_some_and(|(_, progress)| {
                        progress.started_at > Some(at) || progress.finished_at >= Some(at)
                    });
                    let at = if is_time_inconsistent { now } else { at.min(now) };
                    self.on_exited(&name, Some(exit_code), oom_killed, at);
                }
                Some(ObservedState::Created | ObservedState::Running { .. }) => {}
                None => self.on_container_lost(&name, now),
            }
        }
    }

    fn adopt_container(&mut self, at: usize, observed: &Observed, now: Timestamp) {
        let Some(progress) = self.progress.containers.get_mut(at) else { return };
        observed.runtime_id.clone_into(&mut progress.runtime_id);
        if progress.image_digest.is_empty() {
            observed.image_digest.clone_into(&mut progress.image_digest);
        }
        match observed.state {
            ObservedState::Created if progress.phase < Phase::Created => progress.phase = Phase::Created,
            ObservedState::Created => {}
            ObservedState::Running { started_at } => {
                observed.bindings.clone_into(&mut progress.bindings);
                // The container may have been restarted while the agent was down; its restart policy
                // checkpoints that beforehand.
                progress.started_at = progress.started_at.max(Some(started_at.min(now)));
                progress.may_run = false;
                progress.phase = Phase::Running;
            }
            ObservedState::Exited { exit_code, oom_killed, at } => {
                let name = observed.container.clone();
                self.on_exited(&name, Some(exit_code), oom_killed, at.min(now));
            }
        }
    }

    fn handle_missing_container(&mut self, name: &str, now: Timestamp) {
        let Some(progress) = self.container_mut(name) else { return };
        match progress.phase {
            Phase::Running | Phase::Restarting => self.on_container_lost(name, now),
            // The image may have been garbage collected in the meantime, and pulling one that is present
            // costs nothing.
            Phase::Waiting | Phase::Pulled | Phase::Created => {
                progress.phase = Phase::Waiting;
                progress.may_run = false;
            }
            Phase::Ended => {}
        }
    }
}
