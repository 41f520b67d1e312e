//! Restart policies: whether a container that ended is started again in place, and after what pause.
//!
//! ECS only asks that a container ran for its `restartAttemptPeriod`. One that fails again and again would then take its
//! neighbours' time, and that of whatever it fails at, for ever; so the pauses between its runs grow.

use crate::retry::pause_ms;
use crate::run::{ContainerProgress, Phase, TaskRun};
use barque_model::Timestamp;

/// How long a container must have run to be started again, if its definition does not say.
const ATTEMPT_PERIOD_S: u32 = 300;
/// Whoever ran for this long was well: the next end is the first of a new row.
const WELL_AFTER_MS: u64 = 10 * 60 * 1000;

impl TaskRun {
    /// If the restart policy of a container starts it again after an end at `at`: the how manieth restart of its row that is.
    /// The code matters, and it ran for long enough, so that it is never started more often than once in that time.
    pub(crate) fn next_restart(&self, container: &str, exit_code: Option<i32>, at: Timestamp) -> Option<u32> {
        let (definition, progress) = self.container(container)?;
        let policy = definition.restart_policy.as_ref().filter(|policy| policy.enabled)?;
        // An end that comes before the word of its start: it ran at most since it was due.
        let since = if progress.phase == Phase::Restarting {
            self.restart_due(progress)
        } else {
            progress.started_at?
        };
        let period_ms = u64::from(policy.attempt_period_s.unwrap_or(ATTEMPT_PERIOD_S)) * 1000;
        let code_counts = exit_code.is_some_and(|code| !policy.ignored_exit_codes.contains(&code));
        if self.progress.stop.is_some() || !code_counts || since.plus_ms(period_ms) > at {
            return None;
        }
        let row = if at.since_ms(since) < WELL_AFTER_MS { progress.restarts_in_row } else { 0 };
        Some(row.saturating_add(1))
    }

    /// When a container that ended is started again: at once the first time, then after pauses that double up to a minute.
    pub(crate) fn restart_due(&self, progress: &ContainerProgress) -> Timestamp {
        let ended_at = progress.finished_at.unwrap_or_default();
        match progress.restarts_in_row.saturating_sub(1) {
            0 => ended_at,
            pauses => ended_at.plus_ms(pause_ms(self.id, pauses)),
        }
    }
}
