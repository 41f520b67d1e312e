//! Transitions that stop a task, shared by the command handlers.

use crate::apply::change::{Change, clipped, task_ref};
use crate::event::Event;
use barque_model::{DesiredStatus, StopCode, Task, TaskId, TaskStatus, Timestamp};

/// The task is STOPPED, and with it its containers.
pub(super) fn set_stopped(task: &mut Task, now: Timestamp) {
    task.last_status = TaskStatus::Stopped;
    task.times.stopped_at = Some(now);
    for container in &mut task.containers {
        container.last_status = TaskStatus::Stopped;
    }
}

/// From now on the task should be STOPPED, and this is why. Code and reason are set here and nowhere else, once.
pub(super) fn want_stopped(task: &mut Task, now: Timestamp, index: u64, stop_code: StopCode, reason: &str) {
    task.desired_status = DesiredStatus::Stopped;
    task.times.stopping_at = Some(now);
    task.stop_code = Some(stop_code);
    task.stopped_reason = clipped(reason);
    task.generation = index;
}

/// The task's machine is gone, and nobody will report it any more.
pub(in crate::apply) fn lose(change: &mut Change<'_>, id: TaskId) {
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

/// ECS's words for tasks that were on a machine which was taken out by force.
const DEREGISTERED_REASON: &str = "Container instance deregistration forced by user";
