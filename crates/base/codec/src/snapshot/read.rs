//! Messages of a snapshot: read one after the other, and decoded on several threads, because a master that starts waits for all of them.

use super::{Addition, MESSAGE_BYTES_MAX, SnapshotError, addition};
use crate::entry::decode_whole;
use barque_model_codec::DecodeError;
use barque_proto::snapshot::v1 as wire;
use barque_state::StateParts;
use std::collections::VecDeque;
use std::io::{self, Read};
use std::num::NonZero;
use std::panic::resume_unwind;
use std::thread;

/// So much is decoded together, and a little more: some thousand tasks. To start a thread costs as much as some ten of them.
const BATCH_BYTES: usize = 1024 * 1024;
/// More do not help: somebody has to read and to add what they decode.
const THREADS_MAX: usize = 4;

/// Reads the first message.
pub(super) fn header(reader: &mut impl Read) -> Result<wire::Header, SnapshotError> {
    let mut bytes = Vec::new();
    read_message(reader, &mut bytes)?;
    decode_whole(&bytes, "header").map_err(|source| SnapshotError::Message { number: 0, source })
}

/// Reads so many records and adds them in their order.
pub(super) fn records(
    reader: &mut impl Read,
    count: u64,
    parts: &mut StateParts,
) -> Result<(), SnapshotError> {
    let mut add_all = |additions: Vec<Addition>| additions.into_iter().for_each(|add| add(parts));
    let threads = thread::available_parallelism().map_or(1, NonZero::get).min(THREADS_MAX);
    thread::scope(|scope| {
        let (mut next, mut decoding) = (1, VecDeque::new());
        loop {
            if next <= count && decoding.len() < threads {
                let batch = Batch::read(reader, next, count)?;
                next += batch.ends.len() as u64;
                if next > count && decoding.is_empty() {
                    // All that is left, or all there is: another thread would only be waited for.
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

/// Records that follow each other, as bytes.
struct Batch {
    /// Number of the first.
    first: u64,
    bytes: Vec<u8>,
    /// Where each ends.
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

    fn decode(&self) -> Result<Vec<Addition>, SnapshotError> {
        let starts = std::iter::once(0).chain(self.ends.iter().copied());
        let messages = starts.zip(&self.ends).map(|(start, end)| &self.bytes[start..*end]);
        let decoded = (self.first..).zip(messages).map(|(number, message)| {
            decode(message).map_err(|source| SnapshotError::Message { number, source })
        });
        decoded.collect()
    }
}

fn decode(message: &[u8]) -> Result<Addition, DecodeError> {
    let record: wire::Record = decode_whole(message, "record")?;
    addition(record.value.ok_or(DecodeError::UnknownChoice { field: "value" })?)
}

/// Puts the next message behind what is in `bytes`.
fn read_message(reader: &mut impl Read, bytes: &mut Vec<u8>) -> Result<(), SnapshotError> {
    let length = read_length(reader)?;
    if length > MESSAGE_BYTES_MAX {
        return Err(SnapshotError::Damaged("a length in it is out of bounds"));
    }
    // Grows with what is really there, so that a false length costs nothing.
    let read = reader.take(length).read_to_end(bytes)?;
    if read as u64 == length { Ok(()) } else { Err(TOO_SHORT) }
}

/// A length as a varint, read byte by byte out of the buffer.
fn read_length(reader: &mut impl Read) -> Result<u64, SnapshotError> {
    let mut length = 0_u64;
    for shift in (0..64).step_by(7) {
        let mut byte = [0];
        reader.read_exact(&mut byte).map_err(|error| {
            let is_short = error.kind() == io::ErrorKind::UnexpectedEof;
            if is_short { TOO_SHORT } else { SnapshotError::Io(error) }
        })?;
        length |= u64::from(byte[0] & 0x7f) << shift;
        if byte[0] & 0x80 == 0 {
            return Ok(length);
        }
    }
    Err(SnapshotError::Damaged("a length in it has no end"))
}

const TOO_SHORT: SnapshotError = SnapshotError::Damaged("it ends too early");
