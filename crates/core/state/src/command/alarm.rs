//! Commands about alarms.

use alloc::string::String;
use barque_model::{AlarmState, Timestamp};

/// Says how an alarm is. Whoever watches metrics proposes it; so may a person.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetAlarmState {
    /// Its name.
    pub name: String,
    /// How it is; `None` forgets it.
    pub state: Option<AlarmState>,
    /// Why, for people.
    pub reason: String,
    /// Since when, if that is earlier than now.
    pub since: Option<Timestamp>,
}
