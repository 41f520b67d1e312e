//! Group commit: writes all waiting appends as one chunk.

use barque_context::MasterContext;
use barque_service_kit::transact;
use parking_lot::Mutex;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::block::{BLOCK_BYTES, Builder, FILTER_BYTES_MAX, FILTER_BYTES_PER_KEY, INFO_BYTES};
use crate::index::{INDEX_BYTES_MAX, Index, ROW_BYTES_MAX};
use crate::shares::Shares;
use crate::{ChunkError, Family, Local, Record, blocking, caller, object};

const PARTITION_BYTES_MAX: usize = 300;
const APPEND_BYTES_MAX: usize = 8 << 20;
/// Maximum size of a chunk's records.
const CHUNK_BYTES_MAX: usize = 16 << 20;
/// Maximum size of the records that wait for a chunk.
const QUEUE_BYTES_MAX: usize = 32 << 20;
/// The average time between the chunks of one master and family, which limits their writes to the Raft log.
const CHUNK_INTERVAL: Duration = Duration::from_millis(200);
/// How far chunks may run ahead of that rate, so that occasional appends do not wait.
const BURST: Duration = Duration::from_secs(8);
/// The number of chunks awaiting compaction below which a lone append is not paced, because waiting would group it with
/// nothing. It bounds the cost of such appends to what compaction absorbs.
const UNPACED_BACKLOG_MAX: usize = 1024;
/// The use of a limit at which throttling begins. A full store exceeds it slightly between two evictions.
const THROTTLE_PERCENT: u64 = 125;

struct Append {
    records: Vec<Record>,
    size_bytes: usize,
    /// An upper bound of what the records add to the chunk's row.
    row_bytes: usize,
    outcome: oneshot::Sender<Result<(), ChunkError>>,
}

#[derive(Default)]
struct Queue {
    appends: VecDeque<Append>,
    size_bytes: usize,
    is_draining: bool,
    /// The time up to which written chunks have used the rate.
    paced_until: Option<Instant>,
}

/// The appends of one family on one master. Its task runs only while appends wait, and outlives a cancelled caller.
#[derive(Default)]
pub(crate) struct Writer {
    queue: Mutex<Queue>,
    task: Mutex<JoinSet<()>>,
}

impl Family {
    /// Stores records atomically. When this returns, they are durable and every master can read them.
    ///
    /// # Errors
    ///
    /// Returns [`ChunkError::TooLarge`] above 8 MiB or about 4,000 partitions, and [`ChunkError::Throttled`] if the
    /// master cannot keep up. After any other error, the records may have been stored.
    pub async fn append(
        &'static self,
        master: &MasterContext,
        records: Vec<Record>,
    ) -> Result<(), ChunkError> {
        if records.is_empty() {
            return Ok(());
        }
        let size_bytes = records.iter().map(Record::size_bytes).sum();
        let row_bytes = row_bytes(&records);
        let has_long_partition = records.iter().any(|record| record.partition.len() > PARTITION_BYTES_MAX);
        if size_bytes > APPEND_BYTES_MAX || row_bytes > ROW_BYTES_MAX || has_long_partition {
            return Err(ChunkError::TooLarge);
        }
        let local = Local::of(master, self.name);
        let (outcome, receiver) = oneshot::channel();
        let outcome = match self.enqueue(master, &local, Append { records, size_bytes, row_bytes, outcome }) {
            Ok(()) => receiver.await.unwrap_or(Err(ChunkError::Interrupted)),
            Err(error) => Err(error),
        };
        match outcome {
            Ok(()) => local.appended_bytes.fetch_add(size_bytes as u64, Relaxed),
            Err(_) => local.failed_appends.fetch_add(1, Relaxed),
        };
        outcome
    }

    fn enqueue(
        &'static self,
        master: &MasterContext,
        local: &Arc<Local>,
        append: Append,
    ) -> Result<(), ChunkError> {
        let mut queue = local.writer.queue.lock();
        let mut task = local.writer.task.lock();
        while let Some(ended) = task.try_join_next() {
            if let Err(error) = ended {
                tracing::error!(family = self.name, %error, "the writer of chunks failed; restarting it");
                queue.is_draining = false;
            }
        }
        if !std::mem::replace(&mut queue.is_draining, true) {
            task.spawn(self.drain(master.clone(), Arc::clone(local)));
        }
        if queue.size_bytes + append.size_bytes > QUEUE_BYTES_MAX {
            return Err(ChunkError::Throttled);
        }
        queue.size_bytes += append.size_bytes;
        queue.appends.push_back(append);
        Ok(())
    }

    async fn drain(&'static self, master: MasterContext, local: Arc<Local>) {
        loop {
            let due_at = local.writer.queue.lock().next_chunk_at();
            let Some(due_at) = due_at else { return };
            if due_at > Instant::now() && !self.is_unpaced(&master, &local) {
                sleep_until(due_at).await;
            }
            let mut appends = local.writer.queue.lock().take_chunk();
            self.throttle(&master, &local, &mut appends);
            if appends.is_empty() {
                continue;
            }

            let (records, senders): (Vec<_>, Vec<_>) =
                appends.into_iter().map(|append| (append.records, append.outcome)).unzip();
            let outcome = self.write(&master, records.into_iter().flatten().collect()).await;
            for sender in senders {
                // The caller may have been cancelled.
                let _ = sender.send(outcome.clone());
            }
        }
    }

    /// Returns whether one append waits, and compaction can absorb another chunk.
    fn is_unpaced(&'static self, master: &MasterContext, local: &Local) -> bool {
        let backlog =
            || Index::load(master, self.name).entries.iter().filter(|entry| entry.chunk.level == 0).count();
        let is_alone = local.writer.queue.lock().appends.len() == 1;
        is_alone && backlog() < UNPACED_BACKLOG_MAX
    }

    /// Rejects the appends to the largest partitions while eviction is not keeping up.
    fn throttle(&'static self, master: &MasterContext, local: &Local, appends: &mut Vec<Append>) {
        let index = Index::load(master, self.name);
        let Some(shares) = Shares::beyond(&index.entries, local.budget_bytes(), THROTTLE_PERCENT) else {
            return;
        };

        // New partitions have no share yet, and must not fill the store while eviction fails.
        let is_overrun = index.stored_bytes() / 2 > local.budget_bytes().max(INDEX_BYTES_MAX);
        let is_excessive = |append: &mut Append| {
            is_overrun || append.records.iter().any(|record| shares.is_excessive(&record.partition))
        };
        for append in appends.extract_if(.., is_excessive) {
            // The caller may have been cancelled.
            let _ = append.outcome.send(Err(ChunkError::Throttled));
        }
    }

    async fn write(&'static self, master: &MasterContext, records: Vec<Record>) -> Result<(), ChunkError> {
        let index = Index::load(master, self.name);
        // The leader normally evicts long before this.
        if index.index_bytes() / 2 > INDEX_BYTES_MAX {
            return Err(ChunkError::Throttled);
        }

        // Without a store, compressing the records would be wasted.
        master.blobs()?;

        let owned = master.clone();
        let builder = blocking(move || {
            let mut builder = Builder::default();
            builder.add(self.name, owned.sealer()?, records)?;
            Ok(builder)
        });
        let chunk = object::write(master, self.name, &index, builder.await?).await?;
        Ok(transact(master, &caller(), |tx| tx.put(&chunk)).await?)
    }
}

impl Queue {
    /// Reserves the time of the next chunk, or ends draining if no append waits.
    fn next_chunk_at(&mut self) -> Option<Instant> {
        if self.appends.is_empty() {
            self.is_draining = false;
            return None;
        }
        let now = Instant::now();
        let paced_until = self.paced_until.map_or(now, |until| until.max(now));
        // Unpaced chunks must not leave a debt that delays later ones by more than one interval.
        self.paced_until = Some(paced_until.min(now + BURST) + CHUNK_INTERVAL);
        Some(now + (paced_until - now).saturating_sub(BURST))
    }

    /// Removes the oldest appends that fit in one chunk.
    fn take_chunk(&mut self) -> Vec<Append> {
        let mut size_bytes = 0;
        let mut row_bytes = 0;
        let fitting = self.appends.iter().take_while(|append| {
            size_bytes += append.size_bytes;
            row_bytes += append.row_bytes;
            size_bytes <= CHUNK_BYTES_MAX && row_bytes <= ROW_BYTES_MAX
        });
        let count = fitting.count();
        let appends: Vec<Append> = self.appends.drain(..count).collect();
        self.size_bytes -= appends.iter().map(|append| append.size_bytes).sum::<usize>();
        appends
    }
}

fn row_bytes(records: &[Record]) -> usize {
    let groups: BTreeSet<_> = records.iter().map(Record::group).collect();
    let full_blocks = records.iter().map(Record::size_bytes).sum::<usize>() / BLOCK_BYTES;
    let filter_bytes = (records.len() * FILTER_BYTES_PER_KEY).min(groups.len() * FILTER_BYTES_MAX);
    let group_bytes: usize = groups.iter().map(|(partition, _)| partition.len() + INFO_BYTES).sum();
    group_bytes + filter_bytes + full_blocks * (PARTITION_BYTES_MAX + INFO_BYTES + FILTER_BYTES_MAX)
}
