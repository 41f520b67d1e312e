//! Audit trail commands.

use alloc::vec::Vec;
use barque_model::AuditRecord;

/// Adds calls to the audit trail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordCalls {
    /// The calls, in order.
    pub records: Vec<AuditRecord>,
}
