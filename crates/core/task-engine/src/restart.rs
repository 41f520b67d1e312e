//! Restart policies: whether an exited container is restarted in place, and after what backoff.
//!
//! ECS requires only that the container ran for its `restartAttemptPeriod`. A container that keeps failing
//! would then load its neighbours and its dependencies indefinitely, so the delay between restarts grows.

use crate::retry::backoff_ms;
use crate::run::{ContainerProgress, Phase, TaskRun};
use barque_model::Timestamp;

/// Default minimum run time before a container may be restarted.
const ATTEMPT_PERIOD_S: u32 = 300;
/// A run of this length resets the count of consecutive restarts.
const BACKOFF_RESET_MS: u64 = 10 * 60 * 1000;

impl TaskRun {
    /// Returns the number of the consecutive restart if the policy restarts a container that exited at `at`.
    /// The exit code must not be ignored, and the container must have run for the attempt period, which
    /// limits the restart rate.
    pub(crate) fn next_restart(&self, container: &str, exit_code: Option<i32>, at: Timestamp) -> Option<u32> {
        let (definition, progress) = self.container(container)?;
        let policy = definition.restart_policy.as_ref().filter(|policy| policy.enabled)?;
        // The exit was reported before the restart, so the container ran at most since the restart was due.
        let since = if progress.phase == Phase::Restarting {
            self.restart_due(progress)
        } else {
            progress.started_at?
        };
        let period_ms = u64::from(policy.attempt_period_s.unwrap_or(ATTEMPT_PERIOD_S)) * 1000;
        let is_restartable_code = exit_code.is_some_and(|code| !policy.ignored_exit_codes.contains(&code));
        if self.progress.stop.is_some() || !is_restartable_code || since.plus_ms(period_ms) > at {
            return None;
        }
        let consecutive =
            if at.since_ms(since) < BACKOFF_RESET_MS { progress.consecutive_restarts } else { 0 };
        Some(consecutive.saturating_add(1))
    }

    /// Returns when an exited container is restarted: immediately the first time, then with a backoff that
    /// doubles up to a minute.
    pub(crate) fn restart_due(&self, progress: &ContainerProgress) -> Timestamp {
        let ended_at = progress.finished_at.unwrap_or_default();
        match progress.consecutive_restarts.saturating_sub(1) {
            0 => ended_at,
            attempts => ended_at.plus_ms(backoff_ms(self.id, attempts)),
        }
    }
}
