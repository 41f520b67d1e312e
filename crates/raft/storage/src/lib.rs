//! Barque storage: the Raft log, the vote and the snapshots of one node, on disk, behind openraft's traits.
//!
//! ```text
//! <data_dir>/raft/LOCK        held while a process uses the directory
//! <data_dir>/raft/node.json   which node of which cluster this is; a foreign directory is refused
//! <data_dir>/raft/RESERVE     room that is let go when the disk is full
//! <data_dir>/raft/log/        raft-engine: entries, vote, committed and purged index, identity of the directory
//! <data_dir>/raft/snapshot/   <index>-<term>.snapshot, the two newest; *.damaged were set aside; *.tmp are leftovers
//! <data_dir>/raft-of-<id>/    what was there before a recovery: nobody reads it
//! ```
//!
//! # Invariants
//! - **What is acknowledged is on disk**: openraft learns that entries or a vote are flushed only after an fdatasync
//!   that followed their write. One sync serves all that gathered while the one before it ran.
//! - **A failed write or sync ends the node** ([`Fatal`]) and is never retried. Only a write that found no room waits: it
//!   has written nothing that counts.
//! - **Damage is never read over**: a record that was acknowledged and no longer matches its checksum stops the open
//!   ([`OpenError::Corrupt`]); only a torn record at the very end, which nobody can have been told of, is cut.
//! - A snapshot is read back and checked before it takes its place, and again before it is used.
//! - With a key ([`Storage::open_sealed`]) entries and snapshots are encrypted as they are written. What was written without one is
//!   read on, until snapshots and purges have replaced it. What another master is sent is neither's disk, and under TLS.
//! - Apply runs on its own thread, log writes on another: neither delays a timer of consensus. A simulation brings its own
//!   [`Workers`] and its own disk ([`Storage::open_with`]).
//!
//! # Not here
//! What the payloads mean (`state`, `codec`), who proposes them (`consensus`), keyed data of agents (`agent`'s checkpoint).
//!
//! # Map
//! [`types`] the type configuration | [`wire`] the stored and sent form | `directory` lock and owner | `log` entries and
//! vote | `snapshot` files | [`Beginning`] a directory that begins with a state | `machine` the state machine's worker | `worker` threads | `space` room
//! on the disk | `error`

mod beginning;
mod directory;
mod error;
mod log;
mod machine;
mod snapshot;
mod space;
pub mod types;
pub mod wire;
mod worker;

pub use beginning::Beginning;
pub use directory::Owner;
pub use error::{Fatal, Halt, OpenError};
pub use log::{LogReader, LogStore};
pub use machine::{DurableMachine, Encode, Machine};
/// What a [`LogStore`] can do.
pub use openraft::storage::RaftLogStorage;
/// The file system of the log: implement [`FileSystem`] to put another disk under it.
pub use raft_engine::env::{DefaultFileSystem, FileSystem, Handle, Permission, WriteExt};
pub use snapshot::{IncomingSnapshot, SnapshotFile, SnapshotStore};
pub use space::{Reserve, ReservedDisk, Space};
pub use types::{Applied, DirectoryIdentity, LogId, Node, Payload, TypeConfig};
pub use worker::{Threads, Workers};

use barque_seal::Sealer;
use directory::Directory;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Where to store, and for whom.
#[derive(Clone, Debug)]
pub struct StorageConfig {
    /// The node's data directory; `raft/` is made in it.
    pub data_dir: PathBuf,
    /// This node.
    pub node_id: u64,
    /// Its cluster. A directory of another one is refused.
    pub cluster_id: String,
    /// How long to wait for a process that still holds the directory: a killed one is gone after a moment.
    pub lock_timeout: Duration,
}

/// The open storage of a node.
pub struct Storage<F: FileSystem + 'static = ReservedDisk> {
    /// Log and vote.
    pub log: LogStore<F>,
    /// Snapshots.
    pub snapshots: Arc<SnapshotStore>,
    workers: Arc<dyn Workers>,
}

impl Storage {
    /// Opens or creates the storage. Blocks: checks every entry and the newest snapshot.
    pub fn open(config: &StorageConfig) -> Result<Self, OpenError> {
        Self::open_sealed(config, Sealer::default())
    }

    /// The same, encrypted with the sealer's key, if it has one.
    pub fn open_sealed(config: &StorageConfig, sealer: Sealer) -> Result<Self, OpenError> {
        Self::open_with(config, Arc::new(ReservedDisk::of(&config.data_dir)), sealer, Arc::new(Threads))
    }
}

impl<F: FileSystem + 'static> Storage<F> {
    /// As [`Storage::open`], with the log on any file system.
    pub fn open_on(config: &StorageConfig, file_system: Arc<F>) -> Result<Self, OpenError> {
        Self::open_with(config, file_system, Sealer::default(), Arc::new(Threads))
    }

    /// As [`Storage::open_sealed`], with the log on any file system, and with any workers.
    pub fn open_with(
        config: &StorageConfig,
        file_system: Arc<F>,
        sealer: Sealer,
        workers: Arc<dyn Workers>,
    ) -> Result<Self, OpenError> {
        let StorageConfig { data_dir, node_id, cluster_id, lock_timeout } = config;
        let directory = Arc::new(Directory::open(data_dir, *node_id, cluster_id, *lock_timeout)?);
        let (snapshots, damaged) = SnapshotStore::open(Arc::clone(&directory), cluster_id, sealer.clone())?;
        let log = LogStore::open(Arc::clone(&directory), file_system, sealer, workers.as_ref())?;
        let covered = snapshots.current().and_then(|snapshot| snapshot.meta().last_log_id);
        if let Some(purged) = log.purged()
            && covered.is_none_or(|covered| covered.index < purged.index)
        {
            let present = covered.map_or("there is no snapshot".to_owned(), |covered| {
                format!("the newest readable snapshot ends at entry {}", covered.index)
            });
            let damaged = damaged.iter().map(|damaged| format!("; damaged: {damaged}"));
            let snapshot = std::iter::once(present).chain(damaged).collect();
            return Err(OpenError::SnapshotMissing {
                dir: directory.snapshot(),
                purged_index: purged.index,
                snapshot,
            });
        }
        // Only now: with a wrong key the log has not opened either, and whoever brings the right one finds all in its place.
        damaged.iter().try_for_each(snapshot::Damaged::set_aside)?;
        Ok(Self { log, snapshots: Arc::new(snapshots), workers })
    }

    /// Starts the state machine on this storage.
    pub fn machine<M: Machine>(&self, machine: M) -> std::io::Result<DurableMachine> {
        DurableMachine::start(machine, Arc::clone(&self.snapshots), Arc::clone(&self.workers))
    }
}
