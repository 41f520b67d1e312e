//! The most recently used blocks, decoded.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Weak};

use crate::Record;
use crate::index::Entry;

const CAPACITY_BYTES: usize = 32 << 20;
const ENTRY_OVERHEAD_BYTES: usize = 200;

/// The version of a chunk's row, and the position of a block in it.
type BlockId = (u64, usize);

struct CachedBlock {
    records: Arc<[Record]>,
    last_use: u64,
    /// The chunk's row, which lives as long as the index or a reader refers to it.
    chunk: Weak<Entry>,
}

#[derive(Default)]
pub(crate) struct Cache {
    blocks: HashMap<BlockId, CachedBlock>,
    by_use: BTreeMap<u64, BlockId>,
    uses: u64,
    size_bytes: usize,
}

impl Cache {
    pub(crate) fn get(&mut self, id: BlockId) -> Option<Arc<[Record]>> {
        let CachedBlock { records, last_use, .. } = self.blocks.get_mut(&id)?;
        self.uses += 1;
        self.by_use.remove(&std::mem::replace(last_use, self.uses));
        self.by_use.insert(self.uses, id);
        Some(Arc::clone(records))
    }

    pub(crate) fn insert(&mut self, id: BlockId, chunk: &Arc<Entry>, records: Arc<[Record]>) {
        if self.get(id).is_some() {
            return;
        }
        self.uses += 1;
        self.size_bytes += size_bytes(&records);
        self.blocks.insert(id, CachedBlock { records, last_use: self.uses, chunk: Arc::downgrade(chunk) });
        self.by_use.insert(self.uses, id);
        while self.size_bytes > CAPACITY_BYTES
            && let Some((_, oldest)) = self.by_use.pop_first()
        {
            self.size_bytes -= self.blocks.remove(&oldest).map_or(0, |block| size_bytes(&block.records));
        }
    }

    /// Evicts the blocks of deleted chunks. Compaction replaces recent chunks soon after they are read, so their blocks
    /// would otherwise fill the cache.
    pub(crate) fn evict_deleted(&mut self) {
        for (_, block) in self.blocks.extract_if(|_, block| block.chunk.strong_count() == 0) {
            self.by_use.remove(&block.last_use);
            self.size_bytes -= size_bytes(&block.records);
        }
    }
}

fn size_bytes(records: &[Record]) -> usize {
    ENTRY_OVERHEAD_BYTES + records.iter().map(Record::size_bytes).sum::<usize>()
}
