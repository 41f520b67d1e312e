//! A node's view of itself and the cluster.

use crate::core::Core;
use crate::node::Consensus;
use crate::state_machine::StateMachine;
use barque_storage::{Halt, Node, Usage};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{Instant as _, ServerState};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The current Raft role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Replicates the log but does not vote.
    Learner,
    /// Replicates the log and votes.
    Follower,
    /// Is campaigning in an election.
    Candidate,
    /// Is the leader, or was at its last contact with the other members.
    Leader,
    /// Has halted.
    Halted,
}

/// A node's view of itself and its cluster. An index is `None` if there is no such entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// This node's ID.
    pub node_id: u64,
    /// This node's role.
    pub role: Role,
    /// The reason this node has halted, if it has.
    pub halt: Option<Halt>,
    /// The current term.
    pub term: u64,
    /// The known leader.
    pub leader: Option<u64>,
    /// Index of the last log entry.
    pub last_log_index: Option<u64>,
    /// Index of the last entry known to be committed.
    pub committed_index: Option<u64>,
    /// Index of the last applied entry.
    pub applied_index: Option<u64>,
    /// Index of the last entry in the newest snapshot.
    pub snapshot_index: Option<u64>,
    /// Index of the last entry removed by log compaction.
    pub purged_index: Option<u64>,
    /// The voters. During a joint configuration, the union of both sets.
    pub voters: BTreeSet<u64>,
    /// The learners.
    pub learners: BTreeSet<u64>,
    /// All members.
    pub members: BTreeMap<u64, Node>,
    /// On the leader, each member's match index.
    pub replicated_index: BTreeMap<u64, Option<u64>>,
    /// On the leader, the time since each other member last responded, or `None` if it never has.
    pub silent_for: BTreeMap<u64, Option<Duration>>,
}

impl<S: StateMachine> Consensus<S> {
    /// Returns this node's status from memory, without waiting.
    pub fn status(&self) -> Status {
        status(&self.core)
    }

    /// Returns the sizes of this node's log and state, and its snapshot work since it started.
    pub fn usage(&self) -> Usage {
        *self.core.usage.borrow()
    }

    /// Returns how many batches of reads this node has confirmed with its lease since it started.
    pub fn lease_confirmations(&self) -> u64 {
        self.core.peers.leases.confirmations()
    }

    /// Returns the other members to which this node's connections work.
    pub fn connected_members(&self) -> Vec<u64> {
        let links = self.core.links.lock();
        links.by_member.iter().filter(|(_, link)| link.outage().is_none()).map(|(id, _)| *id).collect()
    }
}

/// See [`Consensus::status`].
pub(crate) fn status(core: &Core) -> Status {
    let halt = core.halted();
    let leadership = *core.leadership.borrow();
    let metrics = core.raft.metrics();
    let metrics = metrics.borrow_watched();
    let membership = metrics.membership_config.membership();
    let role = match metrics.state {
        _ if halt.is_some() => Role::Halted,
        ServerState::Learner => Role::Learner,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Leader => Role::Leader,
        ServerState::Shutdown => Role::Halted,
    };
    let replicated = metrics.replication.iter().flatten();
    let heartbeats = metrics.heartbeat.iter().flatten();
    Status {
        node_id: core.node_id,
        role,
        halt,
        term: metrics.current_term,
        leader: leadership.leader,
        last_log_index: metrics.last_log_index,
        committed_index: metrics.local_committed.map(|id| id.index),
        applied_index: metrics.last_applied.map(|id| id.index),
        snapshot_index: metrics.snapshot.map(|id| id.index),
        purged_index: metrics.purged.map(|id| id.index),
        voters: membership.voter_ids().collect(),
        learners: membership.learner_ids().collect(),
        members: membership.nodes().map(|(id, node)| (*id, node.clone())).collect(),
        replicated_index: replicated.map(|(id, matched)| (*id, matched.map(|log_id| log_id.index))).collect(),
        silent_for: heartbeats.map(|(id, at)| (*id, at.map(|at| at.elapsed()))).collect(),
    }
}
