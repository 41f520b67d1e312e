//! The end of the audit trail. Its records are kept beside the state, by whoever applies.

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
    add(change.state, &command.records);
    Ok(Output::Done)
}

pub(super) fn add(state: &mut State, records: &[AuditRecord]) {
    for record in records {
        state.audit = state.audit.after(record);
    }
}
