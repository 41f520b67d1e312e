//! The thread that owns the archive's record store. Its failures do not affect the rest of the master.

mod calls;
mod events;

use super::event_formatter::EventFormatter;
use super::key::{self, FIRST, LAST};
use super::observed::ObservedEntry;
use super::{ArchiveLimits, ArchivePage, ArchiveSearch, JOBS_MAX, PastEventPage, PastEventSearch};
use crate::clock::RetentionClock;
use barque_model::{AuditHead, AuditRecord, ChainedRecord, ClusterName, PastEvent, Task, Timestamp};
use barque_model_codec::{FromProto, ToProto};
use barque_records::{Record, Records, Series};
use barque_seal::Sealer;
use prost::Message;
use std::io;
use std::mem;
use std::ops::{Range, RangeInclusive};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TryRecvError};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

const CACHE_BYTES: u64 = 16 * 1024 * 1024;
/// Interval for expiring old records while nothing is being written.
const TRIM_INTERVAL: Duration = Duration::from_secs(60);
/// Number of polls for which writes wait to be batched. A write wakes all of sled's threads and costs more
/// than many polls.
const BATCH_POLLS: usize = 10;
/// Interval between polls, which bounds the added latency of a query.
const BATCH_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Retry backoff after a failure that an immediate retry would not fix.
const RETRY_BACKOFF: Duration = Duration::from_secs(60);
/// A master that has just stopped in this process may still hold the lock. Each attempt waits a few seconds.
const OPEN_ATTEMPTS: u32 = 10;
/// Number of records per read.
const CHUNK: usize = 256;
/// Maximum records scanned by one search, so that other jobs are not starved. The caller continues with the
/// next page.
const SEARCHED_MAX: usize = 20_000;
/// Maximum tasks returned for an ID prefix, enough to show that it is ambiguous.
const FOUND_MAX: usize = 16;

pub(super) type Reply<T> = oneshot::Sender<io::Result<T>>;

/// A request to the archive thread.
pub(super) enum Job {
    AddTasks(Vec<Arc<Task>>),
    AddEvents(Vec<ObservedEntry>),
    Sync(SyncSender<bool>),
    Search(ArchiveSearch, Reply<ArchivePage>),
    Find(ClusterName, RangeInclusive<u128>, Reply<Vec<Arc<Task>>>),
    SearchEvents(PastEventSearch, Reply<PastEventPage>),
    AddCalls(AuditHead, Vec<AuditRecord>),
    Calls(u64, usize, Reply<Vec<ChainedRecord>>),
}

impl Job {
    /// Returns whether the job only writes and has no caller waiting for it.
    const fn is_write(&self) -> bool {
        matches!(self, Self::AddTasks(_) | Self::AddEvents(_) | Self::AddCalls(..))
    }
}

/// Writes that are batched together.
#[derive(Default)]
struct WriteBatch {
    tasks: Vec<Arc<Task>>,
    entries: Vec<ObservedEntry>,
    calls: Vec<ChainedRecord>,
}

/// Collects the next batch of jobs. Writes wait for more jobs, unless a caller is waiting for a response.
fn collect_jobs(first: Job, jobs: &Receiver<Job>) -> Vec<Job> {
    let mut batch = vec![first];
    for _ in 0..BATCH_POLLS {
        if batch.len() >= JOBS_MAX || !batch.iter().all(Job::is_write) {
            break;
        }
        std::thread::sleep(BATCH_POLL_INTERVAL);
        loop {
            match jobs.try_recv() {
                Ok(job) => batch.push(job),
                Err(TryRecvError::Empty) => break,
                Err(TryRecvError::Disconnected) => return batch,
            }
        }
    }
    batch
}

pub(super) struct ArchiveWriter {
    dir: PathBuf,
    limits: ArchiveLimits,
    queued: Arc<AtomicUsize>,
    formatter: EventFormatter,
    sealer: Sealer,
    store: Option<Store>,
    /// Earliest time of the next attempt after a failure.
    retry_at: Option<Instant>,
    ageing: RetentionClock,
}

struct Store {
    records: Records,
    /// Number of archived tasks.
    count: usize,
    events: Series,
    /// Index of the newest entry whose events are archived. Used to skip entries that are reapplied after a
    /// restart.
    last_event_index: u64,
    /// The audit trail.
    calls: Series,
    /// Number of the newest audit record.
    last_call: u64,
    detached: calls::Detached,
}

impl ArchiveWriter {
    pub(super) fn new(dir: PathBuf, limits: ArchiveLimits, queued: Arc<AtomicUsize>) -> Self {
        Self {
            dir,
            limits,
            queued,
            formatter: EventFormatter::default(),
            sealer: Sealer::default(),
            store: None,
            retry_at: None,
            ageing: RetentionClock::default(),
        }
    }

    /// Encrypts archived records with `sealer`.
    pub(super) fn sealed(self, sealer: Sealer) -> Self {
        Self { sealer, ..self }
    }

    /// Runs until all senders are dropped.
    pub(super) fn run(mut self, jobs: &Receiver<Job>) {
        loop {
            match jobs.recv_timeout(TRIM_INTERVAL) {
                Ok(first) => self.run_jobs(collect_jobs(first, jobs)),
                Err(RecvTimeoutError::Timeout) => self.trim(),
                Err(RecvTimeoutError::Disconnected) => {
                    if let Some(store) = &self.store {
                        // If this fails, the next start recovers the data from the log.
                        let _ = store.records.sync();
                    }
                    return;
                }
            }
        }
    }

    /// Runs jobs in order, combining consecutive writes into one.
    fn run_jobs(&mut self, jobs: Vec<Job>) {
        let mut batch = WriteBatch::default();
        for job in jobs {
            match job {
                Job::AddTasks(tasks) => batch.tasks.extend(tasks),
                Job::AddEvents(entries) => batch.entries.extend(entries),
                Job::AddCalls(before, calls) => batch.calls.extend(before.chain(calls)),
                Job::Sync(done) => {
                    self.write(&mem::take(&mut batch));
                    let synced = self.with_store(|store| store.records.sync());
                    let _ = done.send(synced.is_ok());
                }
                Job::Search(search, reply) => {
                    self.write(&mem::take(&mut batch));
                    let _ = reply.send(self.with_store(|store| store.search(&search)));
                }
                Job::Find(cluster, ids, reply) => {
                    self.write(&mem::take(&mut batch));
                    let _ = reply.send(self.with_store(|store| store.find(&cluster, &ids)));
                }
                Job::SearchEvents(search, reply) => {
                    self.write(&mem::take(&mut batch));
                    let _ = reply.send(self.with_store(|store| store.search_events(&search)));
                }
                Job::Calls(number, count_max, reply) => {
                    self.write(&mem::take(&mut batch));
                    let _ = reply.send(self.with_store(|store| store.calls_after(number, count_max)));
                }
            }
        }
        self.write(&batch);
    }

    fn write(&mut self, WriteBatch { tasks, entries, calls }: &WriteBatch) {
        if !tasks.is_empty() {
            self.add_tasks(tasks);
        }
        if !entries.is_empty() {
            self.add_events(entries);
        }
        if !calls.is_empty() {
            self.add_calls(calls);
        }
        if !(tasks.is_empty() && entries.is_empty() && calls.is_empty()) {
            self.trim();
        }
    }

    fn add_tasks(&mut self, tasks: &[Arc<Task>]) {
        let result = self.with_store(|store| store.add_tasks(tasks));
        self.queued.fetch_sub(tasks.len(), Ordering::Relaxed);
        if let Err(error) = result {
            tracing::warn!(%error, count = tasks.len(), "failed to archive stopped tasks; discarding them");
        }
    }

    fn add_events(&mut self, entries: &[ObservedEntry]) {
        let events: Vec<PastEvent> =
            entries.iter().flat_map(|entry| self.formatter.format_entry(entry)).collect();
        let result = self.with_store(|store| store.add_events(&events));
        self.queued.fetch_sub(entries.iter().map(|entry| entry.events.len()).sum(), Ordering::Relaxed);
        if let Err(error) = result {
            tracing::debug!(%error, count = events.len(), "failed to archive events; discarding them");
        }
    }

    fn add_calls(&mut self, calls: &[ChainedRecord]) {
        let result = self.with_store(|store| store.add_calls(calls));
        self.queued.fetch_sub(calls.len(), Ordering::Relaxed);
        if let Err(error) = result {
            tracing::warn!(%error, count = calls.len(), "failed to archive audit records on this master; other masters have them");
        }
    }

    fn trim(&mut self) {
        let limits = self.limits;
        let now = self.ageing.now();
        if let Err(error) = self.with_store(|store| store.trim(limits, now)) {
            tracing::debug!(%error, "failed to trim the archive");
        }
    }

    /// Runs `run_jobs` on the store. If the store is corrupt, quarantines it and retries on a new one.
    fn with_store<T>(&mut self, work: impl Fn(&mut Store) -> io::Result<T>) -> io::Result<T> {
        let outcome = self.open_store().and_then(&work);
        let Err(error) = outcome else { return outcome };
        if self.retry_at.is_some() {
            return Err(error);
        }
        // A full disk or a held lock does not indicate corruption.
        self.store = None;
        if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::WouldBlock) {
            self.retry_at = Some(Instant::now() + RETRY_BACKOFF);
            return Err(error);
        }
        self.quarantine(&error);
        let outcome = self.open_store().and_then(&work);
        if outcome.is_err() {
            self.store = None;
            self.retry_at = Some(Instant::now() + RETRY_BACKOFF);
        }
        outcome
    }

    fn open_store(&mut self) -> io::Result<&mut Store> {
        if self.retry_at.is_some_and(|at| Instant::now() < at) {
            return Err(io::Error::other("the archive failed recently and will be reopened shortly"));
        }
        self.retry_at = None;
        let store = match self.store.take() {
            Some(store) => store,
            None => Store::new(open_with_retries(&self.dir)?.sealed(self.sealer.clone()))?,
        };
        Ok(self.store.insert(store))
    }

    fn quarantine(&self, error: &io::Error) {
        let quarantined = self.dir.with_extension("damaged");
        tracing::warn!(%error, aside = %quarantined.display(), "quarantining the archive and starting a new one");
        // Keep only the latest corrupt archive for diagnosis.
        let _ = std::fs::remove_dir_all(&quarantined);
        if let Err(error) = std::fs::rename(&self.dir, &quarantined) {
            tracing::warn!(%error, "failed to quarantine the archive");
        }
    }
}

fn open_with_retries(dir: &Path) -> io::Result<Records> {
    let mut attempts = 1;
    loop {
        match Records::open(dir, CACHE_BYTES) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock && attempts < OPEN_ATTEMPTS => {
                attempts += 1
            }
            outcome => return outcome,
        }
    }
}

impl Store {
    fn new(records: Records) -> io::Result<Self> {
        let count = records.count(key::for_id(0)..=key::for_id(u128::MAX))?;
        let (events, last_event_index) = events::open(&records)?;
        let (calls, last_call, detached) = calls::open(&records)?;
        Ok(Self { records, count, events, last_event_index, calls, last_call, detached })
    }

    fn add_tasks(&mut self, tasks: &[Arc<Task>]) -> io::Result<()> {
        let mut changes = Vec::with_capacity(tasks.len() * 2);
        let mut added = 0;
        for task in tasks {
            let position = key::task_position(task);
            added += usize::from(self.records.get(&key::for_id(task.id.0))?.is_none());
            changes.push((key::for_task(position), Some(task.to_proto().encode_to_vec())));
            changes.push((key::for_id(task.id.0), Some(position.0.0.to_be_bytes().to_vec())));
        }
        self.records.write(changes)?;
        self.count += added;
        Ok(())
    }

    fn trim(&mut self, limits: ArchiveLimits, now: Timestamp) -> io::Result<()> {
        let kept_ms = u64::try_from(limits.retention.as_millis()).unwrap_or(u64::MAX);
        let oldest = Timestamp(now.0.saturating_sub(kept_ms));
        self.trim_events(limits.events_max, oldest)?;
        self.trim_calls(limits.calls_max, oldest)?;
        let is_old = |key: &[u8]| key::read_task(key).is_some_and(|position| position.0 < oldest);
        loop {
            let excess = self.count.saturating_sub(limits.tasks_max);
            let expired = self.expired_keys(key::for_task(FIRST)..=key::for_task(LAST), excess, is_old)?;
            if expired.is_empty() {
                return Ok(());
            }
            self.count = self.count.saturating_sub(expired.len());
            let ids = expired
                .iter()
                .filter_map(|key| key::read_task(key))
                .map(|position| key::for_id(position.1.0));
            let ids: Vec<Vec<u8>> = ids.collect();
            self.records.write(expired.into_iter().chain(ids).map(|key| (key, None)))?;
        }
    }

    /// Returns the keys of up to one chunk of the oldest records that exceed the count or age limit.
    fn expired_keys(
        &self,
        all: RangeInclusive<Vec<u8>>,
        excess: usize,
        is_old: impl Fn(&[u8]) -> bool,
    ) -> io::Result<Vec<Vec<u8>>> {
        // This runs after every log batch, and usually the first record shows that nothing has expired.
        if excess == 0 && !self.records.first(all.clone(), 1)?.iter().any(|(key, _)| is_old(key)) {
            return Ok(Vec::new());
        }
        let chunk = self.records.first(all, CHUNK)?.into_iter().enumerate();
        let over = chunk.take_while(|(at, (key, _))| *at < excess || is_old(key));
        Ok(over.map(|(_, (key, _))| key).collect())
    }

    fn search(&self, search: &ArchiveSearch) -> io::Result<ArchivePage> {
        let from = key::for_task((search.since, FIRST.1));
        let end = key::for_task(search.before.unwrap_or(LAST));
        let filter = |value: &[u8]| {
            decode_task(value)
                .filter(|task| task.cluster == search.cluster && (search.filter)(task))
                .map(Arc::new)
        };
        let (tasks, next) =
            scan_backwards(|keys| self.records.last(keys, CHUNK), &from, end, search.count_max, filter)?;
        Ok(ArchivePage { tasks, next: next.as_deref().and_then(key::read_task) })
    }

    fn find(&self, cluster: &ClusterName, ids: &RangeInclusive<u128>) -> io::Result<Vec<Arc<Task>>> {
        let known = self.records.first(key::for_id(*ids.start())..=key::for_id(*ids.end()), FOUND_MAX)?;
        let mut tasks = Vec::new();
        for position in known.iter().filter_map(key::read_id) {
            let task = self.records.get(&key::for_task(position))?.as_deref().and_then(decode_task);
            tasks.extend(task.filter(|task| task.cluster == *cluster).map(Arc::new));
        }
        Ok(tasks)
    }
}

/// Scans a range backwards until enough records are found or scanned, and returns them with the key to resume
/// from. `last` returns the last records of a range.
fn scan_backwards<T>(
    last: impl Fn(Range<&[u8]>) -> io::Result<Vec<Record>>,
    from: &[u8],
    mut end: Vec<u8>,
    count_max: usize,
    filter: impl Fn(&[u8]) -> Option<T>,
) -> io::Result<(Vec<T>, Option<Vec<u8>>)> {
    let mut found = Vec::new();
    let mut searched = 0;
    while from < end.as_slice() {
        let chunk = last(from..end.as_slice())?;
        for (key, value) in &chunk {
            searched += 1;
            found.extend(filter(value));
            if found.len() >= count_max || searched >= SEARCHED_MAX {
                return Ok((found, Some(key.clone())));
            }
        }
        let Some((last, _)) = chunk.last() else { break };
        end.clone_from(last);
    }
    Ok((found, None))
}

/// Decodes a task, skipping one written by a later release that cannot be decoded.
fn decode_task(value: &[u8]) -> Option<Task> {
    let task = barque_proto::types::v1::Task::decode(value).ok()?;
    Task::from_proto(task).map_err(|error| tracing::debug!(%error, "failed to decode an archived task")).ok()
}

#[cfg(test)]
mod tests;
