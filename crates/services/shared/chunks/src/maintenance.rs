//! The leader's loop, which keeps a family within its retention and budget and keeps its index small.
//!
//! Each change is a transaction that requires the chunks it replaces, so a pass is correct beside appends and beside
//! the pass of a former leader.

mod compact;
mod evict;
mod sweep;

use barque_context::{Consistency, MasterContext};
use barque_service_kit::control::{Event, Leader, Periodic, ProviderError, State, skip_undecodable};
use barque_service_kit::{Resource, StoreError, read, transact};
use barque_state::store::Selector;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

use crate::index::{Entry, Index};
use crate::stored::{Chunk, Retired};
use crate::{ChunkError, DAY_MS, Family, caller};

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

/// The steps of a pass, which [`Family::maintainer`] runs on the leader. Their `now_ms` is the current time.
pub struct Maintenance<'a> {
    family: &'static Family,
    master: &'a MasterContext,
    /// The chunks that compaction failed to read since the last sweep.
    unreadable: BTreeSet<String>,
    /// The objects that no row named during the previous sweep.
    unnamed: BTreeSet<String>,
}

impl Family {
    /// Returns the control loop that maintains the family, under the given name.
    #[must_use]
    pub fn maintainer(&'static self, name: &'static str, master: MasterContext) -> impl Periodic {
        Maintainer { name, family: self, master }
    }
}

struct Maintainer {
    name: &'static str,
    family: &'static Family,
    master: MasterContext,
}

#[derive(Default)]
struct Progress {
    has_removed_lost: bool,
    expired_at: Option<Instant>,
    swept_at: Option<Instant>,
    unreadable: BTreeSet<String>,
    unnamed: BTreeSet<String>,
}

impl Periodic for Maintainer {
    type Memory = Progress;

    const INTERVAL_MS: u64 = 5000;

    fn name(&self) -> &'static str {
        self.name
    }

    async fn is_needed(&self, leader: &Leader) -> bool {
        let prefix = format!("{}/", self.family.name);
        leader.replica.with_state(|state| {
            let has_rows = |key| state.store().select(&Selector::Prefix(key), None).next().is_some();
            has_rows(Chunk::key(&prefix)) || has_rows(Retired::key(&prefix))
        })
    }

    fn concerns(&self, _: &State, event: &Event) -> bool {
        matches!(event, Event::ResourceChanged(key) if key.kind == Chunk::KIND && key.id.starts_with(self.family.name))
    }

    /// A step that fails does not hold up the others, because eviction must go on.
    async fn run(&self, leader: &Leader, progress: &mut Progress) -> Result<(), ProviderError> {
        let now_ms = leader.now().0;
        let mut steps = Maintenance::new(self.family, &self.master);
        steps.unreadable = std::mem::take(&mut progress.unreadable);
        steps.unnamed = std::mem::take(&mut progress.unnamed);

        let mut outcome = Ok(());
        if !progress.has_removed_lost {
            outcome = steps.remove_lost().await;
            progress.has_removed_lost = outcome.is_ok();
        }
        if progress.expired_at.is_none_or(|at| at.elapsed() >= EXPIRY_INTERVAL) {
            outcome = outcome.and(steps.expire(now_ms).await);
            progress.expired_at = Some(Instant::now());
        }

        outcome = outcome.and(steps.evict(now_ms).await);
        outcome = outcome.and(steps.delete_retired(now_ms).await);
        outcome = outcome.and(steps.compact(now_ms).await);

        if progress.swept_at.is_none_or(|at| at.elapsed() >= SWEEP_INTERVAL) {
            outcome = outcome.and(steps.sweep().await);
            progress.swept_at = Some(Instant::now());
        }

        progress.unreadable = steps.unreadable;
        progress.unnamed = steps.unnamed;
        Ok(outcome?)
    }
}

impl<'a> Maintenance<'a> {
    /// Creates the state of the loop.
    #[must_use]
    pub const fn new(family: &'static Family, master: &'a MasterContext) -> Self {
        Self { family, master, unreadable: BTreeSet::new(), unnamed: BTreeSet::new() }
    }

    /// Returns the chunks, oldest first.
    fn entries(&self) -> Vec<Arc<Entry>> {
        let mut entries = Index::load(self.master, self.family.name).entries.to_vec();
        entries.sort_by_key(|entry| (entry.chunk.appended_at_ms, entry.version));
        entries
    }

    fn may_rewrite(&self, Entry { chunk, .. }: &Entry, now_ms: u64) -> bool {
        !is_followed(chunk, now_ms) && !self.unreadable.contains(&chunk.id)
    }

    /// The snapshot is newer than `entries`, so it does not mistake a new partition for a deleted one.
    async fn cutoffs(&self, entries: &[Arc<Entry>]) -> Result<Cutoffs, StoreError> {
        let infos = entries.iter().flat_map(|entry| &entry.chunk.blocks);
        let partitions: BTreeSet<&String> = infos.map(|info| &info.partition).collect();
        read(self.master, Consistency::Stale, |view| {
            let cutoff = |name: &String| {
                // Nothing expires in a partition whose retention cannot be read.
                let cutoff_ms = skip_undecodable((self.family.expires_before_ms)(view, name))?;
                Ok((name.clone(), cutoff_ms.unwrap_or(0)))
            };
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
        let entries = self.entries();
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
        transact(self.master, &caller(), |tx| {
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
