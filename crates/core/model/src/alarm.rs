//! Alarms, as far as deployments ask for them: by name, with a state that somebody else finds out.

use crate::status::AlarmState;
use crate::time::Timestamp;
use alloc::string::String;

/// An alarm that somebody has told us of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alarm {
    /// Its name.
    pub name: String,
    /// Whether it is on.
    pub state: AlarmState,
    /// Why, for people.
    pub reason: String,
    /// When its state changed last.
    pub changed_at: Timestamp,
}
