//! State shared by all parts of a Raft node, independent of the state machine type.

use crate::batch::Batcher;
use crate::clocks::ClockSource;
use crate::forwarded::ForwardedRequests;
use crate::leadership::{LeaderToken, Leadership};
use crate::leadership_transfer::LeadershipTransfers;
use crate::lease::ReadMode;
use crate::links::Links;
use crate::membership::{Directory, Discovery};
use crate::pending::Progress;
use crate::supervisor::Supervisor;
use crate::timing::Timing;
use crate::transport::Peers;
use barque_storage::types::{LeaderId, TypeConfig};
use barque_storage::{DurableMachine, Halt, LogId, Node, SnapshotStore, Usage, Workers};
use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{Fatal, LinearizableReadError, RaftError};
use openraft::{Raft, ReadPolicy};
use std::sync::atomic::AtomicBool;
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
    pub(crate) read_mode: ReadMode,
    /// The sizes of the log and the state.
    pub(crate) usage: watch::Receiver<Usage>,
    /// Weak, so that a handle that outlives the node does not keep the data directory locked.
    pub(crate) snapshots: Weak<SnapshotStore>,
    pub(crate) peers: Arc<Peers>,
    /// The state of the connections to the other members.
    pub(crate) links: parking_lot::Mutex<Links>,
    /// The clock that this node reports in its probe responses.
    pub(crate) clock: OnceLock<ClockSource>,
    /// Whether this node holds its copies of the data outside the log.
    pub(crate) has_blobs: AtomicBool,
    /// When this node last accepted entries or a heartbeat.
    pub(crate) leader_seen_at: parking_lot::Mutex<Option<Instant>>,
    /// Whether this node can serve.
    pub(crate) ready: watch::Sender<bool>,
    pub(crate) progress: Progress,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) halt: watch::Sender<Option<Halt>>,
    /// Request IDs of the forwarded proposals accepted during the current leadership.
    pub(crate) forwarded: parking_lot::Mutex<ForwardedRequests>,
    /// Proposals queued for forwarding, each with the leader it is meant for.
    pub(crate) proposals: Batcher<(LeaderId, Bytes), Submission>,
    /// Local and forwarded proposals queued for this node's log.
    pub(crate) appends: Batcher<(LeaderId, Bytes), Submission>,
    /// Reads waiting for a read index.
    pub(crate) reads: Batcher<(), u64>,
    /// Runs tasks that outlive their callers.
    pub(crate) calls: Supervisor,
    /// Runs blocking work.
    pub(crate) workers: Arc<dyn Workers>,
    /// Tracks leadership transfers, during which this node has no lease.
    pub(crate) transfers: LeadershipTransfers,
    /// The identity of this node's data directory.
    pub(crate) directory: Directory,
    /// This node's configured addresses, and the peers that are due for a probe.
    pub(crate) discovery: Discovery,
    /// Serializes membership changes.
    pub(crate) membership_lock: Mutex<()>,
    /// Handles application messages from other nodes.
    pub(crate) message_handler: OnceLock<MessageHandler>,
    /// The runtime on which the message handler runs.
    pub(crate) handler_runtime: Handle,
}

/// Handles a message and returns the response.
pub(crate) type MessageHandler = Box<dyn Fn(Bytes) -> Bytes + Send + Sync>;

/// The result of submitting a command to a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Submission {
    /// Appended under this leadership. It will be applied unless an entry of a later leader replaces it.
    Accepted,
    /// Definitely not appended. Contains the current leader, if known.
    Rejected(Option<u64>),
    /// Possibly appended, and may still be committed.
    Unknown,
}

/// The reason a membership change was not made.
pub(crate) enum ChangeFailure {
    /// This node is not the leader or cannot change the membership yet; retry. Contains the leader, if known.
    NotLeader(Option<u64>),
    /// The change is invalid, for the given reason.
    Rejected(String),
}

impl Core {
    /// Runs `work`, or returns `None` if the leadership of `leader` ends first. A deposed leader may never
    /// respond.
    pub(crate) async fn while_leader_is<T>(
        &self,
        leader: LeaderId,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut leadership = self.leadership.clone();
        tokio::select! {
            biased;
            output = work => Some(output),
            _ = leadership.wait_for(|current| (current.term, current.leader) != (leader.term, Some(leader.node_id))) => None,
        }
    }

    /// Returns the read index, which a linearizable read must wait to be applied. If this node cannot confirm
    /// that it is the leader, the inner error contains the known leader.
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

    /// Returns the known leader, waiting for one up to the deadline.
    pub(crate) async fn established_leader(&self, deadline: Instant) -> Option<LeaderId> {
        let mut leadership = self.leadership.clone();
        let known = leadership.wait_for(|leadership| leadership.leader.is_some());
        let known = tokio::time::timeout_at(deadline, known).await.ok()?.ok()?;
        known.leader.map(|node_id| LeaderId { term: known.term, node_id })
    }

    /// Sleeps for the retry backoff, or until leadership changes. The delay is jittered so that callers do
    /// not retry in lockstep.
    pub(crate) async fn retry_backoff(&self, deadline: Instant) {
        let pause = Duration::from_millis(rand::random_range(5..25));
        let mut leadership = self.leadership.clone();
        leadership.mark_unchanged();
        let changed = async {
            if leadership.changed().await.is_err() {
                // The node has shut down, which callers detect separately.
                std::future::pending::<()>().await;
            }
        };
        let _ = tokio::time::timeout_at(deadline.min(Instant::now() + pause), changed).await;
    }

    /// Returns the membership record of a node.
    pub(crate) fn member(&self, id: u64) -> Option<Node> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().get_node(&id).cloned()
    }

    /// Returns the reason this node has halted, if it has.
    pub(crate) fn halted(&self) -> Option<Halt> {
        self.halt.borrow().clone()
    }

    /// Waits until this node halts.
    pub(crate) async fn until_halted(&self) -> Halt {
        let mut halt = self.halt.subscribe();
        let halted = halt.wait_for(Option::is_some).await;
        // `self` owns the sender, so the wait cannot fail.
        halted.ok().and_then(|halt| halt.clone()).unwrap_or_else(|| Halt::new("the node has shut down"))
    }

    /// See [`crate::Consensus::leader_token`].
    pub(crate) fn leader_token(&self) -> Option<LeaderToken> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let is_leader = metrics.vote.committed && metrics.vote.leader_id.node_id == self.node_id;
        if !is_leader
            || self.transfers.voids_lease(metrics.vote.leader_id.term)
            || metrics.running_state.is_err()
        {
            return None;
        }
        let voters = metrics.membership_config.membership().get_joint_config();
        // openraft transfers leadership away from a leader that is no longer a voter, and voters do not wait
        // for the lease in that case.
        if !voters.iter().any(|set| set.contains(&self.node_id)) {
            return None;
        }
        let is_sole_voter = voters.iter().all(|set| set.len() == 1 && set.contains(&self.node_id));
        let now = std::time::Instant::now();
        let acknowledged =
            if is_sole_voter { Some(now) } else { metrics.last_quorum_acked.map(|at| into_std(&at)) };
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
