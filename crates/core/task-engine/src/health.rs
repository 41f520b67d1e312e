//! Schedules container health checks and evaluates their results.

use crate::action::{Action, Step};
use crate::run::{Phase, TaskRun};
use barque_model::{HealthStatus, Timestamp};

impl TaskRun {
    /// Starts the checks that are due.
    pub(crate) fn check_health(&mut self, step: &mut Step, now: Timestamp) {
        for index in 0..self.definitions.len() {
            let Some((name, due)) = self.next_check(index) else { continue };
            if due > now {
                step.wake(due);
            } else if self.issue(step, Action::CheckHealth { container: name }, now)
                && let Some(progress) = self.progress.containers.get_mut(index)
            {
                progress.checked_at = Some(now);
            }
        }
    }

    /// Records the result of a check that finished at `now`.
    pub(crate) fn health_checked(&mut self, container: &str, is_healthy: bool, now: Timestamp) {
        let Some(index) = self.position(container) else { return };
        let Some(check) = self.definitions.get(index).and_then(|definition| definition.health_check.clone())
        else {
            return;
        };
        let Some(progress) = self.progress.containers.get_mut(index) else { return };
        if progress.phase != Phase::Running {
            return;
        }
        if is_healthy {
            progress.failed_checks = 0;
            progress.set_health(HealthStatus::Healthy, now);
            return;
        }
        let grace_ends =
            progress.started_at.unwrap_or(now).plus_ms(u64::from(check.start_period_s.unwrap_or(0)) * 1000);
        // Failures during the start period are ignored, unless the container has already been healthy.
        if now < grace_ends && progress.health == HealthStatus::Unknown {
            return;
        }
        progress.failed_checks = progress.failed_checks.saturating_add(1);
        if progress.failed_checks >= check.retries {
            progress.set_health(HealthStatus::Unhealthy, now);
        }
    }

    /// Returns the task's health, aggregated over the essential containers that have a check.
    pub(crate) fn health(&self) -> HealthStatus {
        let statuses = || {
            self.containers()
                .filter(|(definition, _)| definition.essential && definition.health_check.is_some())
                .map(|(_, progress)| progress.health)
        };
        if statuses().any(|health| health == HealthStatus::Unhealthy) {
            HealthStatus::Unhealthy
        } else if statuses().next().is_some() && statuses().all(|health| health == HealthStatus::Healthy) {
            HealthStatus::Healthy
        } else {
            HealthStatus::Unknown
        }
    }

    /// Returns the container's name and the time of its next check, if it needs one.
    fn next_check(&self, index: usize) -> Option<(alloc::string::String, Timestamp)> {
        let definition = self.definitions.get(index)?;
        let progress = self.progress.containers.get(index)?;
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
