//! Service events that explain a lack of progress caused by neither placement nor task failures.

use crate::message;
use crate::plan::{Note, Plan};
use crate::service_tasks::{Member, MemberStatus, ServiceTasks};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::ServiceKey;
use barque_model::{Service, Task, Timestamp};
use barque_state::{Command, State};

/// How long a task may take to start, to become healthy or to stop before an event mentions it.
const SLOW_AFTER_MS: u64 = 2 * 60 * 1000;

/// Reports that the deployment bounds allow no task to start or stop, unless a task is about to become
/// healthy and unblock them.
pub(crate) fn blocked(
    plan: &mut Plan,
    messages: &mut Vec<String>,
    service: &Service,
    service_tasks: &ServiceTasks<'_>,
) {
    if service_tasks.count(|member| matches!(member.status, MemberStatus::Starting | MemberStatus::Unproven))
        == 0
    {
        plan.note(Note::Blocked);
        messages.push(message::blocked(&service.key));
    }
}

/// Reports protected tasks that should stop, and tasks that are slow.
pub(crate) fn explain(
    plan: &mut Plan,
    messages: &mut Vec<String>,
    (service, now): (&Service, Timestamp),
    service_tasks: &ServiceTasks<'_>,
) {
    let is_surplus = service_tasks.healthy_retained_count() > service.desired_count;
    let protected = service_tasks.count(|member| member.protected && (is_surplus || !member.retained));
    let stopping = plan.stopped_tasks();
    if protected > 0
        && stopping.is_empty()
        && service_tasks.stopping.is_empty()
        && !service_tasks.has_pending_retained()
    {
        messages.push(message::protected(&service.key, protected));
    }
    let members = |status| {
        let is_awaited =
            move |member: &&Member<'_>| member.status == status && (member.retained || member.stand_in);
        let tasks = service_tasks.members.iter().filter(is_awaited).map(|member| member.task);
        tasks.filter(|task| !stopping.contains(&task.id))
    };
    let mut report = |action: &str, oldest: Option<(Timestamp, &Task)>| match oldest {
        Some((since, task)) if now.since_ms(since) >= SLOW_AFTER_MS => {
            messages.push(message::slow(&service.key, action, task));
        }
        Some((since, _)) => plan.wake_by(since.plus_ms(SLOW_AFTER_MS)),
        None => {}
    };
    report("start", oldest(members(MemberStatus::Starting), |task| Some(task.times.created_at)));
    report("become healthy", oldest(members(MemberStatus::Unproven), |task| task.times.started_at));
    report("stop", oldest(service_tasks.stopping.iter().copied(), |task| task.times.stopping_at));
}

fn oldest<'a>(
    tasks: impl Iterator<Item = &'a Task>,
    since: impl Fn(&Task) -> Option<Timestamp>,
) -> Option<(Timestamp, &'a Task)> {
    tasks.filter_map(|task| Some((since(task)?, task))).min_by_key(|(since, _)| *since)
}

/// Returns the command that records a failed plan and its cause as a service event. Returns `None` if the
/// service does not exist or a recent event already reports the failure.
#[must_use]
pub fn report_failure(state: &State, key: &ServiceKey, cause: &str, now: Timestamp) -> Option<Command> {
    let text = message::plan_failed(key, cause);
    let mut plan = Plan::default();
    if message::is_new(state.service(key)?, &text, now) {
        plan.record(key, Vec::from([text]));
    }
    plan.commands.pop()
}
