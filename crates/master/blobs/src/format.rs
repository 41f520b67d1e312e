//! The format of a file on a master's disk and in a backup: the content in blocks of [`BLOCK_BYTES`], each
//! encrypted as one record of `barque-seal`. The authentication tag is the block's checksum. It also covers the
//! file's ID and the block's number, so misplaced data is detected.

use barque_proto::blobs::v1::File;
use barque_seal::{OVERHEAD_BYTES, Sealer};
use bytes::{Buf, Bytes};
use std::collections::VecDeque;
use std::io;
use std::ops::Range;

/// Size of the content of every block except the last. Changing it makes existing files unreadable.
pub(crate) const BLOCK_BYTES: u64 = 512 << 10;
const RECORD_BYTES: u64 = BLOCK_BYTES + OVERHEAD_BYTES as u64;

pub(crate) fn random_id() -> String {
    format!("{:032x}", rand::random::<u128>())
}

/// Returns whether `id` has the form of an ID, which makes it safe as a file name.
pub(crate) fn is_id(id: &str) -> bool {
    id.len() == 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the numbers of the blocks that hold a range of the content.
pub(crate) fn blocks(range: &Range<u64>) -> Range<u64> {
    if range.is_empty() { 0..0 } else { range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES) }
}

/// Returns the length of a file with `size_bytes` of content.
pub(crate) fn stored_bytes(size_bytes: u64) -> u64 {
    size_bytes.saturating_add(size_bytes.div_ceil(BLOCK_BYTES) * OVERHEAD_BYTES as u64)
}

/// Returns the offset and length of the record of an existing block.
pub(crate) fn record(file: &File, block: u64) -> (u64, usize) {
    let offset = block * RECORD_BYTES;
    (offset, (stored_bytes(file.size_bytes) - offset).min(RECORD_BYTES) as usize)
}

fn location(id: &str, block: u64) -> Vec<u8> {
    [id.as_bytes(), &block.to_le_bytes()].concat()
}

/// Verifies and decrypts a record. Returns an error of the kind `InvalidData` if it is damaged.
pub(crate) fn decode(sealer: &Sealer, file: &File, block: u64, mut bytes: Vec<u8>) -> io::Result<Bytes> {
    let content_bytes = record(file, block).1 - OVERHEAD_BYTES;
    match sealer.open(&mut bytes, &location(&file.id, block)) {
        // A range from 0 is a record that the sealer took for plaintext and did not verify.
        Ok(content) if content.start > 0 && content.len() == content_bytes => {
            Ok(Bytes::from(bytes).slice(content))
        }
        Ok(_) | Err(_) => Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("block {block} of file {} is damaged", file.id),
        )),
    }
}

/// Cuts content into records.
#[derive(Debug)]
pub(crate) struct Encoder {
    sealer: Sealer,
    id: String,
    block: u64,
    pending: VecDeque<Bytes>,
    pending_bytes: u64,
}

impl Encoder {
    pub(crate) fn new(sealer: Sealer, id: &str) -> Self {
        Self { sealer, id: id.to_owned(), block: 0, pending: VecDeque::new(), pending_bytes: 0 }
    }

    pub(crate) fn push(&mut self, data: Bytes) {
        self.pending_bytes += data.len() as u64;
        self.pending.extend((!data.is_empty()).then_some(data));
    }

    pub(crate) const fn has_block(&self) -> bool {
        self.pending_bytes >= BLOCK_BYTES
    }

    /// Replaces the contents of `record` with the next record, and returns whether there was one. A short block is
    /// encoded only if the content `is_complete`.
    pub(crate) fn next_record(&mut self, record: &mut Vec<u8>, is_complete: bool) -> bool {
        if self.pending_bytes == 0 || !(is_complete || self.has_block()) {
            return false;
        }
        let mut remaining = self.pending_bytes.min(BLOCK_BYTES) as usize;
        self.pending_bytes -= remaining as u64;
        record.clear();
        record.reserve_exact(remaining + OVERHEAD_BYTES);
        self.sealer.seal(record, &location(&self.id, self.block), |record| {
            while let Some(data) = self.pending.front_mut().filter(|_| remaining > 0) {
                let length = data.len().min(remaining);
                record.extend_from_slice(&data[..length]);
                data.advance(length);
                remaining -= length;
                if data.is_empty() {
                    self.pending.pop_front();
                }
            }
        });
        self.block += 1;
        true
    }
}
