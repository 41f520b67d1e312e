//! The log's layout in raft-engine: one region with the entries and five metadata keys.
//!
//! An entry is its index (u64le) followed by its message, which is sealed to that index if a key is
//! configured (`barque-seal`). The metadata keys hold only positions and member IDs, and are stored in
//! plaintext.

use crate::types::{DirectoryIdentity, Entry, LogId, Vote};
use crate::wire;
use barque_proto::raft::v1 as proto;
use barque_seal::{OVERHEAD_BYTES, SealError, Sealer};
use bytes::Bytes;
use prost::Message as _;
use protobuf::well_known_types::BytesValue;
use raft_engine::{LogBatch, MessageExt};

/// A stored record cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub(super) enum RecordError {
    #[error("the {0} record is too short")]
    Truncated(&'static str),
    #[error(transparent)]
    Seal(#[from] SealError),
    #[error(transparent)]
    Protobuf(#[from] prost::DecodeError),
    #[error(transparent)]
    Malformed(#[from] wire::Malformed),
}

/// The engine can hold many Raft groups; Barque has one.
pub(super) const REGION: u64 = 1;

/// Key of the directory identity: its ID (u64le), then 1 if it is established and 0 otherwise.
pub(super) const IDENTITY: &[u8] = b"identity";
/// Key of the vote.
pub(super) const VOTE: &[u8] = b"vote";
/// Key of the last entry known to be committed. This is a hint and may be stale.
pub(super) const COMMITTED: &[u8] = b"committed";
/// Key of the last purged entry.
pub(super) const PURGED: &[u8] = b"purged";
/// Key of the first truncated index. raft-engine keeps a truncated tail until it is overwritten, so entries
/// from this index on must be ignored.
pub(super) const VOID_FROM: &[u8] = b"void_from";

const INDEX_BYTES: usize = 8;

/// Lets raft-engine read an entry's index from its first bytes.
pub(super) struct Record;

impl MessageExt for Record {
    type Entry = BytesValue;

    fn index(record: &BytesValue) -> u64 {
        let prefix = record.value.first_chunk::<INDEX_BYTES>();
        u64::from_le_bytes(
            *prefix.expect("encode() writes the index first, and the engine has verified the checksum"),
        )
    }
}

/// Encodes an entry for the engine.
pub(super) fn encode(entry: &Entry, sealer: &Sealer) -> BytesValue {
    let message = wire::entry(entry);
    let index = entry.log_id.index.to_le_bytes();
    let mut value = Vec::with_capacity(INDEX_BYTES + OVERHEAD_BYTES + message.encoded_len());
    value.extend_from_slice(&index);
    sealer.seal(&mut value, &index, |value| message.encode_raw(value));
    BytesValue { value, ..BytesValue::default() }
}

/// Decodes an entry, or describes why it is invalid.
pub(super) fn decode(record: BytesValue, sealer: &Sealer) -> Result<Entry, RecordError> {
    let mut value = record.value;
    let Some((index, sealed)) = value.split_first_chunk_mut::<INDEX_BYTES>() else {
        return Err(RecordError::Truncated("log"));
    };
    let plaintext = sealer.open(sealed, index)?;
    let bytes = Bytes::from(value).slice(INDEX_BYTES + plaintext.start..INDEX_BYTES + plaintext.end);
    let message = proto::LogEntry::decode(bytes)?;
    Ok(wire::read_entry(message)?)
}

/// Adds the vote to a batch.
pub(super) fn put_vote(batch: &mut LogBatch, vote: &Vote) -> raft_engine::Result<()> {
    batch.put(REGION, VOTE.to_vec(), wire::vote(vote).encode_to_vec())
}

/// Adds a log ID under `key` to a batch.
pub(super) fn put_log_id(batch: &mut LogBatch, key: &[u8], id: &LogId) -> raft_engine::Result<()> {
    batch.put(REGION, key.to_vec(), wire::log_id(id).encode_to_vec())
}

/// Decodes a vote.
pub(super) fn read_vote(bytes: &[u8]) -> Result<Vote, RecordError> {
    let message = proto::HardVote::decode(bytes)?;
    Ok(wire::read_vote(Some(message))?)
}

/// Decodes a log ID.
pub(super) fn read_log_id(bytes: &[u8]) -> Result<LogId, RecordError> {
    let message = proto::LogId::decode(bytes)?;
    Ok(wire::read_log_id(message)?)
}

/// Adds the directory identity to a batch.
pub(super) fn put_identity(batch: &mut LogBatch, identity: DirectoryIdentity) -> raft_engine::Result<()> {
    let bytes = [&identity.id.to_le_bytes()[..], &[u8::from(identity.is_established)]].concat();
    batch.put(REGION, IDENTITY.to_vec(), bytes)
}

/// Decodes the directory identity.
pub(super) fn read_identity(bytes: &[u8]) -> Result<DirectoryIdentity, RecordError> {
    let Some((id, [is_established, ..])) = bytes.split_first_chunk::<8>() else {
        return Err(RecordError::Truncated("identity"));
    };
    Ok(DirectoryIdentity { id: u64::from_le_bytes(*id), is_established: *is_established != 0 })
}
