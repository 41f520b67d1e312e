//! Believing the machine: after a restart of the agent, and after events were lost.

use crate::fact::{Observed, ObservedState};
use crate::run::{Phase, TaskRun};
use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::Timestamp;

impl TaskRun {
    /// Brings a run that was just made or resumed up to what the runtime has of it. Nothing is under way.
    pub fn adopt(&mut self, observed: &[Observed], now: Timestamp) {
        self.in_flight.clear();
        self.retries.clear();
        if self.is_stopped() {
            // There is something of it all the same: the memory is older than the machine. What runs has no time left.
            self.progress.is_removed &= observed.is_empty();
            let runs = |observed: &Observed| matches!(observed.state, ObservedState::Running { .. });
            self.progress.clean_up_now |= observed.iter().any(runs);
            return;
        }
        for at in 0..self.definitions.len() {
            let Some(name) = self.definitions.get(at).map(|definition| definition.name.clone()) else {
                continue;
            };
            match observed.iter().find(|observed| observed.container == name) {
                Some(observed) => self.found(at, observed, now),
                None => self.missed(&name, now),
            }
        }
        // What is made twice is made once: the runtime answers that it is there. What was lost is made again.
        self.progress.has_sandbox =
            self.progress.containers.iter().all(|progress| progress.phase >= Phase::Created);
    }

    /// Notices what events did not tell: containers that ended or vanished while they were thought to run.
    pub fn reconcile(&mut self, observed: &[Observed], now: Timestamp) {
        let running: Vec<String> = self
            .containers()
            .filter(|(_, progress)| progress.phase == Phase::Running)
            .map(|(definition, _)| definition.name.clone())
            .collect();
        for name in running {
            match observed.iter().find(|observed| observed.container == name).map(|observed| observed.state) {
                Some(ObservedState::Exited { exit_code, oom_killed, at }) => {
                    // It is seen to have ended, so this is no old end. One before its own start shows a clock that was set back.
                    let is_told_wrongly = self.container(&name).is_some_and(|(_, progress)| {
                        progress.started_at > Some(at) || progress.finished_at >= Some(at)
                    });
                    let at = if is_told_wrongly { now } else { at.min(now) };
                    self.ended(&name, Some(exit_code), oom_killed, at);
                }
                Some(ObservedState::Created | ObservedState::Running { .. }) => {}
                None => self.lost(&name, now),
            }
        }
    }

    fn found(&mut self, at: usize, observed: &Observed, now: Timestamp) {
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
                // Started again while nobody looked: by its restart policy, which is written down before.
                progress.started_at = progress.started_at.max(Some(started_at.min(now)));
                progress.may_run = false;
                progress.phase = Phase::Running;
            }
            ObservedState::Exited { exit_code, oom_killed, at } => {
                let name = observed.container.clone();
                self.ended(&name, Some(exit_code), oom_killed, at.min(now));
            }
        }
    }

    fn missed(&mut self, name: &str, now: Timestamp) {
        let Some(progress) = self.container_mut(name) else { return };
        match progress.phase {
            Phase::Running | Phase::Restarting => self.lost(name, now),
            // Images may have been collected meanwhile; having one that is there costs nothing.
            Phase::Waiting | Phase::Pulled | Phase::Created => {
                progress.phase = Phase::Waiting;
                progress.may_run = false;
            }
            Phase::Ended => {}
        }
    }
}
