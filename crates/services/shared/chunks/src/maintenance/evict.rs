//! Keeps a family within its limits, at the expense of the largest partitions.

use barque_context::Consistency;
use barque_service_kit::control::skip_undecodable;
use barque_service_kit::read;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::{Maintenance, is_followed};
use crate::index::Entry;
use crate::shares::Shares;
use crate::{ChunkError, Local};

/// Maximum size of the chunks that one pass rewrites, so that the other steps get their turns.
const REWRITTEN_BYTES_MAX: u64 = 256 << 20;

/// What a chunk loses.
struct Eviction {
    entry: Arc<Entry>,
    partitions: Vec<String>,
    size_bytes: u64,
}

impl Maintenance<'_> {
    /// Removes the oldest records of the largest partitions until the family is within its budget and the limit of
    /// its index, and raises the family's alarm.
    ///
    /// # Errors
    ///
    /// Returns an error if the index or the blob store is unavailable.
    pub async fn evict(&self, now_ms: u64) -> Result<(), ChunkError> {
        let local = Local::of(self.master, self.family.name);
        let entries = self.entries();
        let Some(shares) = Shares::beyond(&entries, local.budget_bytes(), 100) else { return Ok(()) };
        self.raise_alarm(shares.largest()).await?;

        // Whole chunks go first, because that frees the space that the rewrites need.
        let (whole, partial): (Vec<_>, Vec<_>) = plan(entries, shares)
            .into_iter()
            .partition(|eviction| eviction.size_bytes == eviction.entry.size_bytes);
        let whole: Vec<_> = whole.into_iter().map(|eviction| eviction.entry).collect();
        self.retire(&whole).await?;
        local.evicted_bytes.fetch_add(whole.iter().map(|entry| entry.size_bytes).sum(), Relaxed);

        let mut rewritten_bytes = 0;
        for Eviction { entry, partitions, size_bytes } in partial {
            if rewritten_bytes >= REWRITTEN_BYTES_MAX || is_followed(&entry.chunk, now_ms) {
                continue;
            }
            rewritten_bytes += entry.size_bytes;

            let level = entry.chunk.level.max(1);
            match self.try_rewrite(vec![Arc::clone(&entry)], &partitions, level, now_ms).await {
                // The other partitions cannot read their records of this chunk either.
                Err(error) if error.lost_chunk().is_some() => self.retire(&[entry]).await?,
                outcome => outcome?,
            }
            local.evicted_bytes.fetch_add(size_bytes, Relaxed);
        }
        Ok(())
    }

    async fn raise_alarm(&self, partition: &str) -> Result<(), ChunkError> {
        let family = self.family;
        let largest = read(self.master, Consistency::Stale, |view| (family.describe)(view, partition)).await;
        let largest = skip_undecodable(largest)?.unwrap_or_else(|| partition.to_owned());
        tracing::warn!(family = family.name, largest, "evicting data before it has expired");

        let message = format!(
            "the {} have exceeded their budget, so {largest}, the largest, loses data early",
            family.name
        );
        self.master.replica().alarms().record_incident(family.alarm, message);
        Ok(())
    }
}

/// Selects the records to evict from `entries`, which are sorted by age.
fn plan(entries: Vec<Arc<Entry>>, mut shares: Shares) -> Vec<Eviction> {
    let mut evictions = Vec::new();

    for entry in entries {
        let blocks: Vec<_> =
            entry.chunk.blocks.iter().filter(|block| shares.is_excessive(&block.partition)).collect();
        if blocks.is_empty() {
            continue;
        }
        blocks.iter().for_each(|block| shares.release(&entry, block));

        let partitions = blocks.iter().map(|block| block.partition.clone()).collect();
        let size_bytes = blocks.iter().map(|block| block.size_bytes).sum();
        evictions.push(Eviction { entry, partitions, size_bytes });
    }

    evictions
}
