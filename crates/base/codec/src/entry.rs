//! Encoding of Raft log entries.

use barque_model::{AuditRecord, Timestamp};
use barque_model_codec::id::number;
use barque_model_codec::{DecodeError, FromProto, Release, ToProto};
use barque_proto::log::v1 as log;
use barque_state::{Command, Entry, RequestId};
use bytes::Bytes;
use prost::Message;

use crate::feature_level::level_of;

/// An entry as submitted to consensus, before Raft assigns its index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProposedEntry {
    /// Proposal time, by the proposer's clock.
    pub proposed_at: Timestamp,
    /// Request ID, which is reused when the proposal is retried.
    pub request: RequestId,
    /// The principal: an ARN, or `barque:` followed by a component name.
    pub principal: String,
    /// Audit records of the API calls that caused this entry.
    pub calls: Vec<AuditRecord>,
    /// The command. The proposer must check its feature level ([`crate::level_of`]).
    pub command: Command,
}

/// Encodes an entry for the Raft log.
#[must_use]
pub fn encode_entry(entry: &ProposedEntry) -> Bytes {
    let proto = log::Entry {
        proposed_at_ms: entry.proposed_at.0,
        request_id: entry.request.0.to_be_bytes().to_vec().into(),
        principal: entry.principal.clone(),
        calls: entry.calls.to_proto(),
        command: Some(entry.command.to_proto()),
    };
    proto.encode_to_vec().into()
}

/// Decodes the log entry at `index`.
///
/// # Errors
///
/// Returns a [`DecodeError`] if the entry is corrupt or from a later release. The master must then halt,
/// because skipping the entry would make its state diverge.
pub fn decode_entry(index: u64, bytes: &[u8]) -> Result<Entry, DecodeError> {
    let proto = decode_strict::<log::Entry>(bytes, "entry")?;
    let command = Command::from_proto(proto.command.ok_or(DecodeError::UnknownCommand)?)?;
    // Reject commands above this release's highest feature level, even if they can be decoded.
    if level_of(&command) > *Release::current().levels.end() {
        return Err(DecodeError::UnknownCommand);
    }
    Ok(Entry {
        index,
        proposed_at: Timestamp(proto.proposed_at_ms),
        request: RequestId(number(&proto.request_id, "request_id")?),
        principal: proto.principal,
        calls: Vec::from_proto(proto.calls)?,
        command,
    })
}

/// Decodes a message and rejects unknown fields.
///
/// prost drops unknown fields. Because each value has exactly one encoding, a dropped field shows up as a
/// difference in encoded length, so a field added by a later release is detected rather than lost.
pub(crate) fn decode_strict<M: Message + Default>(
    bytes: &[u8],
    message_name: &'static str,
) -> Result<M, DecodeError> {
    let message = M::decode(bytes)?;
    if message.encoded_len() == bytes.len() {
        Ok(message)
    } else {
        Err(DecodeError::UnknownField { message_name })
    }
}
