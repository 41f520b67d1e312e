//! What the log engine stores: one region with entries, and five keys beside them.
//!
//! An entry is its index (u64le) and its message, sealed for that index where there is a key (`barque-seal`). The keys name positions
//! and members only, and are stored as they are.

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

/// The identity of the directory: its id (u64le), then 1 if it is established and 0 if not.
pub(super) const IDENTITY: &[u8] = b"identity";
/// A vote.
pub(super) const VOTE: &[u8] = b"vote";
/// The last entry known to be committed. A hint: it may be older than the truth.
pub(super) const COMMITTED: &[u8] = b"committed";
/// The last entry that is no longer in the log.
pub(super) const PURGED: &[u8] = b"purged";
/// Entries from this index on are void although the engine still has them: it removes a tail only when it writes over it.
pub(super) const VOID_FROM: &[u8] = b"void_from";

const INDEX_BYTES: usize = 8;

/// Tells the engine where an entry stands: its index leads its bytes.
pub(super) struct Record;

impl MessageExt for Record {
    type Entry = BytesValue;

    fn index(record: &BytesValue) -> u64 {
        let prefix = record.value.first_chunk::<INDEX_BYTES>();
        u64::from_le_bytes(
            *prefix.expect("encode() writes the index first, and the engine checked the bytes"),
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

/// Decodes an entry; says what does not fit.
pub(super) fn decode(record: BytesValue, sealer: &Sealer) -> Result<Entry, RecordError> {
    let mut value = record.value;
    let Some((index, sealed)) = value.split_first_chunk_mut::<INDEX_BYTES>() else {
        return Err(RecordError::Truncated("log"));
    };
    let text = sealer.open(sealed, index)?;
    let bytes = Bytes::from(value).slice(INDEX_BYTES + text.start..INDEX_BYTES + text.end);
    let message = proto::LogEntry::decode(bytes)?;
    Ok(wire::read_entry(message)?)
}

/// Adds a key with a vote to a batch.
pub(super) fn put_vote(batch: &mut LogBatch, vote: &Vote) -> raft_engine::Result<()> {
    batch.put(REGION, VOTE.to_vec(), wire::vote(vote).encode_to_vec())
}

/// Adds a key with a log id to a batch.
pub(super) fn put_log_id(batch: &mut LogBatch, key: &[u8], id: &LogId) -> raft_engine::Result<()> {
    batch.put(REGION, key.to_vec(), wire::log_id(id).encode_to_vec())
}

/// Decodes a vote.
pub(super) fn read_vote(bytes: &[u8]) -> Result<Vote, RecordError> {
    let message = proto::HardVote::decode(bytes)?;
    Ok(wire::read_vote(Some(message))?)
}

/// Decodes a log id.
pub(super) fn read_log_id(bytes: &[u8]) -> Result<LogId, RecordError> {
    let message = proto::LogId::decode(bytes)?;
    Ok(wire::read_log_id(message)?)
}

/// Adds the identity of the directory to a batch.
pub(super) fn put_identity(batch: &mut LogBatch, identity: DirectoryIdentity) -> raft_engine::Result<()> {
    let bytes = [&identity.id.to_le_bytes()[..], &[u8::from(identity.is_established)]].concat();
    batch.put(REGION, IDENTITY.to_vec(), bytes)
}

/// Decodes the identity of the directory.
pub(super) fn read_identity(bytes: &[u8]) -> Result<DirectoryIdentity, RecordError> {
    let Some((id, [is_established, ..])) = bytes.split_first_chunk::<8>() else {
        return Err(RecordError::Truncated("identity"));
    };
    Ok(DirectoryIdentity { id: u64::from_le_bytes(*id), is_established: *is_established != 0 })
}
