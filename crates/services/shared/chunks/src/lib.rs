//! Storage for data that is too frequent for the Raft log: log events and metric points.
//!
//! A [`Family`] appends opaque [`Record`]s. The receiving master writes concurrent appends as one immutable *chunk*
//! in the blob store, and commits one index row for it. A chunk consists of *blocks*, each of which holds records
//! of one partition and is compressed, encrypted and read on its own.
//!
//! ```text
//! append --> queue --> object --> index row --> acknowledgement
//!                                     |
//!       leader: expire, evict, compact --> retired row --> object deleted
//! ```
//!
//! # Invariants
//! - An append is acknowledged only after its object is durable and its row is committed. It is atomic.
//! - Compaction replaces rows in one transaction, so a reader sees each record exactly once.
//! - A read that cannot load a block fails. It never returns fewer records instead.
//! - The queue, the cache, the rate of chunks, the index and the stored bytes are bounded.
//! - At a limit, only the largest partitions are throttled or lose records.
//! - An object's name is never reused.
//! - A family without chunks has no timer.
//!
//! # Not here
//! The meaning of records (`barque-logs`, `barque-monitoring`), and the replication of objects (`barque-blobs`).
#![warn(missing_docs)]

mod block;
mod cache;
mod error;
mod index;
mod maintenance;
mod object;
mod read;
mod shares;
mod write;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.chunks.v1.rs"));
}

pub use barque_replica::AlarmKind;
pub use error::ChunkError;
pub use maintenance::Maintenance;
pub use read::{Block, Follower, Selection};

use barque_context::{Caller, MasterContext};
use barque_service_kit::{Kind, StoreError, View};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The budget of a family for which [`set_budget`] was not called.
const DEFAULT_BUDGET_BYTES: u64 = 1 << 30;
const DAY_MS: u64 = 86_400_000;
const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The unit that is stored and returned.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Record {
    /// What readers select by, such as a log group. At most 300 bytes.
    pub partition: String,
    /// A hash of what the record belongs to within its partition, by which readers can skip blocks.
    pub key: u64,
    /// The start of the time range, in milliseconds since the Unix epoch.
    pub start_ms: u64,
    /// The inclusive end of the time range.
    pub end_ms: u64,
    /// The family's data.
    pub data: Bytes,
}

/// Replaces some records of one partition and day with equivalent ones. It also receives the current time.
pub type Merge = fn(Vec<Record>, u64) -> Vec<Record>;

/// A kind of data with its own chunks and budget.
#[derive(Debug)]
pub struct Family {
    /// The permanent name, in lower case.
    pub name: &'static str,
    /// Returns the time before which a partition's records have expired: 0 keeps all, and `u64::MAX` none. They are
    /// removed within about two days, so readers must skip them too.
    pub expires_before_ms: fn(&View<'_>, &str) -> Result<u64, StoreError>,
    /// Returns how an alarm names a partition, such as `log group /ecs/web`.
    pub describe: fn(&View<'_>, &str) -> Result<String, StoreError>,
    /// The alarm that an eviction raises.
    pub alarm: AlarmKind,
    /// Called during compaction, on a blocking thread.
    pub merge: Option<Merge>,
    /// The ages of its newest record at which a chunk is merged again, even if it is too large for compaction.
    pub merge_ages_ms: &'static [u64],
}

/// The state of a family, as one master sees it. Counters start with the process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// Number of chunks in the index.
    pub chunks: u64,
    /// Size of their objects.
    pub stored_bytes: u64,
    /// The size beyond which records are evicted.
    pub budget_bytes: u64,
    /// Size of their rows.
    pub index_bytes: u64,
    /// Counts the size of the records that this master has appended.
    pub appended_bytes: u64,
    /// Counts the appends that were throttled or failed.
    pub failed_appends: u64,
    /// Counts the size of the chunks that this master has evicted before they expired.
    pub evicted_bytes: u64,
}

/// A family's state in one master's memory.
#[derive(Default)]
struct Local {
    index: Mutex<index::Index>,
    writer: write::Writer,
    /// 0 selects the default.
    budget_bytes: AtomicU64,
    appended_bytes: AtomicU64,
    failed_appends: AtomicU64,
    evicted_bytes: AtomicU64,
}

impl Local {
    fn of(master: &MasterContext, family: &'static str) -> Arc<Self> {
        let families = master.local::<Mutex<BTreeMap<&'static str, Arc<Self>>>>();
        Arc::clone(families.lock().entry(family).or_default())
    }

    fn budget_bytes(&self) -> u64 {
        Some(self.budget_bytes.load(Relaxed)).filter(|bytes| *bytes > 0).unwrap_or(DEFAULT_BUDGET_BYTES)
    }
}

/// Sets the stored size beyond which this master, while it is the leader, evicts records of the family
/// with this name.
pub fn set_budget(master: &MasterContext, family: &'static str, budget_bytes: u64) {
    Local::of(master, family).budget_bytes.store(budget_bytes.max(1), Relaxed);
}

/// Returns the state of the family with this name, without contacting other masters.
#[must_use]
pub fn usage(master: &MasterContext, family: &'static str) -> Usage {
    let local = Local::of(master, family);
    let index = index::Index::load(master, family);
    Usage {
        chunks: index.entries.len() as u64,
        stored_bytes: index.stored_bytes(),
        budget_bytes: local.budget_bytes(),
        index_bytes: index.index_bytes(),
        appended_bytes: local.appended_bytes.load(Relaxed),
        failed_appends: local.failed_appends.load(Relaxed),
        evicted_bytes: local.evicted_bytes.load(Relaxed),
    }
}

/// Returns the resource kinds of the index, which all families share. One service registers them.
#[must_use]
pub const fn kinds() -> [Kind; 2] {
    [Kind::of::<stored::Chunk>(DESCRIPTORS), Kind::of::<stored::Retired>(DESCRIPTORS)]
}

fn caller() -> Caller {
    Caller { principal: "barque:chunks".to_owned() }
}

/// Runs CPU-bound work outside the runtime's worker threads.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ChunkError> + Send + 'static,
) -> Result<T, ChunkError> {
    tokio::task::spawn_blocking(work).await.map_err(|_| ChunkError::Interrupted)?
}
