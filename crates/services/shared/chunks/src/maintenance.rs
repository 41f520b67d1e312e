//! The leader's loop, which keeps a family within its retention and budget and keeps its index small.
//!
//! Each change is a transaction that requires the chunks it replaces, so a pass is correct beside appends and beside
//! the pass of a former leader.

mod compact;
mod evict;
mod sweep;

use barque_operations::{Consistency, Operations};
use barque_service_kit::{Resource, StoreError, read, transact};
use barque_state::store::Selector;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

use crate::index::{Entry, Index};
use crate::stored::{Chunk, Retired};
use crate::{ChunkError, DAY_MS, Family, caller};

const PASS_INTERVAL: Duration = Duration::from_secs(5);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);
/// The time between two sweeps. It far exceeds the time between writing an object and committing its row.
const SWEEP_INTERVAL: Duration = Duration::from_secs(15 * 60);
/// How long compaction leaves an appended chunk to followers.
const FOLLOW_MS: u64 = 10_000;
/// Maximum number of chunks that one transaction retires.
const RETIRED_MAX: usize = 256;
/// Maximum number of chunks that one step writes, so that eviction is not delayed.
const REWRITES_MAX: usize = 8;

/// The time before which the records of each partition have expired.
type Cutoffs = BTreeMap<String, u64>;

/// The steps of a pass, which [`Family::maintain`] runs on the leader. Their `now_ms` is the current time.
pub struct Maintenance<'a> {
    family: &'static Family,
    operations: &'a Operations,
    /// The chunks that compaction failed to read since the last sweep.
    unreadable: BTreeSet<String>,
    /// The objects that no row named during the previous sweep.
    unnamed: BTreeSet<String>,
}

impl Family {
    /// Maintains the family whenever this master is the leader.
    pub async fn maintain(&'static self, operations: Operations) -> Infallible {
        let mut leadership = operations.replica().consensus().watch_leader();
        while leadership.wait_for(|leader| leader.is_local).await.is_ok() {
            tokio::select! {
                never = Maintenance::new(self, &operations).run() => return never,
                _ = leadership.wait_for(|leader| !leader.is_local) => {}
            }
        }
        std::future::pending().await
    }
}

impl<'a> Maintenance<'a> {
    /// Creates the state of the loop.
    #[must_use]
    pub const fn new(family: &'static Family, operations: &'a Operations) -> Self {
        Self { family, operations, unreadable: BTreeSet::new(), unnamed: BTreeSet::new() }
    }

    async fn run(mut self) -> Infallible {
        let mut chunks = self.operations.replica().subscribe_rows(&[Chunk::KIND, Retired::KIND]);
        let mut expiry_due_at = Instant::now();
        let mut sweep_due_at = Instant::now();
        let mut is_checked = false;
        loop {
            while self.is_unused() {
                if chunks.changed().await.is_err() {
                    return std::future::pending().await;
                }
            }
            if !is_checked {
                is_checked = self.log("find lost chunks", self.remove_lost().await);
            }
            sleep(PASS_INTERVAL).await;
            let now_ms = self.operations.replica().now().0;
            if expiry_due_at <= Instant::now() {
                let outcome = self.expire(now_ms).await;
                self.log("remove expired records", outcome);
                expiry_due_at = Instant::now() + EXPIRY_INTERVAL;
            }
            self.log("evict chunks", self.evict(now_ms).await);
            self.log("delete retired chunks", self.delete_retired(now_ms).await);
            let outcome = self.compact(now_ms).await;
            self.log("compact chunks", outcome);
            if sweep_due_at <= Instant::now() {
                let outcome = self.sweep().await;
                self.log("delete unused objects", outcome);
                sweep_due_at = Instant::now() + SWEEP_INTERVAL;
            }
        }
    }

    fn is_unused(&self) -> bool {
        let prefix = format!("{}/", self.family.name);
        self.operations.replica().with_state(|state| {
            let is_empty = |key| state.store().select(&Selector::Prefix(key), None).next().is_none();
            is_empty(Chunk::key(&prefix)) && is_empty(Retired::key(&prefix))
        })
    }

    /// Returns whether the step succeeded.
    fn log(&self, step: &str, outcome: Result<(), ChunkError>) -> bool {
        let family = self.family.name;
        outcome
            .inspect_err(|error| tracing::warn!(family, %error, "failed to {step}; retrying later"))
            .is_ok()
    }

    /// Returns the chunks, oldest first.
    fn entries(&self) -> Result<Vec<Arc<Entry>>, ChunkError> {
        let mut entries = Index::load(self.operations, self.family.name)?.entries.to_vec();
        entries.sort_by_key(|entry| (entry.chunk.appended_at_ms, entry.version));
        Ok(entries)
    }

    fn may_rewrite(&self, Entry { chunk, .. }: &Entry, now_ms: u64) -> bool {
        !is_followed(chunk, now_ms) && !self.unreadable.contains(&chunk.id)
    }

    /// The snapshot is newer than `entries`, so it does not mistake a new partition for a deleted one.
    async fn cutoffs(&self, entries: &[Arc<Entry>]) -> Result<Cutoffs, StoreError> {
        let infos = entries.iter().flat_map(|entry| &entry.chunk.blocks);
        let partitions: BTreeSet<&String> = infos.map(|info| &info.partition).collect();
        read(self.operations, Consistency::Stale, |view| {
            let cutoff = |name: &String| Ok((name.clone(), (self.family.expires_before_ms)(view, name)?));
            partitions.into_iter().map(cutoff).collect()
        })
        .await
    }

    /// Retires the chunks that have expired entirely. Rewrites those of which half has expired, or of which any block
    /// has expired and that are a day old, and those that have passed one of [`Family::merge_ages_ms`].
    ///
    /// # Errors
    ///
    /// Returns an error if the index or the blob store is unavailable.
    pub async fn expire(&mut self, now_ms: u64) -> Result<(), ChunkError> {
        let entries = self.entries()?;
        let cutoffs = self.cutoffs(&entries).await?;
        let mut expired = Vec::new();
        let mut partial = Vec::new();
        for entry in entries {
            let blocks = entry.chunk.blocks.iter().filter(|info| info.end_ms() < cutoffs[&info.partition]);
            let expired_bytes: u64 = blocks.map(|info| info.size_bytes).sum();
            let is_due =
                expired_bytes * 2 >= entry.size_bytes || entry.chunk.created_at_ms + DAY_MS <= now_ms;
            let end_ms = entry.chunk.blocks.iter().map(|info| info.end_ms()).max().unwrap_or_default();
            let has_aged =
                |age_ms: &u64| (entry.chunk.created_at_ms..now_ms).contains(&end_ms.saturating_add(*age_ms));
            let is_due = (expired_bytes > 0 && is_due) || self.family.merge_ages_ms.iter().any(has_aged);
            if expired_bytes == entry.size_bytes {
                expired.push(entry);
            } else if is_due && self.may_rewrite(&entry, now_ms) {
                partial.push(entry);
            }
        }
        self.retire(&expired).await?;
        for entry in partial.into_iter().take(REWRITES_MAX) {
            let level = entry.chunk.level.max(1);
            self.rewrite(vec![entry], level, now_ms).await?;
        }
        Ok(())
    }

    async fn retire(&self, entries: &[Arc<Entry>]) -> Result<(), ChunkError> {
        for entries in entries.chunks(RETIRED_MAX) {
            self.replace(entries, None).await?;
        }
        Ok(())
    }

    /// Replaces the rows of `old` with `new`. If one of them is gone, only `new` is retired.
    async fn replace(&self, old: &[Arc<Entry>], new: Option<&Chunk>) -> Result<(), ChunkError> {
        let ids: Vec<String> = old.iter().map(|entry| entry.chunk.id.clone()).collect();
        transact(self.operations, &caller(), |tx| {
            let mut retired = Retired { ids: Vec::new(), retired_at_ms: tx.now().0 };
            if ids.iter().try_fold(true, |all, id| tx.get::<Chunk>(id).map(|row| all && row.is_some()))? {
                ids.iter().try_for_each(|id| tx.delete::<Chunk>(id).map(drop))?;
                new.map(|chunk| tx.put(chunk)).transpose()?;
                retired.ids.clone_from(&ids);
            } else {
                retired.ids.extend(new.map(|chunk| chunk.id.clone()));
            }
            if retired.ids.is_empty() { Ok(()) } else { Ok(tx.put(&retired)?) }
        })
        .await
    }
}

/// Returns whether followers may not have read an appended chunk yet.
const fn is_followed(chunk: &Chunk, now_ms: u64) -> bool {
    chunk.level == 0 && chunk.created_at_ms.abs_diff(now_ms) < FOLLOW_MS
}
