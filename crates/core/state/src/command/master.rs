//! What masters tell of themselves.

use alloc::string::String;

/// Tells what happened to a master: it joined, got a vote, left. Who the members are is Raft's to know, and not in the state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordMasterEvent {
    /// Its name.
    pub master: String,
    /// What happened, for people.
    pub message: String,
}
