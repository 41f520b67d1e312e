//! What happened, as it is kept for people.

use crate::id::ClusterName;
use crate::time::Timestamp;
use alloc::string::String;
use alloc::vec::Vec;

/// Something that happened. Masters keep these beside the state for a while.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PastEvent {
    /// Index of the log entry that did it.
    pub index: u64,
    /// Its place among the events of that entry.
    pub ordinal: u32,
    /// When.
    pub at: Timestamp,
    /// Who caused it: an ARN, or `barque:controller` and the like.
    pub principal: String,
    /// The cluster that it concerns; `None` if it concerns none, or all.
    pub cluster: Option<ClusterName>,
    /// What happened, in the past tense: `TaskStopped`.
    pub kind: String,
    /// Ids and names of all that it concerns, what it is about first.
    pub concerns: Vec<String>,
    /// For people.
    pub message: String,
}
