//! Implements openraft's state machine trait. A dedicated worker applies entries; the log and snapshots
//! provide durability.

mod thread;
mod usage;

use crate::error::Halt;
use crate::log::payload_bytes;
use crate::snapshot::{SnapshotFile, SnapshotStore};
use crate::space::is_full;
use crate::types::{Applied, LogId, SnapshotMeta, StoredMembership, TypeConfig};
use crate::worker::{Worker, Workers};
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine, Snapshot};
use parking_lot::{Mutex, RwLock};
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;
use thread::Job;
use tokio::sync::watch;
pub use usage::Usage;
use usage::{Counted, ENTRY_OVERHEAD_BYTES};

/// Maximum entries per apply batch, so that watchers are woken regularly and the thread stays responsive.
const BATCH_ENTRIES_MAX: usize = 512;

/// Writes a captured state. It is called again if the disk was full.
pub type Encode = Box<dyn Fn(&mut dyn Write) -> io::Result<()> + Send>;

/// Delay between attempts to write a snapshot to a full disk. The log keeps its entries in the meantime.
const DISK_FULL_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The replicated state machine. It is called from a single thread.
pub trait Machine: Send + 'static {
    /// Applies one committed payload.
    ///
    /// # Errors
    ///
    /// Any error halts the node.
    fn apply(&mut self, log_id: &LogId, payload: &Bytes) -> Result<(), Halt>;

    /// Called after each batch and after a restore, with the last applied entry of any kind.
    fn batch_applied(&mut self, last: &LogId);

    /// Captures the current state. The returned closure writes it on another thread.
    fn capture(&self) -> Encode;

    /// Replaces the state with a snapshot taken at index `last_applied`.
    ///
    /// # Errors
    ///
    /// Any error halts the node.
    fn restore(&mut self, last_applied: u64, reader: &mut dyn Read) -> Result<(), Halt>;
}

/// The last applied entry and membership.
#[derive(Clone, Debug, Default)]
struct Position {
    last_applied: Option<LogId>,
    membership: StoredMembership,
}

/// Adapts a [`Machine`] to openraft.
pub struct DurableMachine {
    worker: Worker<Job>,
    position: Arc<RwLock<Position>>,
    snapshots: Arc<SnapshotStore>,
    workers: Arc<dyn Workers>,
    usage: watch::Sender<Usage>,
}

impl DurableMachine {
    /// Starts the apply worker. The state is recovered when openraft installs the current snapshot.
    pub(crate) fn start<M: Machine>(
        machine: M,
        snapshots: Arc<SnapshotStore>,
        workers: Arc<dyn Workers>,
    ) -> io::Result<Self> {
        let position = Arc::new(RwLock::new(Position::default()));
        let worker = thread::start(workers.as_ref(), machine, Arc::clone(&position))?;
        Ok(Self { worker, position, snapshots, workers, usage: watch::Sender::default() })
    }

    /// Subscribes to the sizes of the log and the state.
    pub fn usage(&self) -> watch::Receiver<Usage> {
        self.usage.subscribe()
    }
}

impl RaftStateMachine<TypeConfig> for DurableMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let position = self.position.read().clone();
        Ok((position.last_applied, position.membership))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut batches = entries.ready_chunks(BATCH_ENTRIES_MAX);
        while let Some(batch) = batches.next().await {
            let entries = batch.into_iter().collect::<Result<Vec<_>, _>>()?;
            let bytes: u64 =
                entries.iter().map(|(entry, _)| payload_bytes(entry) as u64 + ENTRY_OVERHEAD_BYTES).sum();
            let applied = self.worker.call(|done| Job::Apply(entries, done)).await?;
            self.usage.send_modify(|usage| usage.log_bytes += bytes);
            for responder in applied {
                responder.send(Applied);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        let captured = Mutex::new(Some(self.worker.call(Job::Capture).await));
        self.usage.send_modify(|usage| usage.log_bytes = 0);
        let snapshots = Arc::clone(&self.snapshots);
        let workers = Arc::clone(&self.workers);
        Builder { captured, snapshots, workers, usage: self.usage.clone() }
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMeta,
        snapshot: SnapshotFile,
    ) -> Result<(), io::Error> {
        let snapshots = Arc::clone(&self.snapshots);
        let snapshot = self.workers.blocking(move || snapshots.install(snapshot)).await??;
        let index = snapshot.meta().last_log_id.map(|last| last.index);
        let state_bytes = self.worker.call(|done| Job::Restore(snapshot, done)).await?;
        self.usage.send_modify(|usage| {
            usage.log_bytes = 0;
            usage.record_snapshot(index, state_bytes);
        });
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<RaftSnapshot>, io::Error> {
        Ok(self.snapshots.current().map(to_raft_snapshot))
    }
}

/// Builds one snapshot.
pub struct Builder {
    /// Consumed by the build. The lock exists only because openraft requires builders to be `Sync`.
    captured: Mutex<Option<io::Result<(SnapshotMeta, Encode)>>>,
    snapshots: Arc<SnapshotStore>,
    workers: Arc<dyn Workers>,
    usage: watch::Sender<Usage>,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> Result<RaftSnapshot, io::Error> {
        let captured = self
            .captured
            .get_mut()
            .take()
            .unwrap_or_else(|| Err(io::Error::other("a snapshot builder can be used only once")));
        let (meta, mut encode) = captured?;
        loop {
            let snapshots = Arc::clone(&self.snapshots);
            let attempt_meta = meta.clone();
            let written = self
                .workers
                .blocking_in_background(move || (write(&snapshots, &attempt_meta, &encode), encode));
            let (written, returned_encode) = written.await?;
            match written {
                Err(error) if is_full(&error) => {
                    tracing::warn!(%error, "the disk is full; retrying the snapshot until space is available");
                    self.snapshots.release_reserve();
                    encode = returned_encode;
                    tokio::time::sleep(DISK_FULL_RETRY_DELAY).await;
                }
                Err(error) => return Err(error),
                Ok((snapshot, state_bytes)) => {
                    self.usage.send_modify(|usage| {
                        usage.built_snapshots += 1;
                        usage.built_bytes += state_bytes;
                        usage.record_snapshot(meta.last_log_id.map(|last| last.index), state_bytes);
                    });
                    return Ok(to_raft_snapshot(snapshot));
                }
            }
        }
    }
}

/// Writes a snapshot. Also returns the uncompressed size of its state.
fn write(snapshots: &SnapshotStore, meta: &SnapshotMeta, encode: &Encode) -> io::Result<(SnapshotFile, u64)> {
    let mut state_bytes = 0;
    let snapshot = snapshots.write(meta, |output| {
        let mut output = Counted::new(output);
        encode(&mut output)?;
        state_bytes = output.bytes;
        Ok(())
    })?;
    Ok((snapshot, state_bytes))
}

type RaftSnapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotFile>;

fn to_raft_snapshot(snapshot: SnapshotFile) -> RaftSnapshot {
    Snapshot { meta: snapshot.meta().clone(), snapshot }
}
