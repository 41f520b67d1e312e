//! Tasks: lost, forgotten, and what it means to stop. Everything else has files of its own.

mod device;
mod place;
mod protect;
mod report;
mod start;
mod stop;

pub(super) use place::place;
pub(super) use protect::protect;
pub(super) use report::report;
pub(super) use start::{complete_call, start};
pub(super) use stop::stop;

use super::{Change, clipped, task_ref};
use crate::command::ForgetStoppedTasks;
use crate::entry::Output;
use crate::event::Event;
use barque_model::{DesiredStatus, StopCode, Task, TaskId, TaskStatus, Timestamp};

/// ECS's words for tasks that were on a machine which was taken out by force.
const DEREGISTERED_REASON: &str = "Container instance deregistration forced by user";

/// From now on the task should be STOPPED, and this is why. Code and reason are set here and nowhere else, once.
fn want_stopped(task: &mut Task, now: Timestamp, index: u64, stop_code: StopCode, reason: &str) {
    task.desired_status = DesiredStatus::Stopped;
    task.times.stopping_at = Some(now);
    task.stop_code = Some(stop_code);
    task.stopped_reason = clipped(reason);
    task.generation = index;
}

/// The task is STOPPED, and with it its containers.
fn set_stopped(task: &mut Task, now: Timestamp) {
    task.last_status = TaskStatus::Stopped;
    task.times.stopped_at = Some(now);
    for container in &mut task.containers {
        container.last_status = TaskStatus::Stopped;
    }
}

/// The task's machine is gone, and nobody will report it any more.
pub(super) fn lose(change: &mut Change<'_>, id: TaskId) {
    let (now, index) = (change.now(), change.index);
    change.state.tasks.change(id, |task| {
        if task.desired_status == DesiredStatus::Running {
            want_stopped(task, now, index, StopCode::TerminationNotice, DEREGISTERED_REASON);
        }
        set_stopped(task, now);
        task.version += 1;
    });
    if let Some(task) = change.state.tasks.get(id).map(|task| task_ref(task)) {
        change.tell(Event::TaskStopped(task));
    }
}

pub(super) fn forget_stopped(change: &mut Change<'_>, command: &ForgetStoppedTasks) -> Output {
    for _ in 0..command.count_max {
        let oldest = change.state.tasks.stopped().next().copied();
        let Some((_, id)) = oldest.filter(|(at, _)| *at < command.stopped_before) else { break };
        if let Some(task) = change.state.tasks.remove(id) {
            change.tell(Event::TaskForgotten(task_ref(&task)));
            change.forgotten.push(task);
        }
    }
    Output::Done
}
