//! The archive of stopped tasks that have left the state, human-readable events, and audit records. Each
//! master keeps its own, outside the Raft log.
//!
//! ```text
//! apply --evicted tasks, observed entries--> queue --> writer thread --> records on disk
//! ```
//!
//! **Invariants**
//! - The archive never blocks the log: apply enqueues the data and continues regardless of the outcome.
//! - A crash loses no task or event. Anything not yet on disk is in the log after the newest snapshot, which
//!   the next start reapplies, and the archive is synced before a snapshot is written. Reapplying is
//!   idempotent: tasks are keyed by stop time and ID, and events are stored once per index.
//! - A corrupt archive is quarantined and replaced, with a warning. This loses history, never state.
//! - Record age, record count and the write queue are bounded.
//!
//! A master that catches up from a snapshot instead of the log lacks the tasks and events of the skipped
//! period. Other masters have them.

mod event_formatter;
mod key;
mod observed;
mod writer;

pub(crate) use observed::ObservedEntry;

use barque_model::{AuditHead, AuditRecord, ChainedRecord, ClusterName, PastEvent, Task, TaskId, Timestamp};
use barque_seal::Sealer;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;
use tokio::sync::oneshot;
use writer::{ArchiveWriter, Job};

/// Capacity of the archive thread's queue.
const JOBS_MAX: usize = 4096;
/// Maximum number of tasks and events waiting to be written: at most a few hundred megabytes if the disk
/// hangs.
const QUEUED_MAX: usize = 100_000;
/// How long a snapshot waits for the archive to sync. Snapshots are written in the background, so this delays
/// no request.
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of a query.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Retention limits of the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ArchiveLimits {
    /// How long records are retained, counted for a task from when it stopped.
    pub retention: Duration,
    /// Maximum number of tasks; the oldest are removed first. A task takes about a kilobyte.
    pub tasks_max: usize,
    /// Maximum number of events; the oldest are removed first. An event takes about 300 bytes.
    pub events_max: usize,
    /// Maximum number of audit records; the oldest are removed first. A record takes about 300 bytes.
    pub calls_max: usize,
}

impl Default for ArchiveLimits {
    fn default() -> Self {
        Self {
            retention: Duration::from_secs(30 * 24 * 60 * 60),
            tasks_max: 250_000,
            events_max: 250_000,
            calls_max: 250_000,
        }
    }
}

/// A query for archived tasks.
pub struct ArchiveSearch {
    /// The cluster to search.
    pub cluster: ClusterName,
    /// Earliest stop time, inclusive.
    pub since: Timestamp,
    /// Exclusive upper bound, as a stop time and task ID.
    pub before: Option<(Timestamp, TaskId)>,
    /// Maximum number of results.
    pub count_max: usize,
    /// Predicate that tasks must satisfy.
    pub filter: Box<dyn Fn(&Task) -> bool + Send>,
}

/// A page of archived tasks, most recently stopped first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ArchivePage {
    /// The tasks. There may be fewer than requested even if more exist.
    pub tasks: Vec<Arc<Task>>,
    /// Cursor for the next page, or `None` after the last page.
    pub next: Option<(Timestamp, TaskId)>,
}

/// A query for past events.
pub struct PastEventSearch {
    /// Earliest event time, inclusive.
    pub since: Timestamp,
    /// Exclusive upper bound, as a time, entry index and ordinal.
    pub before: Option<(Timestamp, u64, u32)>,
    /// Maximum number of results.
    pub count_max: usize,
    /// Predicate that events must satisfy.
    pub filter: Box<dyn Fn(&PastEvent) -> bool + Send>,
}

/// A page of past events, newest first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PastEventPage {
    /// The events. There may be fewer than requested even if more exist.
    pub events: Vec<PastEvent>,
    /// Cursor for the next page, or `None` after the last page.
    pub next: Option<(Timestamp, u64, u32)>,
}

/// The archive is currently unavailable. Another master's may not be.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("failed to read this master's archive ({0}): try another master")]
pub struct ArchiveError(String);

/// A handle to this master's archive. Cheap to clone; the thread exits when the last clone is dropped.
#[derive(Debug, Clone)]
pub struct Archive {
    jobs: SyncSender<Job>,
    queued: Arc<AtomicUsize>,
    /// Whether the warning about falling behind has been logged.
    is_behind: Arc<AtomicBool>,
}

impl Archive {
    /// Starts the archive in `dir`. It opens in the background, so a master never waits for it.
    pub(crate) fn start(dir: PathBuf, limits: ArchiveLimits, sealer: Sealer) -> std::io::Result<Self> {
        let (jobs, receiver) = sync_channel(JOBS_MAX);
        let queued = Arc::new(AtomicUsize::new(0));
        let writer = ArchiveWriter::new(dir, limits, Arc::clone(&queued)).sealed(sealer);
        std::thread::Builder::new().name("archive".to_owned()).spawn(move || writer.run(&receiver))?;
        Ok(Self { jobs, queued, is_behind: Arc::default() })
    }

    /// Queues tasks that have left the state. Never blocks: the tasks are dropped if the queue is full.
    pub(crate) fn add_tasks(&self, tasks: Vec<Arc<Task>>) {
        self.enqueue(tasks.len(), Job::AddTasks(tasks));
    }

    /// Queues the events of applied entries, in order. Never blocks.
    pub(crate) fn add_events(&self, entries: Vec<ObservedEntry>) {
        self.enqueue(entries.iter().map(|entry| entry.events.len()).sum(), Job::AddEvents(entries));
    }

    /// Queues audit records that continue the chain at `before`.
    pub(crate) fn add_calls(&self, before: AuditHead, calls: Vec<AuditRecord>) {
        self.enqueue(calls.len(), Job::AddCalls(before, calls));
    }

    fn enqueue(&self, count: usize, job: Job) {
        let queued = self.queued.fetch_add(count, Ordering::Relaxed);
        if queued + count > QUEUED_MAX || self.jobs.try_send(job).is_err() {
            self.queued.fetch_sub(count, Ordering::Relaxed);
            if !self.is_behind.swap(true, Ordering::Relaxed) {
                tracing::warn!("the archive is falling behind; discarding history until it catches up");
            }
        } else if queued == 0 {
            self.is_behind.store(false, Ordering::Relaxed);
        }
    }

    /// Blocks, with a timeout, until everything queued so far is durable.
    pub(crate) fn sync(&self) {
        let (done, synced) = sync_channel(1);
        let is_queued = self.jobs.try_send(Job::Sync(done)).is_ok();
        if !is_queued || synced.recv_timeout(SYNC_TIMEOUT) != Ok(true) {
            tracing::warn!(
                "failed to sync the archive before a snapshot; some history may be lost after a crash"
            );
        }
    }

    /// Returns one page of archived tasks.
    ///
    /// # Errors
    ///
    /// Returns an error if the archive is unavailable or busy.
    pub async fn search(&self, search: ArchiveSearch) -> Result<ArchivePage, ArchiveError> {
        self.query(|reply| Job::Search(search, reply)).await
    }

    /// Returns a few archived tasks of `cluster` whose IDs are in `ids`.
    ///
    /// # Errors
    ///
    /// Returns an error if the archive is unavailable or busy.
    pub async fn find(
        &self,
        cluster: ClusterName,
        ids: RangeInclusive<u128>,
    ) -> Result<Vec<Arc<Task>>, ArchiveError> {
        self.query(|reply| Job::Find(cluster, ids, reply)).await
    }

    /// Returns one page of past events.
    ///
    /// # Errors
    ///
    /// Returns an error if the archive is unavailable or busy.
    pub async fn search_events(&self, search: PastEventSearch) -> Result<PastEventPage, ArchiveError> {
        self.query(|reply| Job::SearchEvents(search, reply)).await
    }

    /// Returns the audit records after `number`, in order, including everything applied before this call.
    ///
    /// # Errors
    ///
    /// Returns an error if the archive is unavailable or busy.
    pub async fn calls_after(
        &self,
        number: u64,
        count_max: usize,
    ) -> Result<Vec<ChainedRecord>, ArchiveError> {
        self.query(|reply| Job::Calls(number, count_max, reply)).await
    }

    async fn query<T>(&self, job: impl FnOnce(writer::Reply<T>) -> Job) -> Result<T, ArchiveError> {
        let (reply, response) = oneshot::channel();
        self.jobs.try_send(job(reply)).map_err(|_| ArchiveError("the queue is full".to_owned()))?;
        match tokio::time::timeout(READ_TIMEOUT, response).await {
            Ok(Ok(reply)) => reply.map_err(|error| ArchiveError(error.to_string())),
            Ok(Err(_)) | Err(_) => Err(ArchiveError("the request timed out".to_owned())),
        }
    }
}
