//! Finds and loads blocks.

use barque_context::{Consistency, MasterContext, OperationError};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::cache::Cache;
use crate::index::{Entry, Index};
use crate::stored::BlockInfo;
use crate::{ChunkError, Family, Record, block, blocking, object};

/// Maximum size of the blocks that [`Family::read`] loads.
const READ_BYTES_MAX: u64 = 256 << 20;
const CONCURRENT_LOADS: usize = 8;

/// The records that a reader wants.
#[derive(Debug, Clone)]
pub struct Selection<'a> {
    /// Their partition.
    pub partition: &'a str,
    /// A time range that they overlap.
    pub time_ms: RangeInclusive<u64>,
    /// Their keys. An empty list selects all.
    pub keys: &'a [u64],
}

impl Selection<'_> {
    fn overlaps(&self, start_ms: u64, end_ms: u64) -> bool {
        start_ms <= *self.time_ms.end() && end_ms >= *self.time_ms.start()
    }

    /// Returns whether a record of the partition is selected.
    #[must_use]
    pub fn contains(&self, record: &Record) -> bool {
        self.overlaps(record.start_ms, record.end_ms)
            && (self.keys.is_empty() || self.keys.contains(&record.key))
    }
}

/// Records of one partition that are loaded together. A block stays readable for 30 seconds after it has left the
/// index.
#[derive(Debug, Clone)]
pub struct Block {
    entry: Arc<Entry>,
    position: usize,
}

impl Block {
    fn info(&self) -> &BlockInfo {
        &self.entry.chunk.blocks[self.position]
    }

    /// Returns a value that identifies the block among those of all families.
    #[must_use]
    pub fn id(&self) -> (u64, usize) {
        (self.entry.version, self.position)
    }

    /// Returns the partition of the records.
    #[must_use]
    pub fn partition(&self) -> &str {
        &self.info().partition
    }

    /// Returns the earliest start of a record.
    #[must_use]
    pub fn start_ms(&self) -> u64 {
        self.info().start_ms
    }

    /// Returns the latest end of a record.
    #[must_use]
    pub fn end_ms(&self) -> u64 {
        self.info().end_ms()
    }

    /// Returns the size in the blob store.
    #[must_use]
    pub fn stored_bytes(&self) -> u64 {
        self.info().size_bytes
    }

    /// Returns the size before compression.
    #[must_use]
    pub fn raw_bytes(&self) -> u64 {
        self.info().raw_bytes
    }

    /// Returns all records of the block.
    ///
    /// # Errors
    ///
    /// Returns an error if the object cannot be read or decoded.
    pub async fn load(&self, master: &MasterContext) -> Result<Arc<[Record]>, ChunkError> {
        let cache = master.local::<Mutex<Cache>>();
        if let Some(records) = cache.lock().get(self.id()) {
            return Ok(records);
        }
        let sealed = object::read(master, &self.entry.chunk.id, self.entry.range(self.position)).await?;
        let block = self.clone();
        let master = master.clone();
        let decode = move || block::decode(&block.entry.chunk.id, master.sealer()?, block.info(), &sealed);
        let records: Arc<[Record]> = blocking(decode).await?.into();
        cache.lock().insert(self.id(), &self.entry, Arc::clone(&records));
        Ok(records)
    }
}

impl Family {
    /// Returns the blocks that may contain selected records, sorted by start.
    ///
    /// # Errors
    ///
    /// Returns an error if no leader confirms the read.
    pub async fn list(
        &self,
        master: &MasterContext,
        consistency: Consistency,
        selection: &Selection<'_>,
    ) -> Result<Vec<Block>, ChunkError> {
        master.ready(consistency).await.map_err(OperationError::from)?;
        let Selection { partition, keys, .. } = selection;
        let mut blocks = Vec::new();
        for entry in Index::load(master, self.name).entries.iter() {
            let first = entry.chunk.blocks.partition_point(|info| info.partition.as_str() < *partition);
            let infos = entry.chunk.blocks[first..].iter().take_while(|info| info.partition == *partition);
            for (position, info) in (first..).zip(infos) {
                let has_key = || keys.is_empty() || keys.iter().any(|key| info.may_contain(*key));
                if selection.overlaps(info.start_ms, info.end_ms()) && has_key() {
                    blocks.push(Block { entry: Arc::clone(entry), position });
                }
            }
        }
        blocks.sort_by_key(Block::start_ms);
        Ok(blocks)
    }

    /// Returns the selected records, in no defined order, including all that were acknowledged before the call.
    ///
    /// # Errors
    ///
    /// Returns [`ChunkError::TooLarge`] if their blocks exceed 256 MiB, and the errors of [`Family::list`] and
    /// [`Block::load`].
    pub async fn read(
        &self,
        master: &MasterContext,
        selection: &Selection<'_>,
    ) -> Result<Vec<Record>, ChunkError> {
        let blocks = self.list(master, Consistency::Linearizable, selection).await?;
        if blocks.iter().map(Block::raw_bytes).sum::<u64>() > READ_BYTES_MAX {
            return Err(ChunkError::TooLarge);
        }
        let loads = stream::iter(blocks).map(|block| async move { block.load(master).await });
        let mut loads = loads.buffered(CONCURRENT_LOADS).boxed();
        let mut records = Vec::new();
        while let Some(loaded) = loads.next().await {
            records.extend(loaded?.iter().filter(|record| selection.contains(record)).cloned());
        }
        Ok(records)
    }

    /// Returns the partitions that have records, as far as this master has applied the log.
    #[must_use]
    pub fn partitions(&self, master: &MasterContext) -> BTreeSet<String> {
        let index = Index::load(master, self.name);
        let infos = index.entries.iter().flat_map(|entry| &entry.chunk.blocks);
        infos.map(|info| &info.partition).collect::<BTreeSet<_>>().into_iter().cloned().collect()
    }

    /// Returns whether reads omit a chunk because its row cannot be decoded.
    #[must_use]
    pub fn is_partial(&self, master: &MasterContext) -> bool {
        Index::load(master, self.name).is_partial
    }

    /// Starts to follow the appends of all masters, from what this master has applied.
    #[must_use]
    pub fn follow(&self, master: &MasterContext) -> Follower {
        Follower { family: self.name, version: *master.replica().applied().borrow(), has_missed: false }
    }
}

/// A position in the sequence of appended chunks.
#[derive(Debug, Clone)]
pub struct Follower {
    family: &'static str,
    version: u64,
    has_missed: bool,
}

impl Follower {
    /// Returns the blocks of the wanted partitions that were appended since the previous call, in commit order.
    #[must_use]
    pub fn poll(&mut self, master: &MasterContext, wants: impl Fn(&str) -> bool) -> Vec<Block> {
        let index = Index::load(master, self.family);
        let mut blocks = Vec::new();
        self.has_missed = index.entries.iter().any(|entry| entry.chunk.appended_version > self.version);
        for entry in
            index.entries.iter().filter(|entry| entry.chunk.level == 0 && entry.version > self.version)
        {
            let wanted = entry.chunk.blocks.iter().enumerate().filter(|(_, info)| wants(&info.partition));
            blocks.extend(wanted.map(|(position, _)| Block { entry: Arc::clone(entry), position }));
        }
        self.version = self.version.max(index.version());
        blocks.sort_by_key(Block::id);
        blocks
    }

    /// Returns whether compaction has removed appends before the last poll could return them. It leaves a chunk
    /// alone for 10 seconds.
    #[must_use]
    pub const fn has_missed(&self) -> bool {
        self.has_missed
    }
}
