//! Commands that record events about masters.

use alloc::string::String;

/// Records an event about a master, such as joining, promotion or removal. Membership itself is kept by Raft,
/// not in the state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordMasterEvent {
    /// Name of the master.
    pub master: String,
    /// Human-readable description of the event.
    pub message: String,
}
