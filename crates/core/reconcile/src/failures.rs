//! Failed tasks and the retry backoff of their replacements, derived entirely from the stopped tasks in the
//! state.

use barque_model::{InstanceId, StopCode, Task, Timestamp};

/// A task that exits within this time of starting has failed. One that exits later is replaced without delay.
pub(crate) const STABLE_AFTER_MS: u64 = 10_000;

/// The corresponding limit for a task that is stopped by its health checks, which take minutes to fail.
const CHECKED_AFTER_MS: u64 = 10 * 60 * 1000;

/// Delay after the first round of failures. It is short because a single failure is often a race (a port just
/// taken, an interrupted pull), but keeps a task that fails within milliseconds from looping.
const DELAY_MS_FIRST: u64 = 1000;

/// Maximum delay for tasks that never run: the fifteen minutes that ECS documents.
pub(crate) const DELAY_MS_MAX: u64 = 15 * 60 * 1000;

/// Maximum delay for tasks that run and then fail. They are often waiting for a dependency, and ECS does not
/// delay them at all.
const RESTART_DELAY_MS_MAX: u64 = 60_000;

/// A task that did not start, exited immediately, or failed its first health checks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Failure<'a> {
    pub(crate) task: &'a Task,
    pub(crate) instance: InstanceId,
    /// When the task began to stop, by the state's clock.
    pub(crate) at: Timestamp,
}

impl<'a> Failure<'a> {
    pub(crate) fn of(task: &'a Task) -> Option<Self> {
        let instance = task.instance?;
        let at = task.times.stopping_at?;
        let limit_ms = match task.stop_code? {
            StopCode::TaskFailedToStart | StopCode::EssentialContainerExited => STABLE_AFTER_MS,
            StopCode::ServiceSchedulerInitiated if task.is_stopped() && task.failed_health_checks() => {
                CHECKED_AFTER_MS
            }
            StopCode::ServiceSchedulerInitiated | StopCode::UserInitiated | StopCode::TerminationNotice => {
                return None;
            }
        };
        (lifetime_ms(task, at) < limit_ms).then_some(Self { task, instance, at })
    }

    pub(crate) fn has_run(&self) -> bool {
        self.task.times.started_at.is_some()
    }
}

/// Returns how long a task has run. Its start and end come from the agent's clock, so the result is capped at
/// the task's age.
pub(crate) fn lifetime_ms(task: &Task, now: Timestamp) -> u64 {
    let times = &task.times;
    let Some(started_at) = times.started_at else { return 0 };
    let stopping_at = times.stopping_at.unwrap_or(now);
    let ended_at = times.execution_stopped_at.unwrap_or(stopping_at);
    ended_at.since_ms(started_at).min(stopping_at.since_ms(times.created_at))
}

/// Consecutive failures.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Streak<'a> {
    /// Number of rounds; tasks that were started together and failed together count as one.
    pub(crate) rounds: u32,
    pub(crate) last: Failure<'a>,
    /// When the first task of the current round was created, and when the first one failed.
    round: (Timestamp, Timestamp),
}

impl<'a> Streak<'a> {
    /// Returns `streak` with one more failure. Failures must be added in the order in which their tasks were
    /// created.
    pub(crate) fn extended(streak: Option<Self>, failure: Failure<'a>) -> Self {
        let created_at = failure.task.times.created_at;
        let round = (created_at, failure.at);
        let Some(streak) = streak else { return Self { rounds: 1, last: failure, round } };
        let last = if failure.at >= streak.last.at { failure } else { streak.last };
        let (began_at, failed_at) = streak.round;
        if created_at > began_at && created_at >= failed_at {
            Self { rounds: streak.rounds + 1, last, round }
        } else {
            Self { rounds: streak.rounds, last, round: (began_at, failed_at.min(failure.at)) }
        }
    }

    /// Returns when the next task may start. The first task that ran and failed is replaced immediately.
    pub(crate) fn retry_at(&self) -> Timestamp {
        if self.last.has_run() && self.rounds == 1 {
            return Timestamp::default();
        }
        let delay_ms = if self.last.has_run() {
            delay_ms(self.rounds - 1).min(RESTART_DELAY_MS_MAX)
        } else {
            delay_ms(self.rounds)
        };
        self.last.at.plus_ms(delay_ms)
    }
}

/// Returns the delay, which doubles with each round.
fn delay_ms(rounds: u32) -> u64 {
    match rounds {
        0 => 0,
        // 2^10 seconds exceeds the maximum delay.
        1..=10 => (DELAY_MS_FIRST << (rounds - 1)).min(DELAY_MS_MAX),
        _ => DELAY_MS_MAX,
    }
}

#[cfg(test)]
mod tests {
    use super::delay_ms;

    #[test]
    fn delay_doubles_up_to_fifteen_minutes() {
        let delays: [u64; 12] = core::array::from_fn(|rounds| delay_ms(rounds as u32) / 1000);
        assert_eq!(delays, [0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 900]);
    }
}
