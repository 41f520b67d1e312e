//! Finds the first or last events of a group that meet some criteria.

use barque_chunks::{Block, Record, Selection};
use barque_context::{Consistency, MasterContext};
use barque_service_kit::{Error, read};
use prost::Message as _;
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::{EventId, Events, undecodable};
use crate::append::EVENT_OVERHEAD_BYTES;
use crate::pattern::Pattern;
use crate::stored::{EventsHeader, Group, Stream};
use crate::{LOGS, blocking};

/// Maximum size of a page's events.
const PAGE_BYTES_MAX: usize = 1 << 20;
/// The time after which a search returns what it has found, with a token for the rest.
const SEARCH_TIME: Duration = Duration::from_secs(5);
/// Maximum number of blocks that one search scans at a time.
const WAVE_BLOCKS_MAX: usize = 8;

/// Limits the blocks that all searches of a master scan at a time, and with them their memory and CPU.
struct Scans(Semaphore);

impl Default for Scans {
    fn default() -> Self {
        Self(Semaphore::new(WAVE_BLOCKS_MAX))
    }
}

/// What events must have in common.
pub(super) struct Criteria {
    pub(super) group: Group,
    /// The stream has one of these names or prefixes. Two empty lists select all streams.
    pub(super) names: Vec<String>,
    pub(super) prefixes: Vec<String>,
    pub(super) pattern: Pattern,
}

pub(super) struct Event {
    pub(super) stream: Arc<str>,
    pub(super) ingested_at_ms: u64,
    pub(super) message: String,
}

/// The first or last events in a range of IDs that fit in a page. The range shrinks as events are displaced.
pub(super) struct Found {
    pub(super) events: BTreeMap<EventId, Event>,
    pub(super) range: Range<EventId>,
    /// Whether there may be events beyond the range.
    pub(super) is_truncated: bool,
    is_backward: bool,
    limit: usize,
    size_bytes: usize,
}

impl Found {
    pub(super) const fn new(range: Range<EventId>, is_backward: bool, limit: usize) -> Self {
        Self { events: BTreeMap::new(), range, is_truncated: false, is_backward, limit, size_bytes: 0 }
    }

    /// Adds an event within the range. Of two copies, the one that was ingested first remains.
    fn insert(&mut self, id: EventId, event: Event) {
        if let Some(copy) = self.events.get_mut(&id) {
            copy.ingested_at_ms = copy.ingested_at_ms.min(event.ingested_at_ms);
            return;
        }
        self.size_bytes += event.message.len() + EVENT_OVERHEAD_BYTES;
        self.events.insert(id, event);
        while self.events.len() > self.limit || self.size_bytes > PAGE_BYTES_MAX && self.events.len() > 1 {
            let farthest =
                if self.is_backward { self.events.first_key_value() } else { self.events.last_key_value() };
            let Some((&id, _)) = farthest else { break };
            self.truncate(if self.is_backward { id.successor() } else { id });
        }
    }

    /// Moves the far end of the range closer, to `cut`.
    fn truncate(&mut self, cut: EventId) {
        self.is_truncated = true;
        if self.is_backward {
            self.range.start = self.range.start.max(cut);
        } else {
            self.range.end = self.range.end.min(cut);
        }
        loop {
            let farthest =
                if self.is_backward { self.events.first_entry() } else { self.events.last_entry() };
            let Some(outside) = farthest.filter(|entry| !self.range.contains(entry.key())) else { return };
            self.size_bytes -= outside.remove().message.len() + EVENT_OVERHEAD_BYTES;
        }
    }

    /// Returns the end of the range at which the next page starts.
    pub(super) const fn far_end(&self) -> EventId {
        if self.is_backward { self.range.start } else { self.range.end }
    }

    fn overlaps(&self, start_ms: u64, end_ms: u64) -> bool {
        EventId::first_at(start_ms) < self.range.end && end_ms >= self.range.start.timestamp_ms
    }

    /// Adds the matching events of some blocks.
    pub(super) async fn scan(
        &mut self,
        master: &MasterContext,
        criteria: &Arc<Criteria>,
        blocks: &[Block],
    ) -> Result<(), Error> {
        let empty = || Self::new(self.range.clone(), self.is_backward, self.limit);
        let scans: Vec<_> = blocks.iter().map(|block| empty().scan_block(master, criteria, block)).collect();
        for found in futures::future::try_join_all(scans).await? {
            if found.is_truncated {
                self.truncate(found.far_end());
            }
            for (id, event) in found.events {
                if self.range.contains(&id) {
                    self.insert(id, event);
                }
            }
        }
        Ok(())
    }

    async fn scan_block(
        mut self,
        master: &MasterContext,
        criteria: &Arc<Criteria>,
        block: &Block,
    ) -> Result<Self, Error> {
        let scans = master.local::<Scans>();
        let _permit = scans.0.acquire().await;
        let records = block.load(master).await?;
        let criteria = Arc::clone(criteria);
        let streams = criteria.streams(master, &records).await?;
        blocking(move || {
            let mut records: Vec<_> = records.iter().collect();
            if self.is_backward {
                records.reverse();
            }
            for record in records {
                if let Some(stream) = &streams[&record.key]
                    && self.overlaps(record.start_ms, record.end_ms)
                {
                    let events = Events::of(record)?;
                    for (id, message) in events.iter(record.start_ms) {
                        if self.range.contains(&id) && criteria.pattern.matches(message) {
                            let stream = Arc::clone(stream);
                            let message = message.to_owned();
                            self.insert(id, Event { stream, ingested_at_ms: events.ingested_at_ms, message });
                        }
                    }
                }
            }
            Ok(self)
        })
        .await?
    }

    /// Adds the group's matching events. `keys` are the UIDs of the selected streams, or empty if they are unknown.
    pub(super) async fn search(
        &mut self,
        master: &MasterContext,
        criteria: Criteria,
        keys: &[u64],
    ) -> Result<(), Error> {
        let criteria = Arc::new(criteria);
        let deadline = Instant::now() + SEARCH_TIME;
        let time_ms = self.range.start.timestamp_ms..=self.range.end.timestamp_ms;
        let selection = Selection { partition: &criteria.group.uid, time_ms, keys };
        // The caller has read the group after a barrier.
        let mut blocks = LOGS.list(master, Consistency::Stale, &selection).await?;
        // The selection includes the end of the range. A block that starts there would end a backward search.
        blocks.retain(|block| self.overlaps(block.start_ms(), block.end_ms()));
        if self.is_backward {
            blocks.sort_by_key(|block| std::cmp::Reverse(block.end_ms()));
        }
        // Waves grow, so that a page that the first block fills costs only that block.
        let mut rest = blocks.as_slice();
        let mut wave_size = 1;
        while let Some(next) = rest.first().filter(|next| self.overlaps(next.start_ms(), next.end_ms())) {
            let cut = EventId::first_at(if self.is_backward { next.end_ms() + 1 } else { next.start_ms() });
            if Instant::now() >= deadline && self.range.start < cut && cut < self.range.end {
                self.truncate(cut);
                break;
            }
            let (wave, after) = rest.split_at(rest.len().min(wave_size));
            self.scan(master, &criteria, wave).await?;
            (rest, wave_size) = (after, WAVE_BLOCKS_MAX.min(wave_size * 2));
        }
        Ok(())
    }
}

impl Criteria {
    /// Returns the stream's name for each key of the records, or `None` if it is not selected or has been deleted.
    async fn streams(
        &self,
        master: &MasterContext,
        records: &[Record],
    ) -> Result<HashMap<u64, Option<Arc<str>>>, Error> {
        read(master, Consistency::Stale, |view| {
            let samples: HashMap<_, _> = records.iter().map(|record| (record.key, &record.data)).collect();
            let resolve = |(key, data): (u64, &bytes::Bytes)| {
                let name = EventsHeader::decode(data.as_ref()).map_err(undecodable)?.stream;
                let is_selected = self.names.is_empty() && self.prefixes.is_empty()
                    || self.names.contains(&name)
                    || self.prefixes.iter().any(|prefix| name.starts_with(prefix));
                let is_wanted = is_selected
                    && Stream::get(view, &self.group, &name)?.is_some_and(|stream| stream.uid == key);
                Ok((key, is_wanted.then(|| name.into())))
            };
            samples.into_iter().map(resolve).collect()
        })
        .await
    }
}
