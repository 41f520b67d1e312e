//! Tasks: lost, forgotten, and what it means to stop. Everything else has files of its own.

mod device;
mod place;
mod protect;
mod report;
mod start;
mod stop;
mod transition;

pub(super) use place::place;
pub(super) use protect::protect;
pub(super) use report::report;
pub(super) use start::{complete_call, start};
pub(super) use stop::stop;
pub(super) use transition::lose;

use super::change::{Change, task_ref};
use crate::command::ForgetStoppedTasks;
use crate::entry::Output;
use crate::event::Event;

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
