//! Stop transitions, lost tasks and the purge of stopped tasks. Other task commands are in the submodules.

mod device;
mod place;
mod protect;
mod report;
mod routing;
mod start;
mod stop;
mod transition;

pub(super) use place::place;
pub(super) use protect::protect;
pub(super) use report::report;
pub(super) use routing::{release_drain, set_target_health};
pub(super) use start::{complete_call, start};
pub(super) use stop::stop;
pub(super) use transition::mark_lost;

use super::change::{Change, task_ref};
use crate::command::PurgeStoppedTasks;
use crate::entry::Output;
use crate::event::Event;

pub(super) fn purge_stopped(change: &mut Change<'_>, command: &PurgeStoppedTasks) -> Output {
    for _ in 0..command.count_max {
        let oldest = change.state.tasks.stopped().next().copied();
        let Some((_, id)) = oldest.filter(|(stopped_at, _)| *stopped_at < command.stopped_before) else {
            break;
        };
        if let Some(task) = change.state.tasks.remove(id) {
            change.emit(Event::TaskPurged(task_ref(&task)));
            change.purged.push(task);
        }
    }
    Output::Done
}
