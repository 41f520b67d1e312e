//! Letting go what nobody needs any more: old stopped tasks, and deleted task definitions.

use crate::plan::{Note, Plan};
use alloc::vec::Vec;
use barque_model::limits::{STOPPED_TASK_KEPT_MS, STOPPED_TASKS_MAX};
use barque_model::{TaskDefinitionId, TaskDefinitionStatus, Timestamp};
use barque_state::command::{ForgetStoppedTasks, ForgetTaskDefinitions};
use barque_state::{Command, State};

/// Most tasks that one plan forgets. Removing a task costs a few tree operations, so that this many keep one `apply`
/// near a millisecond; the rest follows with the next plan.
const BATCH_MAX: u32 = 1000;

/// Most task definitions that one plan forgets: each is looked for among all tasks.
const DEFINITIONS_MAX: usize = 10;

/// How long until the next plan if this one left some behind.
const BACKLOG_PAUSE_MS: u64 = 100;

/// How long until the next plan otherwise: tasks stop one by one, and each would make an entry of its own in the log.
/// A minute more than an hour is still "at least one hour".
const PAUSE_MS: u64 = 60 * 1000;

/// How long and how many stopped tasks stay in the state. What leaves it is archived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// How long at least, unless there are too many.
    pub kept_ms: u64,
    /// How many at most, however young.
    pub count_max: usize,
}

impl Default for Retention {
    /// An hour, as ECS promises, and a hundred thousand.
    fn default() -> Self {
        Self { kept_ms: STOPPED_TASK_KEPT_MS, count_max: STOPPED_TASKS_MAX }
    }
}

/// Forgets tasks that stopped too long ago, and the oldest ones however young if there are too many. Needs no
/// events: it always says when to look again.
#[must_use]
pub fn plan_cleanup(state: &State, now: Timestamp, retention: Retention) -> Plan {
    let mut plan = Plan::default();
    let (_, stopped) = state.task_counts();
    let excess = u32::try_from(stopped.saturating_sub(retention.count_max)).unwrap_or(u32::MAX);
    let aged_before = Timestamp(now.0.saturating_sub(retention.kept_ms));
    let reach = BATCH_MAX as usize + 1;
    let aged = state.stopped_tasks().take(reach).take_while(|(at, _)| *at < aged_before).count();
    let aged = u32::try_from(aged).unwrap_or(u32::MAX);
    let wanted = aged.max(excess);
    if wanted > 0 {
        // Beyond the bound age does not matter: every task has stopped before the end of time.
        let stopped_before = if excess > aged { Timestamp(u64::MAX) } else { aged_before };
        let count_max = wanted.min(BATCH_MAX);
        plan.commands.push(Command::ForgetStoppedTasks(ForgetStoppedTasks { stopped_before, count_max }));
        plan.note(Note::Forgetting(count_max));
    }
    let unused = unused_definitions(state);
    if !unused.is_empty() {
        plan.commands.push(Command::ForgetTaskDefinitions(ForgetTaskDefinitions { ids: unused }));
    }
    plan.wake_by(now.plus_ms(if wanted > BATCH_MAX { BACKLOG_PAUSE_MS } else { PAUSE_MS }));
    plan
}

/// Revisions whose end was asked for, and that nothing uses any more.
fn unused_definitions(state: &State) -> Vec<TaskDefinitionId> {
    let going = state
        .task_definitions(None)
        .filter(|definition| definition.status == TaskDefinitionStatus::DeleteInProgress)
        .map(|definition| definition.id.clone());
    let mut unused = state.unused_task_definitions(going.collect());
    unused.truncate(DEFINITIONS_MAX);
    unused
}
