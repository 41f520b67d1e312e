//! Seeds a data directory with the state of a former cluster, taken from its only survivor or from a backup.
//!
//! The directory is staged and then swapped in atomically, so an interruption leaves either the old one or
//! the new one intact.

use crate::directory::{Owner, sync_dir};
use crate::error::OpenError;
use crate::types::{LeaderId, LogId, Membership, Node, SnapshotMeta, StoredMembership, Vote};
use crate::{Storage, StorageConfig};
use barque_seal::Sealer;
use openraft::storage::RaftLogStorage as _;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

/// Name of the staging directory.
const STAGING_DIR: &str = "beginning";

/// A new single-node cluster and the position at which its log starts.
#[derive(Clone, Debug)]
pub struct ClusterSeed {
    /// ID of the only voter.
    pub node_id: u64,
    /// The node's name and addresses.
    pub node: Node,
    /// A new cluster ID, which excludes all members of former clusters.
    pub cluster_id: String,
    /// IDs of the clusters that this one replaces, oldest first.
    pub former_cluster_ids: Vec<String>,
    /// The index at which the state counts as applied. It must exceed every index that a former cluster may
    /// have exposed.
    pub index: u64,
    /// The initial term. It must exceed every term of the replaced cluster.
    pub term: u64,
}

impl ClusterSeed {
    /// Writes the log, the vote and a snapshot of the state into the data directory, blocking on the disk.
    /// The caller must hold the lock of any existing data, which is kept as `raft-of-CLUSTER`.
    ///
    /// # Errors
    ///
    /// Returns an error if a write fails, leaving the directory unchanged.
    pub async fn write(
        &self,
        data_dir: &Path,
        sealer: Sealer,
        encode: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> Result<(), OpenError> {
        let staging = data_dir.join(STAGING_DIR);
        if let (Some(staged), Some(current)) =
            (Owner::from_data_dir(&staging)?, Owner::from_data_dir(data_dir)?)
            && current.former_cluster_ids.contains(&staged.cluster_id)
        {
            // An interrupted run already swapped the directories, so the staging directory holds the old
            // data.
            archive_old_data(&staging, data_dir, &staged)?;
        }
        if staging.exists() {
            fs::remove_dir_all(&staging).map_err(OpenError::io(&staging))?;
        }
        let root = staging.join("raft");
        fs::create_dir_all(&root).map_err(OpenError::io(&root))?;
        Owner::new(self.node_id, self.cluster_id.clone(), self.former_cluster_ids.clone()).write(&root)?;
        let config = StorageConfig {
            data_dir: staging.clone(),
            node_id: self.node_id,
            cluster_id: self.cluster_id.clone(),
            lock_timeout: Duration::ZERO,
        };
        let mut storage = Storage::open_sealed(&config, sealer)?;
        let meta = self.meta().map_err(OpenError::io(&staging))?;
        let former_ids = self.former_cluster_ids.clone();
        storage.snapshots.write_as_successor(&meta, former_ids, encode).map_err(OpenError::io(&staging))?;
        // Terms continue from here. The purge marker also keeps this log from being mistaken for a pristine
        // one.
        storage.log.save_vote(&Vote::new(self.term, self.node_id)).await.map_err(OpenError::io(&staging))?;
        storage.log.purge(self.last()).await.map_err(OpenError::io(&staging))?;
        drop(storage);
        swap_into_place(&staging, data_dir)
    }

    fn last(&self) -> LogId {
        LogId::new(LeaderId { term: self.term, node_id: self.node_id }, self.index)
    }

    fn meta(&self) -> io::Result<SnapshotMeta> {
        let voters = vec![BTreeSet::from([self.node_id])];
        let members = Membership::new(voters, BTreeMap::from([(self.node_id, self.node.clone())]));
        let members = members.map_err(io::Error::other)?;
        let last = Some(self.last());
        Ok(SnapshotMeta { last_log_id: last, last_membership: StoredMembership::new(last, members) })
    }
}

/// Swaps the staged directory into place.
fn swap_into_place(staging: &Path, data_dir: &Path) -> Result<(), OpenError> {
    let new = staging.join("raft");
    let target = data_dir.join("raft");
    sync_dir(&new)?;
    if let Some(previous) = Owner::from_data_dir(data_dir)? {
        let exchanged = renameat_with(CWD, &new, CWD, &target, RenameFlags::EXCHANGE);
        exchanged.map_err(|error| OpenError::io(&target)(error.into()))?;
        archive_old_data(staging, data_dir, &previous)?;
    } else {
        fs::rename(&new, &target).map_err(OpenError::io(&target))?;
    }
    fs::remove_dir_all(staging).map_err(OpenError::io(staging))?;
    sync_dir(data_dir)
}

/// Moves the old data from the staging directory to its archive location.
fn archive_old_data(staging: &Path, data_dir: &Path, previous: &Owner) -> Result<(), OpenError> {
    let archive = data_dir.join(format!("raft-of-{}", previous.cluster_id));
    fs::rename(staging.join("raft"), &archive).map_err(OpenError::io(&archive))?;
    // The old data no longer needs its reserved space. The file may not exist.
    let _ = fs::remove_file(archive.join("RESERVE"));
    Ok(())
}
