//! Task protection from scale-in and deployments.

use crate::apply::change::{Change, task_ref};
use crate::command::ProtectTasks;
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::Rejection;
use crate::state::State;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::{DesiredStatus, Invalid, TaskId};

pub(in crate::apply) fn protect(change: &mut Change<'_>, command: &ProtectTasks) -> Output {
    let mut accepted = Vec::new();
    let mut rejected = Vec::new();
    let until = command.duration_ms.map(|duration| change.now().plus_ms(duration));
    for &id in &command.tasks {
        if let Err(rejection) = check(change.state, command, id) {
            rejected.push((id, rejection));
            continue;
        }
        change.state.tasks.change(id, |task| {
            task.protected_until = until;
            task.version += 1;
        });
        if let Some(task) = change.state.tasks.get(id).map(Arc::clone) {
            change.emit(Event::TaskUpdated(task_ref(&task)));
            accepted.push(task);
        }
    }
    Output::Tasks { accepted, rejected }
}

/// Only service tasks can be protected, and only before their stop has been requested.
fn check(state: &State, command: &ProtectTasks, id: TaskId) -> Result<(), Rejection> {
    let found = state.tasks.get(id).filter(|task| task.cluster == command.cluster);
    let task = found.ok_or(Rejection::TaskNotFound(id))?;
    if task.service.is_none() {
        return Err(Invalid::parameter("The task does not belong to a service.").into());
    }
    if task.desired_status == DesiredStatus::Stopped {
        return Err(Invalid::parameter("The task is stopping or has stopped.").into());
    }
    Ok(())
}
