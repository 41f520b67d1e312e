//! Named alarms that deployments monitor. An external system reports their states.

use crate::status::AlarmState;
use crate::time::Timestamp;
use alloc::string::String;

/// An alarm whose state is reported by an external system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alarm {
    /// The name.
    pub name: String,
    /// Current state.
    pub state: AlarmState,
    /// Human-readable reason.
    pub reason: String,
    /// Time of the last state change.
    pub changed_at: Timestamp,
}
