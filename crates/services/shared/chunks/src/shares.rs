//! Divides a limit among the partitions by max-min fairness: small ones keep everything, and the others get equal
//! shares of the rest.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::index::{Entry, INDEX_BYTES_MAX};
use crate::stored::BlockInfo;

/// The percentage of a limit that is divided. With the slack, partitions of similar size exceed their shares
/// together, so that a chunk is dropped whole instead of being rewritten once for each of them.
const DIVIDED_PERCENT: u64 = 90;

/// What a block uses of a limit, in bytes.
type Cost = fn(&Entry, &BlockInfo) -> u64;

/// The use of a limit that has been exceeded.
pub(crate) struct Shares {
    cost: Cost,
    limit_bytes: u64,
    share_bytes: u64,
    total_bytes: u64,
    by_partition: BTreeMap<String, u64>,
}

impl Shares {
    /// Returns the shares of the budget or else of the index, if `entries` use more than `percent` of it.
    pub(crate) fn beyond(entries: &[Arc<Entry>], budget_bytes: u64, percent: u64) -> Option<Self> {
        let exceeds = |size: fn(&Arc<Entry>) -> u64, limit_bytes: u64| {
            entries.iter().map(size).sum::<u64>() > limit_bytes.saturating_mul(percent) / 100
        };

        if exceeds(|entry| entry.size_bytes, budget_bytes) {
            return Some(Self::new(entries, budget_bytes, |_, block| block.size_bytes));
        }

        let row_share: Cost = |entry, _| entry.index_bytes.div_ceil(entry.chunk.blocks.len() as u64);
        exceeds(|entry| entry.index_bytes, INDEX_BYTES_MAX)
            .then(|| Self::new(entries, INDEX_BYTES_MAX, row_share))
    }

    fn new(entries: &[Arc<Entry>], limit_bytes: u64, cost: Cost) -> Self {
        let mut by_partition = BTreeMap::<String, u64>::new();
        for entry in entries {
            for block in &entry.chunk.blocks {
                *by_partition.entry(block.partition.clone()).or_default() += cost(entry, block);
            }
        }

        let mut sizes: Vec<u64> = by_partition.values().copied().collect();
        sizes.sort_unstable();

        let mut remaining_bytes = limit_bytes * DIVIDED_PERCENT / 100;
        let mut share_bytes = 0;
        for (position, size_bytes) in sizes.iter().enumerate() {
            share_bytes = remaining_bytes / (sizes.len() - position) as u64;
            if *size_bytes > share_bytes {
                break;
            }
            remaining_bytes -= size_bytes;
        }

        Self { cost, limit_bytes, share_bytes, total_bytes: sizes.iter().sum(), by_partition }
    }

    /// Returns whether the limit is still exceeded, and the partition has more than its share.
    pub(crate) fn is_excessive(&self, partition: &str) -> bool {
        self.total_bytes > self.limit_bytes
            && self.by_partition.get(partition).is_some_and(|bytes| *bytes > self.share_bytes)
    }

    pub(crate) fn largest(&self) -> &str {
        self.by_partition.iter().max_by_key(|(_, bytes)| **bytes).map_or("", |(partition, _)| partition)
    }

    /// Stops counting a block of the entries.
    pub(crate) fn release(&mut self, entry: &Entry, block: &BlockInfo) {
        let cost_bytes = (self.cost)(entry, block);
        self.total_bytes -= cost_bytes;

        if let Some(bytes) = self.by_partition.get_mut(&block.partition) {
            *bytes -= cost_bytes;
        }
    }
}
