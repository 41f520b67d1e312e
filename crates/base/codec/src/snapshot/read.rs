//! Reads snapshot messages sequentially and decodes them on several threads, because decoding delays master
//! startup.

use super::{Insertion, MESSAGE_BYTES_MAX, SnapshotError, decode_value};
use crate::entry::decode_strict;
use barque_model_codec::DecodeError;
use barque_proto::snapshot::v1 as wire;
use barque_state::StateParts;
use std::collections::VecDeque;
use std::io::{self, Read};
use std::num::NonZero;
use std::panic::resume_unwind;
use std::thread;

/// Approximate size of a decoding batch: a few thousand tasks. Spawning a thread costs as much as decoding a
/// few dozen.
const BATCH_BYTES: usize = 1024 * 1024;
/// More threads do not help, because reading and inserting are sequential.
const THREADS_MAX: usize = 4;

/// Reads the snapshot header.
pub(super) fn header(reader: &mut impl Read) -> Result<wire::Header, SnapshotError> {
    let mut bytes = Vec::new();
    read_message(reader, &mut bytes)?;
    decode_strict(&bytes, "header").map_err(|source| SnapshotError::Message { number: 0, source })
}

/// Reads `count` records and inserts them in order.
pub(super) fn records(
    reader: &mut impl Read,
    count: u64,
    parts: &mut StateParts,
) -> Result<(), SnapshotError> {
    let mut add_all = |insertions: Vec<Insertion>| insertions.into_iter().for_each(|add| add(parts));
    let threads = thread::available_parallelism().map_or(1, NonZero::get).min(THREADS_MAX);
    thread::scope(|scope| {
        let mut next = 1;
        let mut decoding = VecDeque::new();
        loop {
            if next <= count && decoding.len() < threads {
                let batch = Batch::read(reader, next, count)?;
                next += batch.ends.len() as u64;
                if next > count && decoding.is_empty() {
                    // This is the only remaining batch, so decode it inline instead of waiting for a thread.
                    add_all(batch.decode()?);
                    return Ok(());
                }
                decoding.push_back(scope.spawn(move || batch.decode()));
                continue;
            }
            let Some(oldest) = decoding.pop_front() else { return Ok(()) };
            add_all(oldest.join().unwrap_or_else(|panic| resume_unwind(panic))?);
        }
    })
}

/// A run of consecutive encoded records.
struct Batch {
    /// Number of the first record.
    first: u64,
    bytes: Vec<u8>,
    /// End offset of each record in `bytes`.
    ends: Vec<usize>,
}

impl Batch {
    fn read(reader: &mut impl Read, first: u64, last: u64) -> Result<Self, SnapshotError> {
        let mut batch = Self { first, bytes: Vec::new(), ends: Vec::new() };
        for _ in first..=last {
            read_message(reader, &mut batch.bytes)?;
            batch.ends.push(batch.bytes.len());
            if batch.bytes.len() >= BATCH_BYTES {
                break;
            }
        }
        Ok(batch)
    }

    fn decode(&self) -> Result<Vec<Insertion>, SnapshotError> {
        let starts = std::iter::once(0).chain(self.ends.iter().copied());
        let messages = starts.zip(&self.ends).map(|(start, end)| &self.bytes[start..*end]);
        let decoded = (self.first..).zip(messages).map(|(number, message)| {
            decode(message).map_err(|source| SnapshotError::Message { number, source })
        });
        decoded.collect()
    }
}

fn decode(message: &[u8]) -> Result<Insertion, DecodeError> {
    let record: wire::Record = decode_strict(message, "record")?;
    decode_value(record.value.ok_or(DecodeError::UnknownVariant { field: "value" })?)
}

/// Appends the next message to `bytes`.
fn read_message(reader: &mut impl Read, bytes: &mut Vec<u8>) -> Result<(), SnapshotError> {
    let length = read_length(reader)?;
    if length > MESSAGE_BYTES_MAX {
        return Err(SnapshotError::Damaged("a length prefix is out of bounds"));
    }
    // The buffer grows only with the data actually read, so a corrupt length causes no large allocation.
    let read = reader.take(length).read_to_end(bytes)?;
    if read as u64 == length { Ok(()) } else { Err(TRUNCATED) }
}

/// Reads a varint length prefix, one byte at a time.
fn read_length(reader: &mut impl Read) -> Result<u64, SnapshotError> {
    let mut length = 0_u64;
    for shift in (0..64).step_by(7) {
        let mut byte = [0];
        reader.read_exact(&mut byte).map_err(|error| {
            let is_short = error.kind() == io::ErrorKind::UnexpectedEof;
            if is_short { TRUNCATED } else { SnapshotError::Io(error) }
        })?;
        length |= u64::from(byte[0] & 0x7f) << shift;
        if byte[0] & 0x80 == 0 {
            return Ok(length);
        }
    }
    Err(SnapshotError::Damaged("a length prefix is unterminated"))
}

const TRUNCATED: SnapshotError = SnapshotError::Damaged("unexpected end of data");
