//! The index rows, and their decoded copy in memory.

use barque_context::MasterContext;
use barque_service_kit::control::decodable;
use barque_service_kit::{Resource, StoreError};
use barque_state::store::{Selector, VersionedRow};
use parking_lot::Mutex;
use prost::Message as _;
use std::ops::Range;
use std::sync::Arc;

use crate::Local;
use crate::cache::Cache;
use crate::stored::{Chunk, Retired};

/// The size of a family's rows beyond which the oldest chunks are evicted. The store's limit is 1 GiB.
pub(crate) const INDEX_BYTES_MAX: u64 = 64 << 20;
/// Maximum estimated size of one row. The store's limit is 256 KiB.
pub(crate) const ROW_BYTES_MAX: usize = 200 << 10;
/// What a row costs in addition to its message, including its entry in the blob store's catalog.
const ROW_OVERHEAD_BYTES: u64 = 700;

impl Resource for Chunk {
    const KIND: &'static str = "chunks:chunk";
    const QUOTA: u32 = 500_000;

    fn id(&self) -> String {
        self.id.clone()
    }
}

impl Resource for Retired {
    const KIND: &'static str = "chunks:retired";

    fn id(&self) -> String {
        self.ids.first().cloned().unwrap_or_default()
    }
}

/// A decoded row.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) chunk: Chunk,
    /// The log index at which the row was committed.
    pub(crate) version: u64,
    pub(crate) size_bytes: u64,
    pub(crate) index_bytes: u64,
    /// The end of each block in the object.
    ends: Vec<u64>,
}

impl Entry {
    fn decode(VersionedRow { version, row }: &VersionedRow) -> Result<Self, StoreError> {
        let chunk =
            Chunk::decode(row.body.as_slice()).ok().filter(|chunk| chunk.encoded_len() == row.body.len());
        let chunk = chunk.ok_or_else(|| StoreError::Undecodable {
            key: row.key.clone(),
            reason: "it is damaged or from a later release".to_owned(),
        })?;
        let mut size_bytes = 0;
        let ends = chunk.blocks.iter().map(|block| {
            size_bytes += block.size_bytes;
            size_bytes
        });
        let ends = ends.collect();
        let index_bytes = row.body.len() as u64 + ROW_OVERHEAD_BYTES;
        Ok(Self { chunk, version: *version, size_bytes, index_bytes, ends })
    }

    /// Returns the location of a block in the object.
    pub(crate) fn range(&self, block: usize) -> Range<u64> {
        self.ends[block] - self.chunk.blocks[block].size_bytes..self.ends[block]
    }

    /// Returns `FAMILY/DIRECTORY`.
    pub(crate) fn directory(&self) -> &str {
        self.chunk.id.rsplit_once('/').unwrap_or_default().0
    }
}

/// A snapshot of a family's rows.
#[derive(Debug, Clone, Default)]
pub(crate) struct Index {
    /// Sorted by ID.
    pub(crate) entries: Arc<[Arc<Entry>]>,
    /// Whether a row was omitted because it cannot be decoded.
    pub(crate) is_partial: bool,
}

impl Index {
    /// Returns the rows that this master has applied. Rows never change, so only new ones are decoded.
    /// A row that cannot be decoded is omitted, and the alarm of the family's maintainer names it.
    pub(crate) fn load(master: &MasterContext, family: &'static str) -> Self {
        let local = Local::of(master, family);
        let mut cached = local.index.lock();
        let store = master.replica().with_state(|state| state.store().clone());
        let mut known = cached.entries.iter().peekable();
        let known_count = cached.entries.len();
        let mut kept_count = 0;
        let rows = store.select(&Selector::Prefix(Chunk::key(&format!("{family}/"))), None);
        let entries = rows.map(|found| {
            let id = &found.row.key.id;
            while known.next_if(|entry| entry.chunk.id < *id).is_some() {}
            let entry = known.next_if(|entry| entry.chunk.id == *id);
            kept_count += usize::from(entry.is_some());
            entry.cloned().map_or_else(|| Entry::decode(found).map(Arc::new), Ok)
        });
        let entries: Vec<_> = entries.map(decodable).collect();

        cached.is_partial = entries.iter().any(Option::is_none);
        cached.entries = entries.into_iter().flatten().collect();
        if kept_count < known_count {
            master.local::<Mutex<Cache>>().lock().evict_deleted();
        }
        cached.clone()
    }

    pub(crate) fn stored_bytes(&self) -> u64 {
        self.entries.iter().map(|entry| entry.size_bytes).sum()
    }

    pub(crate) fn index_bytes(&self) -> u64 {
        self.entries.iter().map(|entry| entry.index_bytes).sum()
    }

    /// Returns the version of the newest row, or 0.
    pub(crate) fn version(&self) -> u64 {
        self.entries.iter().map(|entry| entry.version).max().unwrap_or_default()
    }
}
