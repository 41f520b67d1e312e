//! Garbage collection of old stopped tasks and deleted task definitions.

use crate::plan::{Note, Plan};
use alloc::vec::Vec;
use barque_model::limits::{STOPPED_TASK_RETENTION_MS, STOPPED_TASKS_MAX};
use barque_model::{TaskDefinitionId, TaskDefinitionStatus, Timestamp};
use barque_state::command::{PurgeStoppedTasks, PurgeTaskDefinitions};
use barque_state::{Command, State};

/// Maximum number of tasks purged per plan. Each removal costs a few tree operations, so this keeps one
/// `apply` near a millisecond; the next plan continues.
const BATCH_MAX: u32 = 1000;

/// Maximum number of task definitions purged per plan; each is searched for among all tasks.
const DEFINITIONS_MAX: usize = 10;

/// Delay before the next plan while there is a backlog.
const BACKLOG_INTERVAL_MS: u64 = 100;

/// Delay before the next plan otherwise, which batches purges instead of writing one log entry per task. The
/// extra minute still satisfies ECS's "at least one hour".
const CLEANUP_INTERVAL_MS: u64 = 60 * 1000;

/// Retention of stopped tasks in the state. Purged tasks are archived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// Minimum retention time, unless `count_max` is exceeded.
    pub duration_ms: u64,
    /// Maximum number of stopped tasks, regardless of age.
    pub count_max: usize,
}

impl Default for Retention {
    /// One hour, as ECS promises, and 100 000 tasks.
    fn default() -> Self {
        Self { duration_ms: STOPPED_TASK_RETENTION_MS, count_max: STOPPED_TASKS_MAX }
    }
}

/// Plans the purge of expired stopped tasks, and of the oldest ones if there are too many. Needs no events,
/// because the plan always has a wake-up time.
#[must_use]
pub fn plan_cleanup(state: &State, now: Timestamp, retention: Retention) -> Plan {
    let mut plan = Plan::default();
    let (_, stopped) = state.task_counts();
    let excess = u32::try_from(stopped.saturating_sub(retention.count_max)).unwrap_or(u32::MAX);
    let aged_before = Timestamp(now.0.saturating_sub(retention.duration_ms));
    let scan_limit = BATCH_MAX as usize + 1;
    let aged = state.stopped_tasks().take(scan_limit).take_while(|(at, _)| *at < aged_before).count();
    let aged = u32::try_from(aged).unwrap_or(u32::MAX);
    let purgeable = aged.max(excess);
    if purgeable > 0 {
        // Above the count limit, purge regardless of age.
        let stopped_before = if excess > aged { Timestamp(u64::MAX) } else { aged_before };
        let count_max = purgeable.min(BATCH_MAX);
        plan.commands.push(Command::PurgeStoppedTasks(PurgeStoppedTasks { stopped_before, count_max }));
        plan.note(Note::Purging(count_max));
    }
    let unused = unused_definitions(state);
    if !unused.is_empty() {
        plan.commands.push(Command::PurgeTaskDefinitions(PurgeTaskDefinitions { ids: unused }));
    }
    plan.wake_by(now.plus_ms(if purgeable > BATCH_MAX { BACKLOG_INTERVAL_MS } else { CLEANUP_INTERVAL_MS }));
    plan
}

/// Returns the revisions that are marked for deletion and no longer in use.
fn unused_definitions(state: &State) -> Vec<TaskDefinitionId> {
    let being_deleted = state
        .task_definitions(None)
        .filter(|definition| definition.status == TaskDefinitionStatus::DeleteInProgress)
        .map(|definition| definition.id.clone());
    let mut unused = state.unused_task_definitions(being_deleted.collect());
    unused.truncate(DEFINITIONS_MAX);
    unused
}
