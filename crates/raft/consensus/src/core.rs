//! The Raft node as its parts see it, without the state machine's type.

use crate::batch::Batcher;
use crate::forwarded::Forwarded;
use crate::hand_over::HandOver;
use crate::leadership::{LeaderToken, Leadership};
use crate::links::Links;
use crate::membership::{Directory, Discovery};
use crate::supervisor::Supervisor;
use crate::timing::Timing;
use crate::transport::Peers;
use crate::waiting::Progress;
use barque_storage::types::{LeaderId, TypeConfig};
use barque_storage::{DurableMachine, Halt, LogId, Node, SnapshotStore, Workers};
use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{Fatal, LinearizableReadError, RaftError};
use openraft::{Raft, ReadPolicy};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;
use tonic::metadata::{Ascii, MetadataValue};

/// A running node.
pub(crate) struct Core {
    pub(crate) raft: Raft<TypeConfig, DurableMachine>,
    pub(crate) node_id: u64,
    pub(crate) cluster_id: MetadataValue<Ascii>,
    pub(crate) timing: Timing,
    /// Gone when the node has ended: a handle that is still held must not keep the data directory locked.
    pub(crate) snapshots: Weak<SnapshotStore>,
    pub(crate) peers: Arc<Peers>,
    /// The state of the connections to the other members.
    pub(crate) links: parking_lot::Mutex<Links>,
    /// When this node last accepted entries or a heartbeat.
    pub(crate) leader_heard_at: parking_lot::Mutex<Option<Instant>>,
    /// Whether this node can serve.
    pub(crate) ready: watch::Sender<bool>,
    pub(crate) progress: Progress,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) halt: watch::Sender<Option<Halt>>,
    /// Forwarded proposals that were taken while this node leads.
    pub(crate) forwarded: parking_lot::Mutex<Forwarded>,
    /// Proposals on their way to another leader: under which leadership, and the command.
    pub(crate) proposals: Batcher<(LeaderId, Bytes), Submission>,
    /// Proposals on their way into this node's log, its own and forwarded ones.
    pub(crate) appends: Batcher<(LeaderId, Bytes), Submission>,
    /// Reads that wait to hear how far this node must have applied.
    pub(crate) reads: Batcher<(), u64>,
    /// Calls that outlive whoever made them.
    pub(crate) calls: Supervisor,
    /// For work that blocks.
    pub(crate) workers: Arc<dyn Workers>,
    /// Terms in which this node has no lease.
    pub(crate) hand_over: HandOver,
    /// The identity of this node's data directory.
    pub(crate) directory: Directory,
    /// This node's configured addresses, and the peers that are due for a probe.
    pub(crate) discovery: Discovery,
    /// One change of the members at a time.
    pub(crate) changing: Mutex<()>,
    /// Who answers what other nodes tell this one.
    pub(crate) listener: OnceLock<Listener>,
    /// Where he does.
    pub(crate) listening: Handle,
}

/// Takes a message and gives the answer.
pub(crate) type Listener = Box<dyn Fn(Bytes) -> Bytes + Send + Sync>;

/// What became of a command handed to a leader's Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Submission {
    /// In the log of this leadership: it will be applied, unless an entry of a later one is.
    Taken,
    /// Certainly not appended. Who leads instead, if known.
    Refused(Option<u64>),
    /// Appended perhaps; it may be committed yet.
    Unknown,
}

/// Why a change of the members was not made.
pub(crate) enum ChangeFailure {
    /// This node does not lead, or not securely enough yet to change anything: ask again. Who leads, if known.
    NotLeader(Option<u64>),
    /// It cannot be made, and why.
    Refused(String),
}

impl Core {
    /// Does something that concerns this leadership, unless it ends meanwhile: who is deposed may never answer.
    pub(crate) async fn under<T>(&self, leader: LeaderId, work: impl Future<Output = T>) -> Option<T> {
        let mut leadership = self.leadership.clone();
        tokio::select! {
            biased;
            done = work => Some(done),
            _ = leadership.wait_for(|now| (now.term, now.leader) != (leader.term, Some(leader.node_id))) => None,
        }
    }

    /// Up to where a linearizable read must have applied; or, if this node does not lead, who does.
    pub(crate) async fn read_index(&self) -> Result<Result<LogId, Option<u64>>, Fatal<TypeConfig>> {
        match self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await {
            Ok(linearizer) => Ok(Ok(*linearizer.read_log_id().log_id())),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Ok(Err(forward.leader_id))
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => Ok(Err(None)),
            Err(RaftError::Fatal(fatal)) => Err(fatal),
        }
    }

    /// The leader this node knows of, waiting for one until `until`.
    pub(crate) async fn established_leader(&self, until: Instant) -> Option<LeaderId> {
        let mut leadership = self.leadership.clone();
        let known = leadership.wait_for(|leadership| leadership.leader.is_some());
        let known = tokio::time::timeout_at(until, known).await.ok()?.ok()?;
        known.leader.map(|node_id| LeaderId { term: known.term, node_id })
    }

    /// A pause before asking again: ends early when leadership changes. Jittered, so that many do not ask at once.
    pub(crate) async fn pause(&self, until: Instant) {
        let pause = Duration::from_millis(rand::random_range(5..25));
        let mut leadership = self.leadership.clone();
        leadership.mark_unchanged();
        let changed = async {
            if leadership.changed().await.is_err() {
                // The node has ended; whoever waits hears of that elsewhere.
                std::future::pending::<()>().await;
            }
        };
        let _ = tokio::time::timeout_at(until.min(Instant::now() + pause), changed).await;
    }

    /// Where a member is.
    pub(crate) fn member(&self, id: u64) -> Option<Node> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().get_node(&id).cloned()
    }

    /// Why this node has stopped, if it has.
    pub(crate) fn halted(&self) -> Option<Halt> {
        self.halt.borrow().clone()
    }

    /// Returns when this node has stopped.
    pub(crate) async fn until_halted(&self) -> Halt {
        let mut halt = self.halt.subscribe();
        let halted = halt.wait_for(Option::is_some).await;
        // The sender lives as long as this does, and the value is there.
        halted.ok().and_then(|halt| halt.clone()).unwrap_or_else(|| Halt::new("the node has ended"))
    }

    /// See [`crate::Consensus::leader_token`].
    pub(crate) fn leader_token(&self) -> Option<LeaderToken> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let leads = metrics.vote.committed && metrics.vote.leader_id.node_id == self.node_id;
        if !leads || self.hand_over.forbids(metrics.vote.leader_id.term) || metrics.running_state.is_err() {
            return None;
        }
        let voters = metrics.membership_config.membership().get_joint_config();
        // Raft itself lets whoever has lost the vote hand over, which voters do not wait for either.
        if !voters.iter().any(|set| set.contains(&self.node_id)) {
            return None;
        }
        let alone = voters.iter().all(|set| set.len() == 1 && set.contains(&self.node_id));
        let now = std::time::Instant::now();
        let acknowledged = if alone { Some(now) } else { metrics.last_quorum_acked.map(|at| into_std(&at)) };
        let valid_until = acknowledged? + self.timing.lease();
        (now < valid_until).then_some(LeaderToken { term: metrics.vote.leader_id.term, valid_until })
    }
}

fn into_std(at: &openraft::alias::SerdeInstantOf<TypeConfig>) -> std::time::Instant {
    let tokio = at.into_inner();
    std::time::Instant::now()
        .checked_sub(openraft::Instant::elapsed(&tokio))
        .unwrap_or_else(std::time::Instant::now)
}
