//! Alarms and their last reported states.

use super::change::{Change, truncate_reason};
use crate::command::SetAlarmState;
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::Rejection;
use alloc::sync::Arc;
use barque_model::{Alarm, Invalid, limits};

/// Sets or deletes an alarm. Reporting the current state again is a no-op and keeps the timestamp.
pub(super) fn set(change: &mut Change<'_>, command: &SetAlarmState) -> Result<Output, Rejection> {
    let SetAlarmState { name, state, reason, since } = command;
    let existing = change.state.alarms.get(name);
    if existing.map(|alarm| alarm.state) == *state {
        return Ok(Output::Done);
    }
    let Some(state) = *state else {
        change.state.alarms.remove(name);
        change.emit(Event::AlarmChanged(name.clone()));
        return Ok(Output::Done);
    };
    if !(1..=limits::ALARM_NAME_LENGTH_MAX).contains(&name.len()) {
        return Err(Invalid::parameter("Alarm names must have 1 to 255 characters.").into());
    }
    if existing.is_none() && change.state.alarms.len() >= limits::ALARMS_MAX {
        return Err(Invalid::client("Too many alarms: at most 5000.").into());
    }
    let now = change.now();
    let changed_at = since.map_or(now, |since| since.min(now));
    let alarm = Alarm { name: name.clone(), state, reason: truncate_reason(reason), changed_at };
    change.state.alarms.insert(name.clone(), Arc::new(alarm));
    change.emit(Event::AlarmChanged(name.clone()));
    Ok(Output::Done)
}
