//! The transitions of an experiment and its actions. Pure.

use super::is_transient;
use super::job::{Job, Outcome};
use super::resolve::Resolution;
use crate::definition::{Definition, Step};
use crate::experiment::REASON_CHARS_MAX;
use crate::stored::{ActionRun, Experiment, FaultState, Status};
use barque_service_kit::Error;
use std::collections::BTreeSet;

/// How long after an action's start a fault is still retried. Agents need some seconds to reconnect after a failover.
const INJECTION_TIMEOUT_MS: u64 = 60_000;

impl ActionRun {
    /// Returns when a started action ends, unless it is instantaneous.
    fn deadline_ms(&self, step: &Step) -> Result<Option<u64>, Error> {
        let (_, duration) = step.parse()?;
        Ok(duration
            .map(|duration| self.started_at_ms + u64::try_from(duration.as_millis()).unwrap_or_default()))
    }

    fn all_faults(&self, matches: impl Fn(FaultState) -> bool) -> bool {
        self.faults.values().all(|state| FaultState::try_from(*state).is_ok_and(&matches))
    }
}

impl Experiment {
    pub(super) fn fail(&mut self, reason: &str) {
        self.has_failed |= self.status() < Status::Stopping;
        self.stop(reason);
    }

    fn fail_action(&mut self, name: &str, cause: &str) {
        if let Some(run) = self.actions.get_mut(name).filter(|run| run.failure.is_empty()) {
            run.failure = cause.chars().take(REASON_CHARS_MAX).collect();
        }
        self.fail(&format!("Action {name} failed: {cause}"));
    }

    /// Fixes the resources of all actions, unless an earlier leader has.
    pub(super) fn start(&mut self, resolution: &Result<Resolution, Error>, now_ms: u64) {
        if self.status() != Status::Initiating {
            return;
        }
        let resolution = match resolution {
            Ok(resolution) => resolution,
            Err(error) => return self.fail(&format!("The targets cannot be resolved: {}", error.message)),
        };

        self.set_status(Status::Running);
        self.started_at_ms = now_ms;
        self.resolved_targets.clone_from(&resolution.targets);

        for (name, run) in &mut self.actions {
            let arns = resolution.resources.get(name);
            if self.skips_actions || arns.is_some_and(Vec::is_empty) {
                run.set_status(Status::Skipped);
            } else {
                run.faults =
                    arns.into_iter().flatten().map(|arn| (arn.clone(), FaultState::Pending.into())).collect();
            }
        }
    }

    pub(super) fn record(&mut self, job: &Job, outcome: &Outcome, now_ms: u64) {
        let Some(run) = self.actions.get_mut(&job.action) else { return };
        let may_retry = now_ms < run.started_at_ms + INJECTION_TIMEOUT_MS;

        match outcome {
            Ok(state) => {
                // A former leader's job must not revive a fault that has ended.
                run.faults
                    .entry(job.arn.clone())
                    .and_modify(|stored| *stored = (*stored).max((*state).into()));
            }
            Err(error) if job.is_ending || (is_transient(error) && may_retry) => {}
            Err(error) => self.fail_action(&job.action, &error.message),
        }
    }

    /// Ends the actions whose faults have ended, starts those whose turn has come, and then ends the experiment.
    pub(super) fn advance(&mut self, definition: &Definition, now_ms: u64) -> Result<(), Error> {
        if !matches!(self.status(), Status::Running | Status::Stopping) {
            return Ok(());
        }

        for (name, step) in &definition.actions {
            self.end_action(name, step, now_ms)?;
        }

        let finished = finished_actions(self, definition);
        let is_stopping = self.status() == Status::Stopping;
        for (name, run) in self.actions.iter_mut().filter(|(_, run)| run.status() == Status::Pending) {
            if is_stopping {
                run.set_status(Status::Cancelled);
            } else if definition.actions.get(name).is_some_and(|step| is_due(step, &finished)) {
                run.set_status(Status::Running);
                run.started_at_ms = now_ms;
            }
        }

        if self.actions.values().all(|run| run.status().is_final()) {
            self.ended_at_ms = now_ms;
            self.set_status(match (is_stopping, self.has_failed) {
                (false, _) => Status::Completed,
                (true, false) => Status::Stopped,
                (true, true) => Status::Failed,
            });
        }
        Ok(())
    }

    fn end_action(&mut self, name: &str, step: &Step, now_ms: u64) -> Result<(), Error> {
        let Some(run) = self.actions.get(name).filter(|run| run.status() == Status::Running) else {
            return Ok(());
        };
        let deadline_ms = run.deadline_ms(step)?;
        let has_expired = deadline_ms.is_some_and(|deadline_ms| now_ms >= deadline_ms);

        if has_expired
            && self.status() == Status::Running
            && !run.all_faults(|state| state != FaultState::Pending)
        {
            self.fail_action(name, "Its duration elapsed before every fault was known to be injected.");
        }

        let is_stopping = self.status() == Status::Stopping;
        let Some(run) = self.actions.get_mut(name) else { return Ok(()) };
        let is_over = is_stopping || has_expired || deadline_ms.is_none();

        if is_over && run.all_faults(|state| state == FaultState::Ended) {
            run.ended_at_ms = now_ms;
            run.set_status(match (run.failure.is_empty(), is_stopping) {
                (false, _) => Status::Failed,
                (true, true) => Status::Stopped,
                (true, false) => Status::Completed,
            });
        }
        Ok(())
    }

    fn running<'a>(
        &'a self,
        definition: &'a Definition,
    ) -> impl Iterator<Item = (&'a String, &'a Step, &'a ActionRun)> {
        let running = self.actions.iter().filter(|(_, run)| run.status() == Status::Running);
        running.filter_map(|(name, run)| Some((name, definition.actions.get(name)?, run)))
    }

    /// Returns the faults that are to be injected or ended now.
    pub(super) fn jobs(&self, definition: &Definition, now_ms: u64) -> Result<Vec<Job>, Error> {
        let mut jobs = Vec::new();

        for (name, step, run) in self.running(definition) {
            let (effect, _) = step.parse()?;
            let deadline_ms = run.deadline_ms(step)?;
            let is_ending = self.status() == Status::Stopping || deadline_ms.is_some_and(|it| now_ms >= it);
            let position = self.actions.keys().take_while(|other| *other != name).count();

            for (arn, state) in &run.faults {
                let state = FaultState::try_from(*state).unwrap_or(FaultState::Ended);
                if state == FaultState::Pending || (state == FaultState::Injected && is_ending) {
                    jobs.push(Job {
                        action: name.clone(),
                        fault_id: format!("{}-{position}", self.id),
                        arn: arn.clone(),
                        effect: effect.clone(),
                        started_at_ms: run.started_at_ms,
                        deadline_ms,
                        is_ending,
                    });
                }
            }
        }
        Ok(jobs)
    }

    /// Returns the next deadline of an action after `now_ms`.
    pub(super) fn next_deadline_ms(
        &self,
        definition: &Definition,
        now_ms: u64,
    ) -> Result<Option<u64>, Error> {
        let deadlines = self.running(definition).map(|(_, step, run)| run.deadline_ms(step));
        let deadlines = deadlines.collect::<Result<Vec<_>, _>>()?;
        Ok(deadlines.into_iter().flatten().filter(|deadline_ms| *deadline_ms > now_ms).min())
    }
}

fn is_due(step: &Step, finished: &BTreeSet<&String>) -> bool {
    step.start_after.iter().all(|other| finished.contains(other))
}

/// Returns the actions after which others may start. A skipped action still keeps its successors behind its
/// predecessors.
fn finished_actions<'a>(experiment: &Experiment, definition: &'a Definition) -> BTreeSet<&'a String> {
    let mut finished = BTreeSet::new();

    for _ in 0..definition.actions.len() {
        for (name, step) in &definition.actions {
            if experiment.actions.get(name).is_some_and(|run| run.status().is_final())
                && is_due(step, &finished)
            {
                finished.insert(name);
            }
        }
    }
    finished
}
