//! Encodes and decodes blocks.

use barque_identity::Sealer;
use bytes::Bytes;
use prost::Message as _;
use std::collections::BTreeSet;
use std::sync::Arc;

use crate::stored::{BlockInfo, Item, Items};
use crate::{ChunkError, DAY_MS, Record};

/// A block ends with the record that takes it to this size before compression.
pub(crate) const BLOCK_BYTES: usize = 2 << 20;
/// Upper bound of a block's description in the index, apart from its partition and key filter.
pub(crate) const INFO_BYTES: usize = 32;
/// The size of a key filter for each key, and its maximum.
pub(crate) const FILTER_BYTES_PER_KEY: usize = 2;
pub(crate) const FILTER_BYTES_MAX: usize = 256;
const ZSTD_LEVEL: i32 = 1;

impl Record {
    /// Returns the approximate size in memory.
    pub(crate) fn size_bytes(&self) -> usize {
        size_of::<Self>() + self.partition.len() + self.data.len()
    }

    /// Returns what the records of a block have in common. Separate days let a block expire as a whole.
    pub(crate) fn group(&self) -> (&str, u64) {
        (&self.partition, self.end_ms / DAY_MS)
    }
}

impl BlockInfo {
    pub(crate) const fn end_ms(&self) -> u64 {
        self.start_ms.saturating_add(self.span_ms)
    }

    pub(crate) fn may_contain(&self, key: u64) -> bool {
        let filter = &self.key_filter;
        filter.is_empty() || filter_bits(key, filter.len()).all(|(byte, mask)| filter[byte] & mask != 0)
    }
}

/// Returns the bytes and masks of a key's bits. This function is part of the stored format.
fn filter_bits(key: u64, filter_bytes: usize) -> impl Iterator<Item = (usize, u8)> {
    let hash = (key ^ key >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    [16, 32, 48].into_iter().map(move |shift| {
        let bit = usize::from((hash >> shift) as u16) % (filter_bytes * 8);
        (bit / 8, 1 << (bit % 8))
    })
}

/// The associated data of a block. It omits the chunk, so that compaction can copy a block unchanged.
fn owner(family: &str, partition: &str) -> String {
    format!("chunk/{family}/{partition}")
}

/// The blocks of a new chunk.
#[derive(Default)]
pub(crate) struct Builder {
    pub(crate) blocks: Vec<(BlockInfo, Bytes)>,
}

impl Builder {
    /// Adds blocks with these records.
    pub(crate) fn add(
        &mut self,
        family: &str,
        sealer: &Sealer,
        mut records: Vec<Record>,
    ) -> Result<(), ChunkError> {
        records.sort_by(|a, b| (a.group(), a.start_ms).cmp(&(b.group(), b.start_ms)));
        for mut rest in records.chunk_by(|a, b| a.group() == b.group()) {
            while !rest.is_empty() {
                let mut size_bytes = 0;
                let last = rest.iter().position(|record| {
                    size_bytes += record.size_bytes();
                    size_bytes >= BLOCK_BYTES
                });
                let (block, after) = rest.split_at(last.map_or(rest.len(), |last| last + 1));
                self.blocks.push(encode(family, sealer, block)?);
                rest = after;
            }
        }
        Ok(())
    }
}

/// Encodes records of one partition that are sorted by start. There must be at least one.
fn encode(family: &str, sealer: &Sealer, records: &[Record]) -> Result<(BlockInfo, Bytes), ChunkError> {
    let partition = records[0].partition.clone();
    let start_ms = records[0].start_ms;
    let item = |record: &Record| Item {
        key: record.key,
        start_ms: record.start_ms,
        span_ms: record.end_ms.saturating_sub(record.start_ms),
        data: record.data.clone(),
    };
    let raw = Items { items: records.iter().map(item).collect() }.encode_to_vec();
    let compressed =
        zstd::bulk::compress(&raw, ZSTD_LEVEL).map_err(|error| ChunkError::Encoding(Arc::new(error)))?;
    let sealed = sealer.seal(&owner(family, &partition), &compressed);
    let sealed = sealed.map_err(|error| ChunkError::Encoding(Arc::new(error)))?;
    let keys: BTreeSet<u64> = records.iter().map(|record| record.key).collect();
    let filter_bytes = (keys.len() * FILTER_BYTES_PER_KEY).min(FILTER_BYTES_MAX);
    let mut key_filter = vec![0; filter_bytes];
    for (byte, mask) in keys.into_iter().flat_map(|key| filter_bits(key, filter_bytes)) {
        key_filter[byte] |= mask;
    }
    let span_ms =
        records.iter().map(|record| record.end_ms.saturating_sub(start_ms)).max().unwrap_or_default();
    let size_bytes = sealed.len() as u64;
    let raw_bytes = raw.len() as u64;
    Ok((BlockInfo { partition, start_ms, span_ms, size_bytes, raw_bytes, key_filter }, sealed.into()))
}

/// Decodes a block of the chunk `id`. The records share one buffer.
pub(crate) fn decode(
    id: &str,
    sealer: &Sealer,
    info: &BlockInfo,
    sealed: &[u8],
) -> Result<Vec<Record>, ChunkError> {
    let family = id.split('/').next().unwrap_or_default();
    let content = sealer
        .open(&owner(family, &info.partition), sealed)
        .and_then(|compressed| {
            zstd::bulk::decompress(&compressed, usize::try_from(info.raw_bytes).ok()?).ok()
        })
        .and_then(|raw| Items::decode(Bytes::from(raw)).ok())
        .ok_or_else(|| ChunkError::Undecodable(id.to_owned()))?;
    let record = |Item { key, start_ms, span_ms, data }| Record {
        partition: info.partition.clone(),
        key,
        start_ms,
        end_ms: start_ms.saturating_add(span_ms),
        data,
    };
    Ok(content.items.into_iter().map(record).collect())
}
