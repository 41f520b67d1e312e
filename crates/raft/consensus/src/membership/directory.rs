//! The identity of this node's data directory, and whether it entitles the node to stand for election.

use crate::core::Core;
use crate::error::StartError;
use crate::node::Consensus;
use crate::state_machine::StateMachine;
use crate::supervisor::publish_halt;
use barque_storage::types::StoredMembership;
use barque_storage::{DirectoryIdentity, FileSystem, Halt, LogId, LogStore, Storage};
use openraft::async_runtime::watch::WatchReceiver as _;
use parking_lot::Mutex;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::Notify;

/// This node's data directory.
pub(crate) struct Directory {
    pub(super) path: PathBuf,
    /// Updated only after it is durable on disk.
    identity: Mutex<DirectoryIdentity>,
    /// An entry that this node acknowledged but, according to a leader, no longer has.
    lost: Mutex<Option<LogId>>,
    reported: Notify,
}

impl Directory {
    /// Reads the directory's identity, assigning one if it has none.
    pub(crate) async fn open<F: FileSystem>(storage: &Storage<F>, path: &Path) -> Result<Self, StartError> {
        let identity = match storage.log.identity() {
            Some(identity) => identity,
            None if storage.log.is_pristine() && storage.snapshots.current().is_some() => {
                return Err(StartError::LogMissing(path.to_owned()));
            }
            None => {
                // A log without an identity comes from `recover` or from `restore`.
                let identity =
                    DirectoryIdentity { is_established: !storage.log.is_pristine(), ..new_identity() };
                storage.log.save_identity(identity).await?;
                identity
            }
        };
        let identity = Mutex::new(identity);
        Ok(Self { path: path.to_owned(), identity, lost: Mutex::default(), reported: Notify::new() })
    }

    pub(crate) fn identity(&self) -> DirectoryIdentity {
        *self.identity.lock()
    }

    /// Records a leader's report that this directory no longer has an entry that it acknowledged.
    pub(super) fn report_lost(&self, entry: LogId) {
        *self.lost.lock() = Some(entry);
        self.reported.notify_one();
    }

    async fn save<F: FileSystem>(&self, log: &LogStore<F>, identity: DirectoryIdentity) -> io::Result<()> {
        log.save_identity(identity).await?;
        *self.identity.lock() = identity;
        Ok(())
    }
}

fn new_identity() -> DirectoryIdentity {
    DirectoryIdentity { id: rand::random_range(1..=u64::MAX), is_established: false }
}

impl Core {
    /// Returns the newest membership in this node's log.
    pub(crate) fn membership(&self) -> Arc<StoredMembership> {
        Arc::clone(&self.raft.server_metrics().borrow_watched().membership_config)
    }

    /// Returns whether the membership records this node's current data directory. This is false while a new
    /// directory replays memberships that list its predecessor as a voter, possibly the only one.
    pub(crate) fn has_recorded_directory(&self) -> bool {
        let recorded = self.membership().membership().get_node(&self.node_id).map(|node| node.directory_id);
        self.directory.identity().matches(recorded.unwrap_or(0))
    }
}

impl<S: StateMachine> Consensus<S> {
    /// Returns the ID of this node's data directory.
    pub fn directory_id(&self) -> u64 {
        self.core.directory.identity().id
    }

    /// Returns whether the last known committed membership is not joint and lists this node as a voter with
    /// its current data directory.
    pub fn has_vote(&self) -> bool {
        let committed =
            Arc::clone(&self.core.raft.server_metrics().borrow_watched().committed_membership_config);
        let members = committed.membership();
        let id = self.core.node_id;
        matches!(members.get_joint_config().as_slice(), [voters] if voters.contains(&id))
            && members.get_node(&id).is_some_and(|node| node.directory_id == self.directory_id())
    }
}

/// Updates the directory identity, routes and election eligibility on each membership change, until the node
/// shuts down.
pub(crate) async fn maintain<F: FileSystem + 'static>(core: Arc<Core>, log: LogStore<F>) {
    let mut metrics = core.raft.server_metrics();
    loop {
        let committed = Arc::clone(&metrics.borrow_and_update().committed_membership_config);
        core.peers.routes.record(core.membership().membership().nodes());
        if let Err(error) = update_identity(&core, &log, &committed).await {
            return publish_halt(&core.halt, Halt::new(error.to_string()));
        }
        core.raft.runtime_config().elect(core.has_recorded_directory());
        tokio::select! {
            biased;
            changed = metrics.changed() => if changed.is_err() { return },
            () = core.directory.reported.notified() => {}
        }
    }
}

async fn update_identity<F: FileSystem>(
    core: &Core,
    log: &LogStore<F>,
    committed: &StoredMembership,
) -> io::Result<()> {
    let directory = &core.directory;
    let identity = directory.identity();
    let lost = directory.lost.lock().take();
    if log.last() < lost && !core.leadership.borrow().is_local {
        tracing::error!(
            dir = %directory.path.display(),
            "the data directory has lost entries that it acknowledged, as after a restore from an old copy; this master gives up its vote until it has caught up"
        );
        core.raft.runtime_config().elect(false);
        return directory.save(log, new_identity()).await;
    }
    let recorded = committed.membership().get_node(&core.node_id).map(|node| node.directory_id);
    if !identity.is_established && recorded == Some(identity.id) {
        directory.save(log, DirectoryIdentity { is_established: true, ..identity }).await?;
    }
    Ok(())
}
