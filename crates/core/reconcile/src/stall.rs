//! Events that say why a service makes no progress, where the cause is neither placement nor failing tasks.

use crate::census::{Census, Member, Standing};
use crate::message;
use crate::plan::{Note, Plan};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::ServiceKey;
use barque_model::{Service, Task, Timestamp};
use barque_state::{Command, State};

/// How long a task may take to start, to become healthy or to stop before an event mentions it.
const SLOW_AFTER_MS: u64 = 2 * 60 * 1000;

/// Reports that the bounds let no task start or stop, unless a task is about to become healthy and change that.
pub(crate) fn blocked(plan: &mut Plan, messages: &mut Vec<String>, service: &Service, census: &Census<'_>) {
    if census.count(|member| matches!(member.standing, Standing::Starting | Standing::Unproven)) == 0 {
        plan.note(Note::Blocked);
        messages.push(message::blocked(&service.key));
    }
}

/// Reports protected tasks that should stop, and tasks that are slow.
pub(crate) fn explain(
    plan: &mut Plan,
    messages: &mut Vec<String>,
    (service, now): (&Service, Timestamp),
    census: &Census<'_>,
) {
    let is_surplus = census.healthy_keepers() > service.desired_count;
    let protected = census.count(|member| member.protected && (is_surplus || !member.keeper));
    let stopping = plan.tasks_told_to_stop();
    if protected > 0 && stopping.is_empty() && census.going.is_empty() && !census.has_pending_keepers() {
        messages.push(message::protected(&service.key, protected));
    }
    let members = |standing| {
        let is_awaited = move |it: &&Member<'_>| it.standing == standing && (it.keeper || it.stand_in);
        let tasks = census.members.iter().filter(is_awaited).map(|member| member.task);
        tasks.filter(|task| !stopping.contains(&task.id))
    };
    let mut report = |what: &str, oldest: Option<(Timestamp, &Task)>| match oldest {
        Some((since, task)) if now.since_ms(since) >= SLOW_AFTER_MS => {
            messages.push(message::slow(&service.key, what, task));
        }
        Some((since, _)) => plan.wake_by(since.plus_ms(SLOW_AFTER_MS)),
        None => {}
    };
    report("start", oldest(members(Standing::Starting), |task| Some(task.times.created_at)));
    report("become healthy", oldest(members(Standing::Unproven), |task| task.times.started_at));
    report("stop", oldest(census.going.iter().copied(), |task| task.times.stopping_at));
}

fn oldest<'a>(
    tasks: impl Iterator<Item = &'a Task>,
    since: impl Fn(&Task) -> Option<Timestamp>,
) -> Option<(Timestamp, &'a Task)> {
    tasks.filter_map(|task| Some((since(task)?, task))).min_by_key(|(since, _)| *since)
}

/// The command that adds to a service's events that its plan could not be carried out, and why. `None` if the service does
/// not exist or a recent event already says so.
#[must_use]
pub fn report_failure(state: &State, key: &ServiceKey, cause: &str, now: Timestamp) -> Option<Command> {
    let text = message::plan_failed(key, cause);
    let mut plan = Plan::default();
    if message::is_news(state.service(key)?, &text, now) {
        plan.record(key, Vec::from([text]));
    }
    plan.commands.pop()
}
