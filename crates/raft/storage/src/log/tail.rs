//! What is known of the log without asking the disk: its bounds, the vote, and its newest entries.

use crate::types::{DirectoryIdentity, Entry, LogId, Vote};
use openraft::EntryPayload;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;

/// How many entries are kept in memory for followers and for apply. Entries not yet on disk are kept beyond it.
const ENTRIES_MAX: usize = 8192;
/// How many bytes of payload are kept in memory for them.
const PAYLOAD_BYTES_MAX: usize = 32 << 20;

/// The newest part of the log.
///
/// **Invariant:** `entries` is consecutive and ends at `last`; an entry leaves it only when it is on disk.
#[derive(Debug, Default)]
pub(super) struct Tail {
    /// The identity on disk.
    pub(super) identity: Option<DirectoryIdentity>,
    /// The vote on disk.
    pub(super) vote: Option<Vote>,
    /// The last entry known to be committed.
    pub(super) committed: Option<LogId>,
    /// The last entry removed from the front.
    pub(super) purged: Option<LogId>,
    /// The last entry, or `purged` if there is none.
    pub(super) last: Option<LogId>,
    entries: VecDeque<Entry>,
    payload_bytes: usize,
    /// No entry stands below this index. A log need not begin at 0, nor right after `purged`.
    start: u64,
    /// All entries below this index are in the engine.
    written_end: u64,
}

impl Tail {
    /// A tail whose entries are all on disk.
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

    /// The committed index, unless its entry is still queued for the writer. A start re-applies the log up to the stored index, and
    /// fails if an entry is missing.
    pub(super) fn committed_on_disk(&self) -> Option<LogId> {
        self.committed.filter(|committed| committed.index < self.written_end)
    }

    /// The part of `range` that the log has.
    pub(super) fn clip(&self, range: &Range<u64>) -> Range<u64> {
        range.start.max(self.start)..range.end.min(end(self.last.as_ref()))
    }

    /// Index of the first entry in memory; the end of the log if there is none.
    pub(super) fn memory_start(&self) -> u64 {
        self.entries.front().map_or(end(self.last.as_ref()), |entry| entry.log_id.index)
    }

    /// Entries of `range`, all of which must be in memory, until they exceed `bytes_max`; at least one.
    pub(super) fn read(&self, range: Range<u64>, bytes_max: usize, into: &mut Vec<Entry>) {
        let skipped = usize::try_from(range.start - self.memory_start()).unwrap_or(usize::MAX);
        let count = usize::try_from(range.end.saturating_sub(range.start)).unwrap_or(usize::MAX);
        let mut bytes = 0_usize;
        for entry in self.entries.iter().skip(skipped).take(count) {
            bytes = bytes.saturating_add(payload_bytes(entry));
            if bytes > bytes_max && !into.is_empty() {
                return;
            }
            into.push(entry.clone());
        }
    }

    /// Adds entries, which must follow the last one.
    pub(super) fn append(&mut self, entries: &[Entry]) -> io::Result<()> {
        for entry in entries {
            // The very first entry may stand anywhere: a log can begin after a snapshot.
            if self.last.is_some() && entry.log_id.index != end(self.last.as_ref()) {
                let message = format!("entry {} does not follow {:?}", entry.log_id, self.last);
                return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
            }
            if self.last.is_none() {
                self.start = entry.log_id.index;
            }
            self.payload_bytes += payload_bytes(entry);
            self.last = Some(entry.log_id);
            self.entries.push_back(entry.clone());
        }
        Ok(())
    }

    /// Forgets all entries after `last`.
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

    /// Forgets all entries up to `upto`.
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

    /// Notes that all entries below `written_end` are in the engine, and lets the oldest go.
    pub(super) fn written(&mut self, written_end: u64) {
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

/// The index after `id`.
pub(super) fn end(id: Option<&LogId>) -> u64 {
    id.map_or(0, |id| id.index + 1)
}

/// How much memory an entry weighs, roughly.
pub(super) fn payload_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Blank => 0,
        EntryPayload::Normal(payload) => payload.0.len(),
        EntryPayload::Membership(members) => 256 * members.nodes().count(),
    }
}
