//! Reads a stopped node's data without joining its cluster, in order to recover it as a new cluster.

use crate::error::StartError;
use crate::state_machine::{REQUEST_ID_BYTES, StateMachine};
use crate::transport::{Lane, Peers};
use barque_identity::Security;
use barque_proto::raft::v1 as proto;
use barque_seal::Sealer;
use barque_storage::types::{Entry, Membership};
use barque_storage::{ClusterSeed, Encode, Halt, LogId, Node, OpenError, Owner, Storage, StorageConfig};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::EntryPayload;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::runtime::Handle;
use tonic::{Code, Status};

/// How long to wait for a killed process to release the lock. A running process never releases it.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for probing a member. It is long so that slow DNS resolution is not mistaken for a dead member.
/// Probes of dead members fail much sooner, through the connect timeout or the keepalive.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(40);

/// The data of a stopped node. Holds the directory lock until dropped.
pub struct OfflineNode {
    data_dir: PathBuf,
    owner: Owner,
    lineage: Vec<String>,
    last: LogId,
    /// A term above every term that this node has seen.
    next_term: u64,
    members: Membership,
    sealer: Sealer,
    _storage: Storage,
}

impl std::fmt::Debug for OfflineNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OfflineNode")
            .field("owner", &self.owner)
            .field("last", &self.last)
            .finish_non_exhaustive()
    }
}

impl OfflineNode {
    /// Opens a data directory and replays it into `state_machine`. Uncommitted entries are included, because
    /// other members may have acknowledged them and cannot be queried.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory is in use, empty or corrupt.
    pub async fn open<S: StateMachine>(
        data_dir: &Path,
        sealer: Sealer,
        state_machine: &mut S,
    ) -> Result<Self, StartError> {
        let no_state = || StartError::Recovery(format!("{} contains no master state", data_dir.display()));
        let owner = Owner::from_data_dir(data_dir)?.ok_or_else(no_state)?;
        let config = StorageConfig {
            data_dir: data_dir.to_owned(),
            node_id: owner.node_id,
            cluster_id: owner.cluster_id.clone(),
            lock_timeout: LOCK_TIMEOUT,
        };
        let key = sealer.clone();
        let opened = tokio::task::spawn_blocking(move || Storage::open_sealed(&config, key)).await;
        let mut storage = opened.map_err(|error| StartError::Recovery(error.to_string()))??;
        let mut position = Position::default();
        if let Some(snapshot) = storage.snapshots.current() {
            let meta = snapshot.meta();
            let index = meta.last_log_id.map_or(0, |id| id.index);
            state_machine.restore(index, &mut snapshot.body()?).map_err(recovery_error)?;
            position =
                Position { last: meta.last_log_id, members: meta.last_membership.membership().clone() };
        }
        let end = storage.log.get_log_state().await?.last_log_id.map_or(0, |last| last.index + 1);
        let mut reader = storage.log.get_log_reader().await;
        loop {
            let next = position.last.map_or(0, |last| last.index + 1);
            let entries =
                if next < end { reader.limited_get_log_entries(next, end).await? } else { Vec::new() };
            if entries.is_empty() {
                break;
            }
            for entry in entries {
                position.apply(entry, state_machine)?;
            }
        }
        let last = position.last.ok_or_else(no_state)?;
        state_machine.batch_applied(last.index);
        let voted = reader.read_vote().await?.map_or(0, |vote| vote.leader_id.term);
        // A node that joined a recovered cluster has its ancestors only in the snapshot.
        let mut lineage = storage.snapshots.former_cluster_ids();
        if lineage.is_empty() {
            lineage.clone_from(&owner.former_cluster_ids);
        }
        lineage.push(owner.cluster_id.clone());
        Ok(Self {
            data_dir: data_dir.to_owned(),
            owner,
            lineage,
            last,
            next_term: voted.max(last.leader_id.term) + 1,
            members: position.members,
            sealer,
            _storage: storage,
        })
    }

    /// Returns the node and cluster that own the data.
    pub const fn owner(&self) -> &Owner {
        &self.owner
    }

    /// Returns the IDs of the node's cluster and of those that it replaced, oldest first.
    pub fn lineage(&self) -> &[String] {
        &self.lineage
    }

    /// Returns the index and term of the last entry. Among several survivors, the one with the highest term,
    /// then index, is the most up to date.
    pub const fn last(&self) -> (u64, u64) {
        (self.last.index, self.last.leader_id.term)
    }

    /// Returns all members of the node's cluster.
    pub fn members(&self) -> BTreeMap<u64, Node> {
        self.members.nodes().map(|(id, node)| (*id, node.clone())).collect()
    }

    /// Returns the other members that are reachable and still belong to this node's cluster.
    ///
    /// # Errors
    ///
    /// Returns an error if the stored cluster ID is invalid.
    pub async fn responsive_members(&self, security: &Security) -> Result<BTreeSet<u64>, StartError> {
        let cluster_id = self.owner.cluster_id.parse();
        let cluster_id = cluster_id.map_err(|_| StartError::Config("invalid cluster ID".to_owned()))?;
        let peers = Peers::new(
            Handle::current(),
            cluster_id,
            self.owner.node_id,
            security.clone(),
            crate::Timing::Wan,
        );
        // A member that has lost its data rejects the call and is not counted.
        peers.routes.record(self.members.nodes());
        let others = self.members.nodes().filter(|(id, _)| **id != self.owner.node_id);
        let probes: FuturesUnordered<_> =
            others.map(|(id, node)| async { responds(&peers, *id, node).await.then_some(*id) }).collect();
        Ok(probes.filter_map(std::future::ready).collect().await)
    }

    /// Returns whether the `responsive` members and this node form a quorum. If so, the existing cluster can
    /// still elect a leader, and a new cluster must not be created.
    pub fn can_elect(&self, responsive: &BTreeSet<u64>) -> bool {
        let is_available = |id: &&u64| **id == self.owner.node_id || responsive.contains(id);
        let sets = self.members.get_joint_config();
        sets.iter().all(|voters| voters.iter().filter(is_available).count() > voters.len() / 2)
    }

    /// Creates a single-node cluster from the state that `encode` writes, treated as applied at `index`. The
    /// old data is kept alongside.
    ///
    /// # Errors
    ///
    /// Returns an error if a write fails, leaving the directory unchanged.
    pub async fn create_cluster(
        self,
        node: Node,
        cluster_id: String,
        index: u64,
        encode: Encode,
    ) -> Result<(), StartError> {
        let seed = ClusterSeed {
            node_id: self.owner.node_id,
            node,
            cluster_id,
            former_cluster_ids: self.lineage.clone(),
            index,
            term: self.next_term,
        };
        Ok(seed.write(&self.data_dir, self.sealer.clone(), encode).await?)
    }
}

/// Returns the ID of the cluster that a node belongs to: the configured one, or the one that has replaced it
/// through recovery.
///
/// # Errors
///
/// Returns an error if the directory cannot be read.
pub fn current_cluster_id(data_dir: &Path, configured: &str) -> Result<String, OpenError> {
    let owner = Owner::from_data_dir(data_dir)?;
    let successor = owner.filter(|owner| owner.former_cluster_ids.iter().any(|former| former == configured));
    Ok(successor.map_or_else(|| configured.to_owned(), |owner| owner.cluster_id))
}

/// Replay progress.
#[derive(Default)]
struct Position {
    last: Option<LogId>,
    members: Membership,
}

impl Position {
    fn apply<S: StateMachine>(&mut self, entry: Entry, state_machine: &mut S) -> Result<(), StartError> {
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Normal(command) => {
                let payload = command.0.get(REQUEST_ID_BYTES..).unwrap_or_default();
                let LogId { leader_id, index } = entry.log_id;
                state_machine.apply(index, leader_id.term, payload).map_err(recovery_error)?;
            }
            EntryPayload::Membership(members) => self.members = members,
        }
        self.last = Some(entry.log_id);
        Ok(())
    }
}

fn recovery_error(halt: Halt) -> StartError {
    StartError::Recovery(halt.reason)
}

/// Returns whether a member responds, using a pre-vote for term 0, which has no side effects.
async fn responds(peers: &Peers, id: u64, node: &Node) -> bool {
    let request = proto::VoteRequest {
        vote: Some(proto::HardVote {
            leadership: Some(proto::Leadership { term: 0, node_id: 0 }),
            committed: false,
        }),
        last_log_id: None,
        leadership_transfer: false,
        pre_vote: true,
    };
    let Ok(mut client) = peers.client(id, &node.raft_addr, Lane::Heartbeat) else { return false };
    match tokio::time::timeout(RESPONSE_TIMEOUT, client.vote(request)).await {
        Ok(Ok(_)) => true,
        Ok(Err(status)) => !is_unreachable(&status),
        Err(_) => false,
    }
}

/// Returns whether a status means that the member is unreachable or another node responded.
fn is_unreachable(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable
            | Code::Unknown
            | Code::Cancelled
            | Code::DeadlineExceeded
            | Code::FailedPrecondition
    )
}
