//! The archive: stopped tasks that have left the state, what happened, in words, and the calls of the audit trail. Each master
//! keeps it for itself, beside the log.
//!
//! ```text
//! apply --tasks that are forgotten, entries as they were seen--> queue --> a thread --> records on disk
//! ```
//!
//! **Invariants**
//! - It is never in the log's path: apply hands over and goes on, whatever becomes of it.
//! - No task and no event is missing because this master ended between the two. What is not on the disk yet is in the log after the
//!   newest snapshot, which the next start applies again; and before a snapshot is written, the archive is synced. A task
//!   that is archived twice is one: its key is when it stopped and its id. Events are told once for each index.
//! - A broken archive is put aside and begun anew, with a warning. What is lost then is history, never state.
//! - Age, count, and what waits to be written are bounded.
//!
//! A master that was away for so long that it got a snapshot instead of the log lacks the tasks that came and went
//! meanwhile, and the events. Another master has them.

mod keeper;
mod key;
mod narrator;
mod seen;

pub(crate) use seen::SeenEntry;

use barque_model::{AuditHead, AuditRecord, ChainedRecord, ClusterName, PastEvent, Task, TaskId, Timestamp};
use barque_seal::Sealer;
use keeper::{Job, Keeper};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;
use tokio::sync::oneshot;

/// Jobs that may wait for the archive's thread.
const JOBS_MAX: usize = 4096;
/// Tasks and events that may wait to be written: some hundred megabytes at the very most, should the disk hang.
const WAITING_MAX: usize = 100_000;
/// How long a snapshot waits for the archive. It is written beside everything else, so this delays nobody.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a reader waits.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// How much the archive keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ArchiveLimits {
    /// How long after a task has stopped.
    pub kept: Duration,
    /// How many tasks at the most, the oldest go first. A task takes about a kilobyte.
    pub tasks_max: usize,
    /// How many events at the most, the oldest go first. An event takes about 300 bytes.
    pub events_max: usize,
    /// How many calls of the audit trail at the most, the oldest go first. A call takes about 300 bytes.
    pub calls_max: usize,
}

impl Default for ArchiveLimits {
    fn default() -> Self {
        Self {
            kept: Duration::from_secs(30 * 24 * 60 * 60),
            tasks_max: 250_000,
            events_max: 250_000,
            calls_max: 250_000,
        }
    }
}

/// What to look for.
pub struct ArchiveSearch {
    /// Only tasks of this cluster.
    pub cluster: ClusterName,
    /// Only those that stopped then or later.
    pub since: Timestamp,
    /// Only those that stopped before this task, in the order of time and id.
    pub before: Option<(Timestamp, TaskId)>,
    /// At most so many.
    pub count_max: usize,
    /// Only those that this accepts.
    pub wanted: Box<dyn Fn(&Task) -> bool + Send>,
}

/// What was found, those that stopped last first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ArchivePage {
    /// The tasks; perhaps fewer than asked for even if there are more.
    pub tasks: Vec<Arc<Task>>,
    /// Where to go on; `None` if that was all.
    pub next: Option<(Timestamp, TaskId)>,
}

/// Which events to look for.
pub struct PastEventSearch {
    /// Only those that happened then or later.
    pub since: Timestamp,
    /// Only those before this one: when it happened, the index of its entry and its ordinal there.
    pub before: Option<(Timestamp, u64, u32)>,
    /// At most so many.
    pub count_max: usize,
    /// Only those that this accepts.
    pub wanted: Box<dyn Fn(&PastEvent) -> bool + Send>,
}

/// What was found, the newest first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PastEventPage {
    /// The events; perhaps fewer than asked for even if there are more.
    pub events: Vec<PastEvent>,
    /// Where to go on; `None` if that was all.
    pub next: Option<(Timestamp, u64, u32)>,
}

/// The archive cannot answer now. Another master may.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the archive of this master cannot be read now ({0}): ask another master")]
pub struct ArchiveError(String);

/// A handle on the archive of this master. Cheap to clone; the thread ends with the last one.
#[derive(Debug, Clone)]
pub struct Archive {
    jobs: SyncSender<Job>,
    waiting: Arc<AtomicUsize>,
    /// Whether it was said that it does not keep up.
    is_behind: Arc<AtomicBool>,
}

impl Archive {
    /// Starts the archive in this directory. Opening it happens beside; a master never waits for it.
    pub(crate) fn start(dir: PathBuf, limits: ArchiveLimits, sealer: Sealer) -> std::io::Result<Self> {
        let (jobs, receiver) = sync_channel(JOBS_MAX);
        let waiting = Arc::new(AtomicUsize::new(0));
        let keeper = Keeper::new(dir, limits, Arc::clone(&waiting)).sealed(sealer);
        std::thread::Builder::new().name("archive".to_owned()).spawn(move || keeper.run(&receiver))?;
        Ok(Self { jobs, waiting, is_behind: Arc::default() })
    }

    /// Takes tasks that have left the state. Never waits: if the archive does not keep up at all, they are dropped.
    pub(crate) fn keep(&self, tasks: Vec<Arc<Task>>) {
        self.hand_over(tasks.len(), Job::Keep(tasks));
    }

    /// Takes what was seen of entries, in their order. Never waits either.
    pub(crate) fn tell(&self, entries: Vec<SeenEntry>) {
        self.hand_over(entries.iter().map(|entry| entry.events.len()).sum(), Job::Tell(entries));
    }

    /// Takes calls of the audit trail, which end `before` until then.
    pub(crate) fn chain(&self, before: AuditHead, calls: Vec<AuditRecord>) {
        self.hand_over(calls.len(), Job::Chain(before, calls));
    }

    fn hand_over(&self, count: usize, job: Job) {
        let waiting = self.waiting.fetch_add(count, Ordering::Relaxed);
        if waiting + count > WAITING_MAX || self.jobs.try_send(job).is_err() {
            self.waiting.fetch_sub(count, Ordering::Relaxed);
            if !self.is_behind.swap(true, Ordering::Relaxed) {
                tracing::warn!("the archive does not keep up: until it does, history is forgotten for good");
            }
        } else if waiting == 0 {
            self.is_behind.store(false, Ordering::Relaxed);
        }
    }

    /// Waits until all that was kept before is on the disk, for a bounded time. Blocks.
    pub(crate) fn settle(&self) {
        let (done, settled) = sync_channel(1);
        let asked = self.jobs.try_send(Job::Settle(done)).is_ok();
        if !asked || settled.recv_timeout(SETTLE_TIMEOUT) != Ok(true) {
            tracing::warn!("a snapshot did not wait for the archive: it may lack some history after a crash");
        }
    }

    /// One page of the tasks that are archived here.
    ///
    /// # Errors
    /// If the archive is broken or busy.
    pub async fn search(&self, search: ArchiveSearch) -> Result<ArchivePage, ArchiveError> {
        self.ask(|answer| Job::Search(search, answer)).await
    }

    /// Archived tasks of a cluster whose ids are in a range; a few at the most.
    ///
    /// # Errors
    /// If the archive is broken or busy.
    pub async fn find(
        &self,
        cluster: ClusterName,
        ids: RangeInclusive<u128>,
    ) -> Result<Vec<Arc<Task>>, ArchiveError> {
        self.ask(|answer| Job::Find(cluster, ids, answer)).await
    }

    /// One page of what happened.
    ///
    /// # Errors
    /// If the archive is broken or busy.
    pub async fn search_events(&self, search: PastEventSearch) -> Result<PastEventPage, ArchiveError> {
        self.ask(|answer| Job::SearchEvents(search, answer)).await
    }

    /// Calls of the audit trail after the one of this number, in order. Everything applied before the call is there.
    ///
    /// # Errors
    /// If the archive is broken or busy.
    pub async fn calls_after(
        &self,
        number: u64,
        count_max: usize,
    ) -> Result<Vec<ChainedRecord>, ArchiveError> {
        self.ask(|answer| Job::Calls(number, count_max, answer)).await
    }

    async fn ask<T>(&self, job: impl FnOnce(keeper::Answer<T>) -> Job) -> Result<T, ArchiveError> {
        let (answer, answered) = oneshot::channel();
        self.jobs.try_send(job(answer)).map_err(|_| ArchiveError("it is busy".to_owned()))?;
        match tokio::time::timeout(READ_TIMEOUT, answered).await {
            Ok(Ok(answer)) => answer.map_err(|error| ArchiveError(error.to_string())),
            Ok(Err(_)) | Err(_) => Err(ArchiveError("it does not answer".to_owned())),
        }
    }
}
