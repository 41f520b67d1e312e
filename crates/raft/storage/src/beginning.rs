//! A data directory that begins with a state which another cluster has left: its only survivor, or a backup.
//!
//! It is written aside and takes its place in one step: whoever is interrupted has the old one or the new one, whole.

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

/// Where it is written first.
const ASIDE: &str = "beginning";

/// A cluster of one node, and where its log begins.
#[derive(Clone, Debug)]
pub struct Beginning {
    /// The node, which is the only voter.
    pub node_id: u64,
    /// Its name and addresses.
    pub node: Node,
    /// A new id: nobody of a former cluster has part in this one.
    pub cluster_id: String,
    /// Clusters whose place it takes, the first one first.
    pub former_cluster_ids: Vec<String>,
    /// The state counts as applied at this index. Above everything that any former cluster can have told anybody.
    pub index: u64,
    /// Above every term of the cluster that it takes the place of.
    pub term: u64,
}

impl Beginning {
    /// Writes log, vote and a snapshot of the state into the data directory. Whoever calls holds the lock of what is there; that
    /// stays beside it as `raft-of-CLUSTER`. Blocks on the disk.
    ///
    /// # Errors
    /// If the disk refuses. The directory is as it was then.
    pub async fn write(
        &self,
        data_dir: &Path,
        sealer: Sealer,
        encode: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> Result<(), OpenError> {
        let aside = data_dir.join(ASIDE);
        if let (Some(left), Some(present)) = (Owner::of(&aside)?, Owner::of(data_dir)?)
            && present.former_cluster_ids.contains(&left.cluster_id)
        {
            // Whoever was interrupted had already made the exchange: this is no draft.
            keep(&aside, data_dir, &left)?;
        }
        if aside.exists() {
            fs::remove_dir_all(&aside).map_err(OpenError::io(&aside))?;
        }
        let root = aside.join("raft");
        fs::create_dir_all(&root).map_err(OpenError::io(&root))?;
        Owner::new(self.node_id, self.cluster_id.clone(), self.former_cluster_ids.clone()).write(&root)?;
        let config = StorageConfig {
            data_dir: aside.clone(),
            node_id: self.node_id,
            cluster_id: self.cluster_id.clone(),
            lock_timeout: Duration::ZERO,
        };
        let mut storage = Storage::open_sealed(&config, sealer)?;
        let meta = self.meta().map_err(OpenError::io(&aside))?;
        let formers = self.former_cluster_ids.clone();
        storage.snapshots.write_as_successor(&meta, formers, encode).map_err(OpenError::io(&aside))?;
        // Terms go on from there; and a log that knows where it begins is never taken for that of a node which has yet to begin.
        storage.log.save_vote(&Vote::new(self.term, self.node_id)).await.map_err(OpenError::io(&aside))?;
        storage.log.purge(self.last()).await.map_err(OpenError::io(&aside))?;
        drop(storage);
        take_place(&aside, data_dir)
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

/// Puts the new directory where the old one is.
fn take_place(aside: &Path, data_dir: &Path) -> Result<(), OpenError> {
    let (new, place) = (aside.join("raft"), data_dir.join("raft"));
    sync_dir(&new)?;
    if let Some(before) = Owner::of(data_dir)? {
        let exchanged = renameat_with(CWD, &new, CWD, &place, RenameFlags::EXCHANGE);
        exchanged.map_err(|error| OpenError::io(&place)(error.into()))?;
        keep(aside, data_dir, &before)?;
    } else {
        fs::rename(&new, &place).map_err(OpenError::io(&place))?;
    }
    fs::remove_dir_all(aside).map_err(OpenError::io(aside))?;
    sync_dir(data_dir)
}

/// Keeps what was there before, and now lies aside.
fn keep(aside: &Path, data_dir: &Path, before: &Owner) -> Result<(), OpenError> {
    let kept = data_dir.join(format!("raft-of-{}", before.cluster_id));
    fs::rename(aside.join("raft"), &kept).map_err(OpenError::io(&kept))?;
    // Room that nobody needs there any more; there may be none.
    let _ = fs::remove_file(kept.join("RESERVE"));
    Ok(())
}
