//! Restart policies: whether an exited container is restarted in place, and after what backoff.
//!
//! ECS requires only that the container ran for its `restartAttemptPeriod`. A container that keeps failing
//! would then load its neighbours and its dependencies indefinitely, so the delay between restarts grows.

use crate::Action;
use crate::retry::backoff_ms;
use crate::run::{ContainerProgress, Phase, TaskRun};
use barque_model::container_labels::Restart;
use barque_model::{ContainerDefinition, HealthStatus, Timestamp};

/// Default minimum run time before a container may be restarted.
const ATTEMPT_PERIOD_S: u32 = 300;
/// A run of this length resets the count of consecutive restarts.
const BACKOFF_RESET_MS: u64 = 10 * 60 * 1000;
/// The time after which a container without a health check has started successfully. `barque compose` waits as long.
const STARTUP_MS: u64 = 5_000;

impl TaskRun {
    /// Returns the number of the consecutive restart if the policy restarts a container that exited at `at`.
    pub(crate) fn next_restart(&self, container: &str, exit_code: Option<i32>, at: Timestamp) -> Option<u32> {
        let (definition, progress) = self.container(container)?;
        // The exit was reported before the restart, so the container ran at most since the restart was due.
        let since = if progress.phase == Phase::Restarting {
            self.restart_due(progress)
        } else {
            progress.started_at.unwrap_or(at)
        };
        if self.progress.stop.is_some() || !is_restarted(definition, progress, exit_code?, at.since_ms(since))
        {
            return None;
        }
        let consecutive =
            if at.since_ms(since) < BACKOFF_RESET_MS { progress.consecutive_restarts } else { 0 };
        Some(consecutive.saturating_add(1))
    }

    /// Returns whether an action that starts or restarts a container is in flight.
    pub(crate) fn is_starting(&self, name: &str) -> bool {
        self.in_flight.keys().any(
            |action| matches!(action, Action::Start { container } | Action::Restart { container } if container == name),
        )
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

/// Returns whether a container's policy restarts it in place, after it ran for `run_ms`.
fn is_restarted(
    definition: &ContainerDefinition,
    progress: &ContainerProgress,
    exit_code: i32,
    run_ms: u64,
) -> bool {
    let Some(policy) = Restart::of(definition) else {
        return definition.restart_policy.as_ref().is_some_and(|policy| {
            let period_ms = u64::from(policy.attempt_period_s.unwrap_or(ATTEMPT_PERIOD_S)) * 1000;
            policy.enabled && !policy.ignored_exit_codes.contains(&exit_code) && run_ms >= period_ms
        });
    };

    // A container that never started successfully ends its task, so that the deployment sees the failure. The
    // replacement would count from zero, so that is not possible under a limit.
    let has_limit = matches!(policy, Restart::OnFailure(Some(_)));
    let has_started = match definition.health_check {
        Some(_) => progress.health != HealthStatus::Unknown,
        None => run_ms >= STARTUP_MS,
    };
    policy.repeats(exit_code, progress.restarts) && (has_limit || has_started || progress.restarts > 0)
}
