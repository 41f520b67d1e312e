//! Transitions that stop a task, shared by the command handlers.

use crate::apply::change::{Change, task_ref, truncate_reason};
use crate::event::Event;
use barque_model::{DesiredStatus, StopCode, Task, TaskId, TaskStatus, Timestamp};

/// Marks the task and its containers STOPPED.
pub(super) fn set_stopped(task: &mut Task, now: Timestamp) {
    task.last_status = TaskStatus::Stopped;
    task.times.stopped_at = Some(now);
    task.drain = None;
    for container in &mut task.containers {
        container.last_status = TaskStatus::Stopped;
    }
}

/// Sets the desired status to STOPPED. This is the only place that sets the stop code and reason, and it runs
/// once per task. The assignment of a draining task changes only when the drain ends.
pub(super) fn request_stop(task: &mut Task, now: Timestamp, index: u64, stop_code: StopCode, reason: &str) {
    task.desired_status = DesiredStatus::Stopped;
    task.times.stopping_at = Some(now);
    task.stop_code = Some(stop_code);
    task.stopped_reason = truncate_reason(reason);
    if task.drain.is_none() {
        task.generation = index;
    }
}

/// Stops a task whose instance was removed, because no agent will report on it again.
pub(in crate::apply) fn mark_lost(change: &mut Change<'_>, id: TaskId) {
    let now = change.now();
    let index = change.index;
    change.state.tasks.change(id, |task| {
        if task.desired_status == DesiredStatus::Running {
            request_stop(task, now, index, StopCode::TerminationNotice, DEREGISTERED_REASON);
        }
        set_stopped(task, now);
        task.version += 1;
    });
    if let Some(task) = change.state.tasks.get(id).map(|task| task_ref(task)) {
        change.emit(Event::TaskStopped(task));
    }
}

/// ECS's stop reason for tasks on an instance that was deregistered by force.
const DEREGISTERED_REASON: &str = "Container instance deregistration forced by user";
