//! Reads the log: recent entries from memory, older ones from disk.

use super::Shared;
use super::record;
use super::writer::panic_text;
use crate::space::ReservedDisk;
use crate::types::{Entry, TypeConfig, Vote};
use crate::worker::{Done, Worker, Workers};
use barque_buggify::buggify;
use barque_seal::Sealer;
use futures::{Stream, stream};
use openraft::OptionalSend;
use openraft::storage::RaftLogReader;
use raft_engine::Engine;
use raft_engine::env::FileSystem;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// Maximum payload of one replication request, which keeps messages well below their size limit.
const REQUEST_BYTES_MAX: usize = 2 << 20;
/// Size of one read for apply.
const APPLY_BYTES: usize = 4 << 20;
/// Capacity of the disk reader's queue.
const QUEUE_CAPACITY: usize = 64;

/// A log reader. An entry is visible as soon as `append` returns.
pub struct LogReader<F: FileSystem + 'static = ReservedDisk> {
    shared: Arc<Shared<F>>,
}

impl<F: FileSystem + 'static> LogReader<F> {
    pub(super) fn new(shared: Arc<Shared<F>>) -> Self {
        Self { shared }
    }

    /// Returns the first available entries of `range`, until they exceed `bytes_max`. Returns at least one if
    /// any exists.
    async fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let bytes_max = if buggify!(ReadsOneEntry) { 1 } else { bytes_max };
        loop {
            let mut entries = Vec::new();
            let on_disk = {
                let tail = self.shared.tail.read();
                let range = tail.clip(&range);
                if range.is_empty() {
                    return Ok(entries);
                }
                if tail.memory_start() <= range.start {
                    tail.read(range, bytes_max, &mut entries);
                    return Ok(entries);
                }
                range.start..range.end.min(tail.memory_start())
            };
            match self.read_disk(on_disk.clone(), bytes_max).await {
                Ok(entries) => return Ok(entries),
                // The entries were purged or overwritten during the read, so retry.
                Err(_) if self.shared.tail.read().clip(&on_disk) != on_disk => {}
                Err(error) => return Err(error),
            }
        }
    }

    async fn read_disk(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        self.shared.reader.call(|done| Request { range, bytes_max, done }).await
    }

    async fn read_all(&self, range: Range<u64>) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        let mut next = range.start;
        while next < range.end {
            let part = self.read(next..range.end, APPLY_BYTES).await?;
            let Some(last) = part.last() else { break };
            next = last.log_id.index + 1;
            entries.extend(part);
        }
        Ok(entries)
    }
}

impl<F: FileSystem + 'static> RaftLogReader<TypeConfig> for LogReader<F> {
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = Result<Entry, io::Error>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let range = half_open(&range);
        let reader = Self { shared: Arc::clone(&self.shared) };
        let parts = stream::unfold((reader, range), |(reader, range)| async move {
            if range.is_empty() {
                return None;
            }
            let part = reader.read(range.clone(), APPLY_BYTES).await;
            let next = match &part {
                Ok(entries) => entries.last().map_or(range.end, |last| last.log_id.index + 1),
                Err(_) => range.end,
            };
            let items: Vec<_> = match part {
                Ok(entries) => entries.into_iter().map(Ok).collect(),
                Err(error) => vec![Err(error)],
            };
            Some((stream::iter(items), (reader, next..range.end)))
        });
        futures::StreamExt::flatten(parts)
    }

    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        self.read_all(half_open(&range)).await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.shared.tail.read().vote)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        self.read(start..end, REQUEST_BYTES_MAX).await
    }
}

/// A request to read entries from disk.
pub(super) struct Request {
    range: Range<u64>,
    bytes_max: usize,
    done: Done<Vec<Entry>>,
}

/// Starts the disk reader. Each engine needs its own thread, because raft-engine caches the last block per
/// thread and would mistake it for another engine's block at the same position.
pub(super) fn start<F: FileSystem + 'static>(
    workers: &dyn Workers,
    engine: Arc<Engine<F>>,
    sealer: Sealer,
) -> io::Result<Worker<Request>> {
    Worker::start(workers, "log-reader", QUEUE_CAPACITY, |mut requests| async move {
        while let Some(Request { range, bytes_max, done }) = requests.recv().await {
            let read = || read_engine(&engine, &sealer, range, bytes_max);
            let entries = catch_unwind(AssertUnwindSafe(read));
            // The caller may have been dropped.
            let _ = done.send(entries.unwrap_or_else(|panic| Err(invalid(panic_text(panic.as_ref())))));
        }
    })
}

fn read_engine<F: FileSystem>(
    engine: &Engine<F>,
    sealer: &Sealer,
    range: Range<u64>,
    bytes_max: usize,
) -> io::Result<Vec<Entry>> {
    let mut records = Vec::new();
    engine
        .fetch_entries_to::<record::Record>(
            record::REGION,
            range.start,
            range.end,
            Some(bytes_max),
            &mut records,
        )
        .map_err(|error| invalid(error.to_string()))?;
    records.into_iter().map(|record| record::decode(record, sealer).map_err(invalid)).collect()
}

fn invalid(reason: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

fn half_open(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}
