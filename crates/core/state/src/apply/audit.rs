//! The head of the audit trail. The caller of `apply` stores the records themselves outside the state.

use super::change::Change;
use crate::command::RecordCalls;
use crate::entry::Output;
use crate::rejection::Rejection;
use crate::state::State;
use barque_model::{AuditRecord, Invalid, limits};

pub(super) fn record(change: &mut Change<'_>, command: &RecordCalls) -> Result<Output, Rejection> {
    if command.records.len() > limits::AUDIT_BATCH_MAX {
        return Err(Invalid::client("Too many calls in one entry.").into());
    }
    append(change.state, &command.records);
    Ok(Output::Done)
}

pub(super) fn append(state: &mut State, records: &[AuditRecord]) {
    for record in records {
        state.audit = state.audit.after(record);
    }
}
