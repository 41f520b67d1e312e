//! What a stopped node has: read without taking part in anything, to begin another cluster with it.

use crate::error::StartError;
use crate::state_machine::{REQUEST_ID_BYTES, StateMachine};
use crate::transport::{Lane, Peers};
use barque_identity::Security;
use barque_proto::raft::v1 as proto;
use barque_seal::Sealer;
use barque_storage::types::{Entry, Membership};
use barque_storage::{Beginning, Encode, Halt, LogId, Node, OpenError, Owner, Storage, StorageConfig};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::EntryPayload;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::runtime::Handle;
use tonic::{Code, Status};

/// A process that was killed is gone after a moment; one that runs does not go for us.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
/// A dead member fails much sooner, by the connect timeout or the keepalive; a slow name server must not look like one.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(40);

/// The data of a node that does not run. Nobody else can open it while this lives.
pub struct Remains {
    data_dir: PathBuf,
    owner: Owner,
    last: LogId,
    /// Above every term that this node has heard of.
    next_term: u64,
    members: Membership,
    sealer: Sealer,
    _storage: Storage,
}

impl std::fmt::Debug for Remains {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Remains")
            .field("owner", &self.owner)
            .field("last", &self.last)
            .finish_non_exhaustive()
    }
}

impl Remains {
    /// Opens a data directory, and brings `state_machine` up to the last entry in it. An entry counts whether it was committed or
    /// not: others may have acknowledged it, and nobody is there to ask.
    ///
    /// # Errors
    /// If a process uses the directory, nothing is in it, or it is damaged.
    pub async fn read<S: StateMachine>(
        data_dir: &Path,
        sealer: Sealer,
        state_machine: &mut S,
    ) -> Result<Self, StartError> {
        let nothing = || StartError::Recovery(format!("{} has no state of a master", data_dir.display()));
        let owner = Owner::of(data_dir)?.ok_or_else(nothing)?;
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
            state_machine.restore(index, &mut snapshot.body()?).map_err(refused)?;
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
        let last = position.last.ok_or_else(nothing)?;
        state_machine.batch_applied(last.index);
        let voted = reader.read_vote().await?.map_or(0, |vote| vote.leader_id.term);
        Ok(Self {
            data_dir: data_dir.to_owned(),
            owner,
            last,
            next_term: voted.max(last.leader_id.term) + 1,
            members: position.members,
            sealer,
            _storage: storage,
        })
    }

    /// Whose data it is.
    pub const fn owner(&self) -> &Owner {
        &self.owner
    }

    /// Index and term of the last entry. Of several survivors the one with the greatest term, and then index, has most.
    pub const fn last(&self) -> (u64, u64) {
        (self.last.index, self.last.leader_id.term)
    }

    /// All members of its cluster.
    pub fn members(&self) -> BTreeMap<u64, Node> {
        self.members.nodes().map(|(id, node)| (*id, node.clone())).collect()
    }

    /// The other members that answer, as members of that cluster.
    pub async fn answering(&self, security: &Security) -> Result<BTreeSet<u64>, StartError> {
        let cluster_id = self.owner.cluster_id.parse();
        let cluster_id = cluster_id.map_err(|_| StartError::Config("cluster id".to_owned()))?;
        let peers = Peers::new(
            Handle::current(),
            cluster_id,
            self.owner.node_id,
            security.clone(),
            crate::Timing::Wan,
        );
        // A member that has lost its data refuses the call, and does not count.
        peers.routes.record(self.members.nodes());
        let others = self.members.nodes().filter(|(id, _)| **id != self.owner.node_id);
        let asked: FuturesUnordered<_> =
            others.map(|(id, node)| async { answers(&peers, *id, node).await.then_some(*id) }).collect();
        Ok(asked.filter_map(std::future::ready).collect().await)
    }

    /// Whether these members and this node can elect a leader: then nothing is lost, and nobody must begin another cluster.
    pub fn can_elect(&self, answering: &BTreeSet<u64>) -> bool {
        let is_there = |id: &&u64| **id == self.owner.node_id || answering.contains(id);
        let sets = self.members.get_joint_config();
        sets.iter().all(|voters| voters.iter().filter(is_there).count() > voters.len() / 2)
    }

    /// Begins a new cluster of this node alone with the state that `encode` writes, which counts as applied at `index`. What was
    /// there stays beside it.
    ///
    /// # Errors
    /// If the disk refuses; then everything is as it was.
    pub async fn begin(
        self,
        node: Node,
        cluster_id: String,
        index: u64,
        encode: Encode,
    ) -> Result<(), StartError> {
        let mut former_cluster_ids = self.owner.former_cluster_ids.clone();
        former_cluster_ids.push(self.owner.cluster_id.clone());
        let beginning = Beginning {
            node_id: self.owner.node_id,
            node,
            cluster_id,
            former_cluster_ids,
            index,
            term: self.next_term,
        };
        Ok(beginning.write(&self.data_dir, self.sealer.clone(), encode).await?)
    }
}

/// The cluster that a node is to take part in: that of its configuration, or the one that has taken its place.
///
/// # Errors
/// If the directory cannot be read.
pub fn present_cluster(data_dir: &Path, configured: &str) -> Result<String, OpenError> {
    let owner = Owner::of(data_dir)?;
    let successor = owner.filter(|owner| owner.former_cluster_ids.iter().any(|former| former == configured));
    Ok(successor.map_or_else(|| configured.to_owned(), |owner| owner.cluster_id))
}

/// How far the state machine is.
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
                state_machine.apply(index, leader_id.term, payload).map_err(refused)?;
            }
            EntryPayload::Membership(members) => self.members = members,
        }
        self.last = Some(entry.log_id);
        Ok(())
    }
}

fn refused(halt: Halt) -> StartError {
    StartError::Recovery(halt.reason)
}

/// Whether a member answers. It is asked whether it would vote for nobody, which changes nothing.
async fn answers(peers: &Peers, id: u64, node: &Node) -> bool {
    let request = proto::VoteRequest {
        vote: Some(proto::HardVote {
            leadership: Some(proto::Leadership { term: 0, node_id: 0 }),
            committed: false,
        }),
        last_log_id: None,
        leadership_transfer: false,
        pre_vote: true,
    };
    let Ok(mut client) = peers.client(id, &node.raft_addr, Lane::Beat) else { return false };
    match tokio::time::timeout(ANSWER_TIMEOUT, client.vote(request)).await {
        Ok(Ok(_)) => true,
        Ok(Err(status)) => !is_absence(&status),
        Err(_) => false,
    }
}

/// Nobody is there, or somebody else.
fn is_absence(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable
            | Code::Unknown
            | Code::Cancelled
            | Code::DeadlineExceeded
            | Code::FailedPrecondition
    )
}
