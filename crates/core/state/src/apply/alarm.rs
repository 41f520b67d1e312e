//! Alarms: known by name, with the state that they were said to have.

use super::change::{Change, clipped};
use crate::command::SetAlarmState;
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::Rejection;
use alloc::sync::Arc;
use barque_model::{Alarm, Invalid, limits};

/// An alarm keeps its time as long as its state is the same.
pub(super) fn set(change: &mut Change<'_>, command: &SetAlarmState) -> Result<Output, Rejection> {
    let SetAlarmState { name, state, reason, since } = command;
    let known = change.state.alarms.get(name);
    if known.map(|alarm| alarm.state) == *state {
        return Ok(Output::Done);
    }
    let Some(state) = *state else {
        change.state.alarms.remove(name);
        change.tell(Event::AlarmChanged(name.clone()));
        return Ok(Output::Done);
    };
    if !(1..=limits::ALARM_NAME_LENGTH_MAX).contains(&name.len()) {
        return Err(Invalid::parameter("Names of alarms have 1 to 255 characters.").into());
    }
    if known.is_none() && change.state.alarms.len() >= limits::ALARMS_MAX {
        return Err(Invalid::client("Too many alarms: at most 5000.").into());
    }
    let now = change.now();
    let changed_at = since.map_or(now, |since| since.min(now));
    let alarm = Alarm { name: name.clone(), state, reason: clipped(reason), changed_at };
    change.state.alarms.insert(name.clone(), Arc::new(alarm));
    change.tell(Event::AlarmChanged(name.clone()));
    Ok(Output::Done)
}
