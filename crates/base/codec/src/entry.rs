//! Entries of the log.

use barque_model::{AuditRecord, Timestamp};
use barque_model_codec::id::number;
use barque_model_codec::{DecodeError, FromProto, Release, ToProto};
use barque_proto::log::v1 as log;
use barque_state::{Command, Entry, RequestId};
use bytes::Bytes;
use prost::Message;

use crate::feature_level::level_of;

/// What a proposer hands to consensus. Its index is Raft's to give.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProposedEntry {
    /// The proposer's clock.
    pub proposed_at: Timestamp,
    /// The proposal; the same when it is tried again.
    pub request: RequestId,
    /// Who asks: an ARN, or `barque:` and the component's name.
    pub principal: String,
    /// The calls that ask for it.
    pub calls: Vec<AuditRecord>,
    /// What is asked. Its level ([`crate::level_of`]) is the proposer's to check.
    pub command: Command,
}

/// The bytes of an entry as they go into the log.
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

/// The entry at `index` of the log.
///
/// # Errors
/// [`DecodeError`] means that this master must halt: to skip the entry would make its state differ from the others'.
pub fn decode_entry(index: u64, bytes: &[u8]) -> Result<Entry, DecodeError> {
    let proto = decode_whole::<log::Entry>(bytes, "entry")?;
    let command = Command::from_proto(proto.command.ok_or(DecodeError::UnknownCommand)?)?;
    // A release whose levels end below that of a command has no business with it, whatever it can decode.
    if level_of(&command) > *Release::own().levels.end() {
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

/// A message that this release knows every field of.
///
/// prost drops fields that it does not know. One value has one encoding, so what was dropped shows as a difference in
/// length: a field that a later release added to an old message is noticed, and not lost.
pub(crate) fn decode_whole<M: Message + Default>(bytes: &[u8], what: &'static str) -> Result<M, DecodeError> {
    let message = M::decode(bytes)?;
    if message.encoded_len() == bytes.len() { Ok(message) } else { Err(DecodeError::UnknownField { what }) }
}
