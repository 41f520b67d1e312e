//! Archived, human-readable events.

use crate::id::ClusterName;
use crate::time::Timestamp;
use alloc::string::String;
use alloc::vec::Vec;

/// An event that masters archive for a limited time, outside the replicated state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PastEvent {
    /// Index of the log entry that caused the event.
    pub index: u64,
    /// Position among the events of that entry.
    pub ordinal: u32,
    /// The time.
    pub at: Timestamp,
    /// The principal that caused the event: an ARN, or a component such as `barque:controller`.
    pub principal: String,
    /// The affected cluster; `None` if the event is not specific to one.
    pub cluster: Option<ClusterName>,
    /// Event name, such as `TaskStopped`.
    pub kind: String,
    /// IDs and names of all affected resources, the main subject first.
    pub concerns: Vec<String>,
    /// Human-readable description.
    pub message: String,
}
