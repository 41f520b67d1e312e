//! Size-tiered compaction: merges chunks of one level into a chunk of the next.

use barque_identity::Sealer;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Cutoffs, Maintenance, RETIRED_MAX, REWRITES_MAX};
use crate::block::{self, BLOCK_BYTES, Builder, FILTER_BYTES_MAX, INFO_BYTES};
use crate::index::{Entry, Index, ROW_BYTES_MAX};
use crate::{ChunkError, DAY_MS, Family, Local, Record, blocking, object};

/// The number of chunks at which a level is merged, unless fewer fill a chunk.
const FAN_IN: usize = 16;
/// Maximum stored size of a merged chunk. It is also at most a sixteenth of the budget, as it is evicted as a whole.
const MERGED_BYTES_MAX: u64 = 16 << 20;
/// A block of this size before compression is copied without being decoded.
const LARGE_BLOCK_BYTES: u64 = BLOCK_BYTES as u64 / 2;
/// Maximum size of the records that are decoded at a time.
const DECODED_BYTES_MAX: u64 = 16 << 20;
const CONCURRENT_READS: usize = 8;

impl Maintenance<'_> {
    /// Merges small chunks.
    ///
    /// # Errors
    ///
    /// Returns an error if the index or the blob store is unavailable.
    pub async fn compact(&mut self, now_ms: u64) -> Result<(), ChunkError> {
        let bytes_max = MERGED_BYTES_MAX.min(Local::of(self.master, self.family.name).budget_bytes() / 16);
        let mut levels = BTreeMap::<u32, Vec<Arc<Entry>>>::new();
        for entry in self.entries() {
            if entry.size_bytes < bytes_max / 2 && self.may_rewrite(&entry, now_ms) {
                levels.entry(entry.chunk.level).or_default().push(entry);
            }
        }
        for (level, entries) in levels {
            for inputs in plan(&entries, bytes_max).into_iter().take(REWRITES_MAX) {
                self.rewrite(inputs.to_vec(), level + 1, now_ms).await?;
            }
        }
        Ok(())
    }

    /// Replaces chunks with one that has their unexpired records. An unreadable chunk is left out of later attempts.
    pub(super) async fn rewrite(
        &mut self,
        inputs: Vec<Arc<Entry>>,
        level: u32,
        now_ms: u64,
    ) -> Result<(), ChunkError> {
        let outcome = self.try_rewrite(inputs, &[], level, now_ms).await;
        self.unreadable.extend(outcome.as_ref().err().and_then(ChunkError::lost_chunk).map(str::to_owned));
        outcome
    }

    /// Replaces chunks with one that has their unexpired records, except those of the `evicted` partitions.
    pub(super) async fn try_rewrite(
        &self,
        inputs: Vec<Arc<Entry>>,
        evicted: &[String],
        level: u32,
        now_ms: u64,
    ) -> Result<(), ChunkError> {
        let Self { family, master, .. } = *self;
        let mut cutoffs = self.cutoffs(&inputs).await?;
        cutoffs.extend(evicted.iter().map(|partition| (partition.clone(), u64::MAX)));

        let reads = stream::iter(inputs.clone()).map(|entry| async move {
            object::read(master, &entry.chunk.id, 0..entry.size_bytes).await.map(|content| (entry, content))
        });
        let contents: Vec<_> = reads.buffered(CONCURRENT_READS).boxed().try_collect().await?;
        let owned = master.clone();
        let builder = blocking(move || merge(family, owned.sealer()?, &contents, &cutoffs, now_ms)).await?;
        if builder.blocks.is_empty() {
            return self.replace(&inputs, None).await;
        }
        let mut chunk =
            object::write(master, family.name, &Index::load(master, family.name), builder).await?;
        (chunk.level, chunk.appended_at_ms) = (level, 0);
        for input in &inputs {
            let version = if input.chunk.level == 0 { input.version } else { input.chunk.appended_version };
            chunk.appended_version = chunk.appended_version.max(version);
            chunk.appended_at_ms = chunk.appended_at_ms.max(input.chunk.appended_at_ms);
        }
        self.replace(&inputs, Some(&chunk)).await
    }
}

/// Divides the chunks of one level into the runs that are worth merging.
fn plan(mut entries: &[Arc<Entry>], bytes_max: u64) -> Vec<&[Arc<Entry>]> {
    let mut runs = Vec::new();
    while !entries.is_empty() {
        let (run, rest) = entries.split_at(fitting(entries, bytes_max).max(1));
        if run.len() >= if rest.is_empty() { FAN_IN } else { 2 } {
            runs.push(run);
        }
        entries = rest;
    }
    runs
}

/// Returns how many of the first chunks fit in one object and one row.
fn fitting(entries: &[Arc<Entry>], bytes_max: u64) -> usize {
    let mut size_bytes = 0;
    let mut row_bytes = 0;
    // The size of the key filter of each partition and day.
    let mut filters = BTreeMap::<(&str, u64), usize>::new();
    for (count, entry) in entries.iter().enumerate() {
        size_bytes += entry.size_bytes;
        for info in &entry.chunk.blocks {
            let info_bytes = info.partition.len() + INFO_BYTES;
            let filter_bytes =
                filters.entry((&info.partition, info.end_ms() / DAY_MS)).or_insert_with(|| {
                    row_bytes += info_bytes;
                    0
                });
            let added_bytes = info.key_filter.len().min(FILTER_BYTES_MAX - *filter_bytes);
            *filter_bytes += added_bytes;
            let further_blocks = info.raw_bytes * (info_bytes + FILTER_BYTES_MAX) as u64 / LARGE_BLOCK_BYTES;
            row_bytes += added_bytes + further_blocks as usize;
        }
        if size_bytes > bytes_max || row_bytes > ROW_BYTES_MAX || count == RETIRED_MAX {
            return count;
        }
    }
    entries.len()
}

fn merge(
    family: &Family,
    sealer: &Sealer,
    inputs: &[(Arc<Entry>, Bytes)],
    cutoffs: &Cutoffs,
    now_ms: u64,
) -> Result<Builder, ChunkError> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (entry, content) in inputs {
        for (position, info) in entry.chunk.blocks.iter().enumerate() {
            let range = entry.range(position);
            if info.end_ms() >= cutoffs[&info.partition] {
                let sealed = content.slice(range.start as usize..range.end as usize);
                groups
                    .entry((&info.partition, info.end_ms() / DAY_MS))
                    .or_default()
                    .push((entry, info, sealed));
            }
        }
    }
    let mut builder = Builder::default();
    for ((partition, _), blocks) in groups {
        let mut records = Vec::<Record>::new();
        let mut decoded_bytes = 0;
        let count = blocks.len();
        for (number, (entry, info, sealed)) in (1..).zip(blocks) {
            if family.merge.is_none() && (count == 1 || info.raw_bytes >= LARGE_BLOCK_BYTES) {
                builder.blocks.push((info.clone(), sealed));
            } else {
                records.extend(block::decode(&entry.chunk.id, sealer, info, &sealed)?);
                decoded_bytes += info.raw_bytes;
            }
            if number == count || decoded_bytes >= DECODED_BYTES_MAX {
                let mut records = std::mem::take(&mut records);
                records.retain(|record| record.end_ms >= cutoffs[partition]);
                if let Some(merge) = family.merge.filter(|_| !records.is_empty()) {
                    records = merge(records, now_ms);
                }
                builder.add(family.name, sealer, records)?;
                decoded_bytes = 0;
            }
        }
    }
    Ok(builder)
}
