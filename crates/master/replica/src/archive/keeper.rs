//! The thread that owns the archive's records. What breaks here stays here.

mod calls;
mod events;

use super::key::{self, FIRST, LAST};
use super::narrator::Narrator;
use super::seen::SeenEntry;
use super::{ArchiveLimits, ArchivePage, ArchiveSearch, JOBS_MAX, PastEventPage, PastEventSearch};
use crate::clock::Ageing;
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
/// Tasks grow old even when none comes.
const TRIM_EVERY: Duration = Duration::from_secs(60);
/// For so many looks what is to be written waits for more: to write wakes all threads of the records, and costs more than many of these.
const LOOKS: usize = 10;
/// The pause before each. Whoever wants an answer meanwhile waits no longer.
const LOOK: Duration = Duration::from_millis(10);
/// After a failure that begging the disk again would not mend.
const PAUSE: Duration = Duration::from_secs(60);
/// A master that has just ended in this process may hold the records a while; each try waits some seconds itself.
const OPEN_TRIES: u32 = 10;
/// Records read at once.
const CHUNK: usize = 256;
/// Records that one search looks at: the thread has others to serve, and the reader goes on with the next page.
const SEARCHED_MAX: usize = 20_000;
/// Tasks that one beginning of an id may find: enough to see that it is not unique.
const FOUND_MAX: usize = 16;

pub(super) type Answer<T> = oneshot::Sender<io::Result<T>>;

/// What the thread is asked.
pub(super) enum Job {
    Keep(Vec<Arc<Task>>),
    Tell(Vec<SeenEntry>),
    Settle(SyncSender<bool>),
    Search(ArchiveSearch, Answer<ArchivePage>),
    Find(ClusterName, RangeInclusive<u128>, Answer<Vec<Arc<Task>>>),
    SearchEvents(PastEventSearch, Answer<PastEventPage>),
    Chain(AuditHead, Vec<AuditRecord>),
    Calls(u64, usize, Answer<Vec<ChainedRecord>>),
}

impl Job {
    /// Whether there is only something to be written, and nobody waits for it.
    const fn is_news(&self) -> bool {
        matches!(self, Self::Keep(_) | Self::Tell(_) | Self::Chain(..))
    }
}

/// What is to be written together.
#[derive(Default)]
struct News {
    tasks: Vec<Arc<Task>>,
    entries: Vec<SeenEntry>,
    calls: Vec<ChainedRecord>,
}

/// What there is to do now: news waits for more, until somebody waits for an answer.
fn gather(first: Job, jobs: &Receiver<Job>) -> Vec<Job> {
    let mut gathered = vec![first];
    for _ in 0..LOOKS {
        if gathered.len() >= JOBS_MAX || !gathered.iter().all(Job::is_news) {
            break;
        }
        std::thread::sleep(LOOK);
        loop {
            match jobs.try_recv() {
                Ok(job) => gathered.push(job),
                Err(TryRecvError::Empty) => break,
                Err(TryRecvError::Disconnected) => return gathered,
            }
        }
    }
    gathered
}

pub(super) struct Keeper {
    dir: PathBuf,
    limits: ArchiveLimits,
    waiting: Arc<AtomicUsize>,
    narrator: Narrator,
    sealer: Sealer,
    open: Option<Open>,
    /// After a failure: not before then.
    retry_at: Option<Instant>,
    ageing: Ageing,
}

struct Open {
    records: Records,
    /// Tasks in it.
    count: usize,
    events: Series,
    /// Index of the newest entry that was told of: the log is applied again after a restart.
    told_index: u64,
    /// The audit trail.
    calls: Series,
    /// Number of the newest.
    last_call: u64,
}

impl Keeper {
    pub(super) fn new(dir: PathBuf, limits: ArchiveLimits, waiting: Arc<AtomicUsize>) -> Self {
        Self {
            dir,
            limits,
            waiting,
            narrator: Narrator::default(),
            sealer: Sealer::default(),
            open: None,
            retry_at: None,
            ageing: Ageing::default(),
        }
    }

    /// The same, encrypting what it keeps.
    pub(super) fn sealed(self, sealer: Sealer) -> Self {
        Self { sealer, ..self }
    }

    /// Works until nobody can ask any more.
    pub(super) fn run(mut self, jobs: &Receiver<Job>) {
        loop {
            match jobs.recv_timeout(TRIM_EVERY) {
                Ok(first) => self.work(gather(first, jobs)),
                Err(RecvTimeoutError::Timeout) => self.trim(),
                Err(RecvTimeoutError::Disconnected) => {
                    if let Some(open) = &self.open {
                        // Else the next start finds it in the log.
                        let _ = open.records.sync();
                    }
                    return;
                }
            }
        }
    }

    /// Does jobs in their order; but what follows each other and is only to be written is written together.
    fn work(&mut self, jobs: Vec<Job>) {
        let mut news = News::default();
        for job in jobs {
            match job {
                Job::Keep(tasks) => news.tasks.extend(tasks),
                Job::Tell(entries) => news.entries.extend(entries),
                Job::Chain(before, calls) => news.calls.extend(before.chain(calls)),
                Job::Settle(done) => {
                    self.write(&mem::take(&mut news));
                    let settled = self.attempt(|open| open.records.sync());
                    let _ = done.send(settled.is_ok());
                }
                Job::Search(search, answer) => {
                    self.write(&mem::take(&mut news));
                    let _ = answer.send(self.attempt(|open| open.search(&search)));
                }
                Job::Find(cluster, ids, answer) => {
                    self.write(&mem::take(&mut news));
                    let _ = answer.send(self.attempt(|open| open.find(&cluster, &ids)));
                }
                Job::SearchEvents(search, answer) => {
                    self.write(&mem::take(&mut news));
                    let _ = answer.send(self.attempt(|open| open.search_events(&search)));
                }
                Job::Calls(number, count_max, answer) => {
                    self.write(&mem::take(&mut news));
                    let _ = answer.send(self.attempt(|open| open.calls_after(number, count_max)));
                }
            }
        }
        self.write(&news);
    }

    fn write(&mut self, News { tasks, entries, calls }: &News) {
        if !tasks.is_empty() {
            self.keep(tasks);
        }
        if !entries.is_empty() {
            self.tell(entries);
        }
        if !calls.is_empty() {
            self.chain(calls);
        }
        if !(tasks.is_empty() && entries.is_empty() && calls.is_empty()) {
            self.trim();
        }
    }

    fn keep(&mut self, tasks: &[Arc<Task>]) {
        let kept = self.attempt(|open| open.keep(tasks));
        self.waiting.fetch_sub(tasks.len(), Ordering::Relaxed);
        if let Err(error) = kept {
            tracing::warn!(%error, count = tasks.len(), "stopped tasks could not be archived and are forgotten");
        }
    }

    fn tell(&mut self, entries: &[SeenEntry]) {
        let events: Vec<PastEvent> = entries.iter().flat_map(|entry| self.narrator.tell(entry)).collect();
        let told = self.attempt(|open| open.keep_events(&events));
        self.waiting.fetch_sub(entries.iter().map(|entry| entry.events.len()).sum(), Ordering::Relaxed);
        if let Err(error) = told {
            tracing::debug!(%error, count = events.len(), "past events could not be archived and are forgotten");
        }
    }

    fn chain(&mut self, calls: &[ChainedRecord]) {
        let kept = self.attempt(|open| open.keep_calls(calls));
        self.waiting.fetch_sub(calls.len(), Ordering::Relaxed);
        if let Err(error) = kept {
            tracing::warn!(%error, count = calls.len(), "calls of the audit trail could not be archived here; other masters have them");
        }
    }

    fn trim(&mut self) {
        let (limits, now) = (self.limits, self.ageing.now());
        if let Err(error) = self.attempt(|open| open.trim(limits, now)) {
            tracing::debug!(%error, "the archive cannot be trimmed now");
        }
    }

    /// Does something with the records. If they are damaged it is done with new ones.
    fn attempt<T>(&mut self, work: impl Fn(&mut Open) -> io::Result<T>) -> io::Result<T> {
        let outcome = self.opened().and_then(&work);
        let Err(error) = outcome else { return outcome };
        if self.retry_at.is_some() {
            return Err(error);
        }
        // Where the disk is full or somebody else is in there, what is on it is sound.
        self.open = None;
        if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::WouldBlock) {
            self.retry_at = Some(Instant::now() + PAUSE);
            return Err(error);
        }
        self.put_aside(&error);
        let outcome = self.opened().and_then(&work);
        if outcome.is_err() {
            self.open = None;
            self.retry_at = Some(Instant::now() + PAUSE);
        }
        outcome
    }

    fn opened(&mut self) -> io::Result<&mut Open> {
        if self.retry_at.is_some_and(|at| Instant::now() < at) {
            return Err(io::Error::other("it failed a moment ago and is tried again soon"));
        }
        self.retry_at = None;
        let open = match self.open.take() {
            Some(open) => open,
            None => Open::new(open_patiently(&self.dir)?.sealed(self.sealer.clone()))?,
        };
        Ok(self.open.insert(open))
    }

    fn put_aside(&self, error: &io::Error) {
        let aside = self.dir.with_extension("damaged");
        tracing::warn!(%error, aside = %aside.display(), "the archive of stopped tasks is put aside and begun anew");
        // Only the last one is of use to somebody who wants to know why.
        let _ = std::fs::remove_dir_all(&aside);
        if let Err(error) = std::fs::rename(&self.dir, &aside) {
            tracing::warn!(%error, "the archive cannot be put aside");
        }
    }
}

fn open_patiently(dir: &Path) -> io::Result<Records> {
    let mut tries = 1;
    loop {
        match Records::open(dir, CACHE_BYTES) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock && tries < OPEN_TRIES => tries += 1,
            outcome => return outcome,
        }
    }
}

impl Open {
    fn new(records: Records) -> io::Result<Self> {
        let count = records.count(key::of_id(0)..=key::of_id(u128::MAX))?;
        let (events, told_index) = events::open(&records)?;
        let (calls, last_call) = calls::open(&records)?;
        Ok(Self { records, count, events, told_index, calls, last_call })
    }

    fn keep(&mut self, tasks: &[Arc<Task>]) -> io::Result<()> {
        let mut changes = Vec::with_capacity(tasks.len() * 2);
        let mut added = 0;
        for task in tasks {
            let place = key::place(task);
            added += usize::from(self.records.get(&key::of_id(task.id.0))?.is_none());
            changes.push((key::of_place(place), Some(task.to_proto().encode_to_vec())));
            changes.push((key::of_id(task.id.0), Some(place.0.0.to_be_bytes().to_vec())));
        }
        self.records.write(changes)?;
        self.count += added;
        Ok(())
    }

    fn trim(&mut self, limits: ArchiveLimits, now: Timestamp) -> io::Result<()> {
        let kept_ms = u64::try_from(limits.kept.as_millis()).unwrap_or(u64::MAX);
        let oldest = Timestamp(now.0.saturating_sub(kept_ms));
        self.trim_events(limits.events_max, oldest)?;
        self.trim_calls(limits.calls_max, oldest)?;
        let is_old = |key: &[u8]| key::read_place(key).is_some_and(|place| place.0 < oldest);
        loop {
            let excess = self.count.saturating_sub(limits.tasks_max);
            let over = self.over(key::of_place(FIRST)..=key::of_place(LAST), excess, is_old)?;
            if over.is_empty() {
                return Ok(());
            }
            self.count = self.count.saturating_sub(over.len());
            let ids = over.iter().filter_map(|key| key::read_place(key)).map(|place| key::of_id(place.1.0));
            let ids: Vec<Vec<u8>> = ids.collect();
            self.records.write(over.into_iter().chain(ids).map(|key| (key, None)))?;
        }
    }

    /// Keys of the oldest records of a range that are too many or too old; a chunk of them at most.
    fn over(
        &self,
        all: RangeInclusive<Vec<u8>>,
        excess: usize,
        is_old: impl Fn(&[u8]) -> bool,
    ) -> io::Result<Vec<Vec<u8>>> {
        // This is asked after every batch of the log, and mostly the first record shows that nothing is over.
        if excess == 0 && !self.records.first(all.clone(), 1)?.iter().any(|(key, _)| is_old(key)) {
            return Ok(Vec::new());
        }
        let chunk = self.records.first(all, CHUNK)?.into_iter().enumerate();
        let over = chunk.take_while(|(at, (key, _))| *at < excess || is_old(key));
        Ok(over.map(|(_, (key, _))| key).collect())
    }

    fn search(&self, search: &ArchiveSearch) -> io::Result<ArchivePage> {
        let (from, end) =
            (key::of_place((search.since, FIRST.1)), key::of_place(search.before.unwrap_or(LAST)));
        let wanted = |value: &[u8]| {
            read(value).filter(|task| task.cluster == search.cluster && (search.wanted)(task)).map(Arc::new)
        };
        let (tasks, next) =
            descend(|keys| self.records.last(keys, CHUNK), &from, end, search.count_max, wanted)?;
        Ok(ArchivePage { tasks, next: next.as_deref().and_then(key::read_place) })
    }

    fn find(&self, cluster: &ClusterName, ids: &RangeInclusive<u128>) -> io::Result<Vec<Arc<Task>>> {
        let known = self.records.first(key::of_id(*ids.start())..=key::of_id(*ids.end()), FOUND_MAX)?;
        let mut tasks = Vec::new();
        for place in known.iter().filter_map(key::read_id) {
            let task = self.records.get(&key::of_place(place))?.as_deref().and_then(read);
            tasks.extend(task.filter(|task| task.cluster == *cluster).map(Arc::new));
        }
        Ok(tasks)
    }
}

/// Goes from the end of a range to its beginning, until enough was found or looked at. Says where to go on. `last` gives
/// the last records of a range.
fn descend<T>(
    last: impl Fn(Range<&[u8]>) -> io::Result<Vec<Record>>,
    from: &[u8],
    mut end: Vec<u8>,
    count_max: usize,
    wanted: impl Fn(&[u8]) -> Option<T>,
) -> io::Result<(Vec<T>, Option<Vec<u8>>)> {
    let (mut found, mut searched) = (Vec::new(), 0);
    while from < end.as_slice() {
        let chunk = last(from..end.as_slice())?;
        for (key, value) in &chunk {
            searched += 1;
            found.extend(wanted(value));
            if found.len() >= count_max || searched >= SEARCHED_MAX {
                return Ok((found, Some(key.clone())));
            }
        }
        let Some((last, _)) = chunk.last() else { break };
        end.clone_from(last);
    }
    Ok((found, None))
}

/// A record of a later release may not be readable any more; the others are.
fn read(value: &[u8]) -> Option<Task> {
    let task = barque_proto::types::v1::Task::decode(value).ok()?;
    Task::from_proto(task).map_err(|error| tracing::debug!(%error, "an archived task cannot be read")).ok()
}

#[cfg(test)]
mod tests;
