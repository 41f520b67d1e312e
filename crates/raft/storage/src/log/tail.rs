//! In-memory state of the log: its bounds, the vote, and its newest entries.

use crate::types::{DirectoryIdentity, Entry, LogId, Vote};
use bytes::Bytes;
use openraft::EntryPayload;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;

/// Maximum number of entries cached for replication and apply. Entries that are not yet on disk are kept
/// regardless.
const ENTRIES_MAX: usize = 8192;
/// Maximum payload size of the cached entries, in bytes.
const PAYLOAD_BYTES_MAX: usize = 32 << 20;

/// The newest part of the log.
///
/// **Invariant:** `entries` is contiguous and ends at `last`; an entry is evicted only once it is on disk.
#[derive(Debug, Default)]
pub(super) struct Tail {
    /// The durable directory identity.
    pub(super) identity: Option<DirectoryIdentity>,
    /// The durable vote.
    pub(super) vote: Option<Vote>,
    /// The last entry known to be committed.
    pub(super) committed: Option<LogId>,
    /// The last purged entry.
    pub(super) purged: Option<LogId>,
    /// The last entry, or `purged` if the log is empty.
    pub(super) last: Option<LogId>,
    entries: VecDeque<Entry>,
    payload_bytes: usize,
    /// Lower bound of the entry indexes. A log need not start at 0 or directly after `purged`.
    start: u64,
    /// All entries below this index have been written to the engine.
    written_end: u64,
}

impl Tail {
    /// Creates the tail of a recovered log, whose entries are all on disk.
    pub(super) fn recovered(
        vote: Option<Vote>,
        committed: Option<LogId>,
        purged: Option<LogId>,
        last: Option<LogId>,
        start: u64,
    ) -> Self {
        let written_end = end(last.as_ref());
        Self { vote, committed, purged, last, start, written_end, ..Self::default() }
    }

    /// Returns the committed index, unless its entry is still queued for the writer. Startup reapplies the
    /// log up to the stored index and fails if an entry is missing.
    pub(super) fn committed_on_disk(&self) -> Option<LogId> {
        self.committed.filter(|committed| committed.index < self.written_end)
    }

    /// Returns the part of `range` that is in the log.
    pub(super) fn clip(&self, range: &Range<u64>) -> Range<u64> {
        range.start.max(self.start)..range.end.min(end(self.last.as_ref()))
    }

    /// Returns the index of the first cached entry, or the end of the log if none is cached.
    pub(super) fn memory_start(&self) -> u64 {
        self.entries.front().map_or(end(self.last.as_ref()), |entry| entry.log_id.index)
    }

    /// Copies the entries of `range`, which must be cached, until they exceed `bytes_max`. Copies at least
    /// one.
    pub(super) fn read(&self, range: Range<u64>, bytes_max: usize, output: &mut Vec<Entry>) {
        let skipped = usize::try_from(range.start - self.memory_start()).unwrap_or(usize::MAX);
        let count = usize::try_from(range.end.saturating_sub(range.start)).unwrap_or(usize::MAX);
        let mut bytes = 0_usize;
        for entry in self.entries.iter().skip(skipped).take(count) {
            bytes = bytes.saturating_add(payload_bytes(entry));
            if bytes > bytes_max && !output.is_empty() {
                return;
            }
            output.push(entry.clone());
        }
    }

    /// Appends entries, which must directly follow the last one.
    pub(super) fn append(&mut self, entries: &[Entry]) -> io::Result<()> {
        for entry in entries {
            // The first entry may have any index, because a log can start after a snapshot.
            if self.last.is_some() && entry.log_id.index != end(self.last.as_ref()) {
                let message = format!("entry {} does not follow {:?}", entry.log_id, self.last);
                return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
            }
            if self.last.is_none() {
                self.start = entry.log_id.index;
            }
            self.payload_bytes += payload_bytes(entry);
            self.last = Some(entry.log_id);
            self.entries.push_back(detached(entry));
        }
        Ok(())
    }

    /// Removes all entries after `last`.
    pub(super) fn truncate_after(&mut self, last: Option<LogId>) {
        let keep_end = end(last.as_ref());
        if keep_end >= end(self.last.as_ref()) {
            return;
        }
        while self.entries.back().is_some_and(|entry| entry.log_id.index >= keep_end) {
            let entry = self.entries.pop_back();
            self.payload_bytes -= entry.as_ref().map_or(0, payload_bytes);
        }
        self.last = last.or(self.purged);
        self.written_end = self.written_end.min(keep_end);
    }

    /// Removes all entries up to and including `upto`.
    pub(super) fn purge(&mut self, upto: LogId) {
        while self.entries.front().is_some_and(|entry| entry.log_id.index <= upto.index) {
            self.drop_front();
        }
        self.purged = Some(upto);
        self.start = self.start.max(upto.index + 1);
        if end(self.last.as_ref()) <= upto.index + 1 {
            self.last = Some(upto);
        }
    }

    /// Records that all entries below `written_end` are in the engine, and evicts the oldest if the cache is
    /// over its limits.
    pub(super) fn mark_written(&mut self, written_end: u64) {
        self.written_end = written_end;
        while (self.entries.len() > ENTRIES_MAX || self.payload_bytes > PAYLOAD_BYTES_MAX)
            && self.entries.front().is_some_and(|entry| entry.log_id.index < self.written_end)
        {
            self.drop_front();
        }
    }

    fn drop_front(&mut self) {
        let entry = self.entries.pop_front();
        self.payload_bytes -= entry.as_ref().map_or(0, payload_bytes);
    }
}

/// Returns the index after `id`.
pub(super) fn end(id: Option<&LogId>) -> u64 {
    id.map_or(0, |id| id.index + 1)
}

/// Copies an entry with its payload. A received payload is a slice of a larger network buffer, which the cache would
/// keep alive without counting it.
fn detached(entry: &Entry) -> Entry {
    let mut entry = entry.clone();
    if let EntryPayload::Normal(payload) = &mut entry.payload {
        payload.0 = Bytes::copy_from_slice(&payload.0);
    }
    entry
}

/// Returns the approximate memory size of an entry, in bytes.
pub(crate) fn payload_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Blank => 0,
        EntryPayload::Normal(payload) => payload.0.len(),
        EntryPayload::Membership(members) => 256 * members.nodes().count(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LeaderId, Payload};

    #[test]
    fn cached_entry_does_not_retain_its_source_buffer() {
        let buffer = Bytes::from(vec![7; 8192]);
        let log_id = LogId::new(LeaderId { term: 1, node_id: 1 }, 1);
        let mut tail = Tail::default();
        tail.append(&[Entry { log_id, payload: EntryPayload::Normal(Payload(buffer.slice(..100))) }])
            .unwrap();
        assert!(buffer.is_unique());
        let mut cached = Vec::new();
        tail.read(1..2, usize::MAX, &mut cached);
        assert!(matches!(&cached[0].payload, EntryPayload::Normal(payload) if payload.0 == buffer[..100]));
    }
}
