//! The state machine behind openraft's trait: applied by a worker of its own, durable as log and snapshot.

mod thread;

use crate::error::Halt;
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

/// Apply takes no more entries at once than this, so that watchers are woken and the thread stays responsive.
const BATCH_ENTRIES_MAX: usize = 512;

/// Writes the state that was captured; again, if the disk had no room for it.
pub type Encode = Box<dyn Fn(&mut dyn Write) -> io::Result<()> + Send>;

/// Between two tries to write a snapshot where there is no room. The log keeps its entries meanwhile.
const FULL_PAUSE: Duration = Duration::from_secs(1);

/// What is replicated. Lives on one thread, which alone calls it.
pub trait Machine: Send + 'static {
    /// Applies one committed payload. An error stops the node.
    fn apply(&mut self, log_id: &LogId, payload: &Bytes) -> Result<(), Halt>;

    /// Called after a batch, or a restore, with the last applied entry, whatever its kind.
    fn batch_applied(&mut self, last: &LogId);

    /// Captures the state at once; the returned closure writes it on another thread.
    fn capture(&self) -> Encode;

    /// Replaces the state by one that was captured when `last_applied` was the last applied index.
    fn restore(&mut self, last_applied: u64, reader: &mut dyn Read) -> Result<(), Halt>;
}

/// How far the machine is.
#[derive(Clone, Debug, Default)]
struct Position {
    last_applied: Option<LogId>,
    membership: StoredMembership,
}

/// A [`Machine`] as openraft wants it.
pub struct DurableMachine {
    owner: Worker<Job>,
    position: Arc<RwLock<Position>>,
    snapshots: Arc<SnapshotStore>,
    workers: Arc<dyn Workers>,
}

impl DurableMachine {
    /// Starts the machine's worker. The state comes back when openraft installs the current snapshot.
    pub(crate) fn start<M: Machine>(
        machine: M,
        snapshots: Arc<SnapshotStore>,
        workers: Arc<dyn Workers>,
    ) -> io::Result<Self> {
        let position = Arc::new(RwLock::new(Position::default()));
        let owner = thread::start(workers.as_ref(), machine, Arc::clone(&position))?;
        Ok(Self { owner, position, snapshots, workers })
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
            let applied = self.owner.call(|done| Job::Apply(entries, done)).await?;
            for responder in applied {
                responder.send(Applied);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        let captured = Mutex::new(Some(self.owner.call(Job::Capture).await));
        Builder { captured, snapshots: Arc::clone(&self.snapshots), workers: Arc::clone(&self.workers) }
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMeta,
        snapshot: SnapshotFile,
    ) -> Result<(), io::Error> {
        let snapshots = Arc::clone(&self.snapshots);
        let snapshot = self.workers.blocking(move || snapshots.adopt(snapshot)).await??;
        self.owner.call(|done| Job::Restore(snapshot, done)).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<RaftSnapshot>, io::Error> {
        Ok(self.snapshots.current().map(described))
    }
}

/// Writes one snapshot.
pub struct Builder {
    /// Taken by the one build; the lock is for openraft, which wants its builders `Sync`.
    captured: Mutex<Option<io::Result<(SnapshotMeta, Encode)>>>,
    snapshots: Arc<SnapshotStore>,
    workers: Arc<dyn Workers>,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> Result<RaftSnapshot, io::Error> {
        let captured =
            self.captured.get_mut().take().unwrap_or_else(|| Err(io::Error::other("a builder builds once")));
        let (meta, mut encode) = captured?;
        loop {
            let (snapshots, about) = (Arc::clone(&self.snapshots), meta.clone());
            let written = self.workers.blocking_behind(move || (snapshots.write(&about, &encode), encode));
            let (written, again) = written.await?;
            match written {
                Err(error) if is_full(&error) => {
                    tracing::warn!(%error, "no room for a snapshot: it is written when there is some");
                    self.snapshots.release_reserve();
                    encode = again;
                    tokio::time::sleep(FULL_PAUSE).await;
                }
                written => return written.map(described),
            }
        }
    }
}

type RaftSnapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotFile>;

fn described(snapshot: SnapshotFile) -> RaftSnapshot {
    Snapshot { meta: snapshot.meta().clone(), snapshot }
}
