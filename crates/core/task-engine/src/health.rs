//! Health checks: when the next one is due, and what one means.

use crate::action::{Action, Step};
use crate::run::{Phase, TaskRun};
use barque_model::{HealthStatus, Timestamp};

impl TaskRun {
    /// Begins the checks that are due.
    pub(crate) fn check_health(&mut self, step: &mut Step, now: Timestamp) {
        for at in 0..self.definitions.len() {
            let Some((name, due)) = self.next_check(at) else { continue };
            if due > now {
                step.wake(due);
            } else if self.issue(step, Action::CheckHealth { container: name }, now)
                && let Some(progress) = self.progress.containers.get_mut(at)
            {
                progress.checked_at = Some(now);
            }
        }
    }

    /// A check ended at `now`.
    pub(crate) fn health_checked(&mut self, container: &str, is_healthy: bool, now: Timestamp) {
        let Some(at) = self.position(container) else { return };
        let Some(check) = self.definitions.get(at).and_then(|definition| definition.health_check.clone())
        else {
            return;
        };
        let Some(progress) = self.progress.containers.get_mut(at) else { return };
        if progress.phase != Phase::Running {
            return;
        }
        if is_healthy {
            progress.failed_checks = 0;
            progress.judge(HealthStatus::Healthy, now);
            return;
        }
        let grace_ends =
            progress.started_at.unwrap_or(now).plus_ms(u64::from(check.start_period_s.unwrap_or(0)) * 1000);
        // Within the grace a failure says nothing, unless the container was well already.
        if now < grace_ends && progress.health == HealthStatus::Unknown {
            return;
        }
        progress.failed_checks = progress.failed_checks.saturating_add(1);
        if progress.failed_checks >= check.retries {
            progress.judge(HealthStatus::Unhealthy, now);
        }
    }

    /// The verdict over the task: over those essential containers that have a check.
    pub(crate) fn health(&self) -> HealthStatus {
        let verdicts = || {
            self.containers()
                .filter(|(definition, _)| definition.essential && definition.health_check.is_some())
                .map(|(_, progress)| progress.health)
        };
        if verdicts().any(|health| health == HealthStatus::Unhealthy) {
            HealthStatus::Unhealthy
        } else if verdicts().next().is_some() && verdicts().all(|health| health == HealthStatus::Healthy) {
            HealthStatus::Healthy
        } else {
            HealthStatus::Unknown
        }
    }

    /// The name of a container that is to be checked, with when.
    fn next_check(&self, at: usize) -> Option<(alloc::string::String, Timestamp)> {
        let (definition, progress) = (self.definitions.get(at)?, self.progress.containers.get(at)?);
        let check = definition.health_check.as_ref()?;
        if progress.phase != Phase::Running {
            return None;
        }
        let action = Action::CheckHealth { container: definition.name.clone() };
        if self.in_flight.contains_key(&action) {
            return None;
        }
        let last = progress.checked_at.or(progress.started_at)?;
        Some((definition.name.clone(), last.plus_ms(u64::from(check.interval_s) * 1000)))
    }
}
