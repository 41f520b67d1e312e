//! On-disk storage of one node's Raft log, vote and snapshots, implementing openraft's storage traits.
//!
//! ```text
//! <data_dir>/raft/LOCK        held while a process uses the directory
//! <data_dir>/raft/node.json   node and cluster ID; a foreign directory is rejected
//! <data_dir>/raft/RESERVE     reserved space, released when the disk is full
//! <data_dir>/raft/log/        raft-engine: entries, vote, committed and purged index, directory identity
//! <data_dir>/raft/snapshot/   <index>-<term>.snapshot, the two newest; *.damaged are quarantined; *.tmp are leftovers
//! <data_dir>/raft-of-<id>/    the data from before a recovery; never read
//! ```
//!
//! # Invariants
//! - **Acknowledged data is durable**: entries and votes are reported as flushed only after an fdatasync that
//!   followed their write. One sync covers all writes queued during the previous one (group commit).
//! - **A failed write or sync halts the node** ([`Fatal`]) and is never retried. The exception is a write
//!   that finds the disk full: it has written nothing valid, so it waits for space.
//! - **Corruption is never skipped**: an acknowledged record that fails its checksum fails the open
//!   ([`OpenError::Corrupt`]). Only a torn record at the very end, which cannot have been acknowledged, is
//!   truncated.
//! - A snapshot is read back and verified before it is installed, and again before it is used.
//! - With a key ([`Storage::open_sealed`]), entries and snapshots are encrypted on write. Earlier plaintext
//!   stays readable until snapshots and log compaction replace it. Data sent to other masters is not
//!   encrypted with this key; TLS protects it.
//! - Apply and log writes each run on their own thread, so neither delays a consensus timer. Simulations
//!   supply their own [`Workers`] and disk ([`Storage::open_with`]).
//!
//! # Not here
//! The meaning of payloads (`state`, `codec`), proposals (`consensus`), agents' keyed data (`agent`'s
//! checkpoint).
//!
//! # Modules
//! - [`types`]: the openraft type configuration. [`wire`]: its encoding on disk and on the network.
//! - `log`: entries and vote. `snapshot`: snapshot files. `machine`: the state machine's worker.
//! - `directory`: lock and owner. `space`: free disk space. [`ClusterSeed`]: seeds a directory from an
//!   existing state.
//! - `worker`: threads. `error`: errors.

mod cluster_seed;
mod directory;
mod error;
mod log;
mod machine;
mod snapshot;
mod space;
pub mod types;
pub mod wire;
mod worker;

pub use cluster_seed::ClusterSeed;
pub use directory::{Owner, check_format};
pub use error::{Fatal, Halt, OpenError};
pub use log::{LogReader, LogStore};
pub use machine::{DurableMachine, Encode, Machine, Usage};
/// The trait that [`LogStore`] implements.
pub use openraft::storage::RaftLogStorage;
/// The log's file system abstraction. Implement [`FileSystem`] to use another disk.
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

/// Location and owner of a node's storage.
#[derive(Clone, Debug)]
pub struct StorageConfig {
    /// The node's data directory, in which `raft/` is created.
    pub data_dir: PathBuf,
    /// This node's ID.
    pub node_id: u64,
    /// This node's cluster ID. A directory of another cluster is rejected.
    pub cluster_id: String,
    /// How long to wait for the directory lock, which a killed process may hold briefly.
    pub lock_timeout: Duration,
}

/// The open storage of a node.
pub struct Storage<F: FileSystem + 'static = ReservedDisk> {
    /// The log and vote.
    pub log: LogStore<F>,
    /// The snapshots.
    pub snapshots: Arc<SnapshotStore>,
    workers: Arc<dyn Workers>,
}

impl Storage {
    /// Opens or creates the storage. Blocks while it verifies every entry and the newest snapshot.
    ///
    /// # Errors
    ///
    /// Returns an [`OpenError`] if the directory is locked, foreign, corrupt or unreadable.
    pub fn open(config: &StorageConfig) -> Result<Self, OpenError> {
        Self::open_sealed(config, Sealer::default())
    }

    /// Like [`Storage::open`], but encrypts with the sealer's key, if it has one.
    ///
    /// # Errors
    ///
    /// Same as [`Storage::open`]. Also fails if the data was encrypted with another key.
    pub fn open_sealed(config: &StorageConfig, sealer: Sealer) -> Result<Self, OpenError> {
        Self::open_with(
            config,
            Arc::new(ReservedDisk::for_data_dir(&config.data_dir)),
            sealer,
            Arc::new(Threads),
        )
    }
}

impl<F: FileSystem + 'static> Storage<F> {
    /// Like [`Storage::open`], but keeps the log on the given file system.
    ///
    /// # Errors
    ///
    /// Same as [`Storage::open`].
    pub fn open_on(config: &StorageConfig, file_system: Arc<F>) -> Result<Self, OpenError> {
        Self::open_with(config, file_system, Sealer::default(), Arc::new(Threads))
    }

    /// Like [`Storage::open_sealed`], with the given file system and workers.
    ///
    /// # Errors
    ///
    /// Same as [`Storage::open_sealed`].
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
            let available = covered.map_or("there is no snapshot".to_owned(), |covered| {
                format!("the newest readable snapshot ends at entry {}", covered.index)
            });
            let damaged = damaged.iter().map(|damaged| format!("; damaged: {damaged}"));
            let snapshot = std::iter::once(available).chain(damaged).collect();
            return Err(OpenError::SnapshotMissing {
                dir: directory.snapshot(),
                purged_index: purged.index,
                snapshot,
            });
        }
        // Quarantine only after the log has opened. With a wrong key the log fails first, so a retry with the
        // right key finds every snapshot in place.
        damaged.iter().try_for_each(snapshot::Damaged::quarantine)?;
        Ok(Self { log, snapshots: Arc::new(snapshots), workers })
    }

    /// Starts the state machine on this storage.
    ///
    /// # Errors
    ///
    /// Returns an error if its worker cannot be started.
    pub fn machine<M: Machine>(&self, machine: M) -> std::io::Result<DurableMachine> {
        DurableMachine::start(machine, Arc::clone(&self.snapshots), Arc::clone(&self.workers))
    }
}
