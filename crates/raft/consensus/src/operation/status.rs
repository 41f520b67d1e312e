//! What a node can say about itself.

use crate::core::Core;
use crate::node::Consensus;
use crate::state_machine::StateMachine;
use barque_storage::{Halt, Node};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{Instant as _, ServerState};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What a node does at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Receives the log, has no vote.
    Learner,
    /// Receives the log and votes.
    Follower,
    /// Stands for election.
    Candidate,
    /// Leads, or did when it last heard from the others.
    Leader,
    /// Has stopped.
    Halted,
}

/// A node's view of itself and its cluster. Indexes are absent as long as there is no such entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// This node.
    pub node_id: u64,
    /// What it does.
    pub role: Role,
    /// Why it has stopped, if it has.
    pub halt: Option<Halt>,
    /// The present term.
    pub term: u64,
    /// The leader it knows of.
    pub leader: Option<u64>,
    /// Its last entry.
    pub last_log_index: Option<u64>,
    /// The last entry it knows to be committed.
    pub committed_index: Option<u64>,
    /// The last entry it has applied.
    pub applied_index: Option<u64>,
    /// The last entry in its newest snapshot.
    pub snapshot_index: Option<u64>,
    /// The last entry that is no longer in its log.
    pub purged_index: Option<u64>,
    /// Members with a vote. During a change, those of both sides.
    pub voters: BTreeSet<u64>,
    /// Members without a vote.
    pub learners: BTreeSet<u64>,
    /// All members.
    pub members: BTreeMap<u64, Node>,
    /// On the leader: the last entry each member is known to have.
    pub replicated_index: BTreeMap<u64, Option<u64>>,
    /// On the leader: how long ago each other member answered last, if it ever did.
    pub silent_for: BTreeMap<u64, Option<Duration>>,
}

impl<S: StateMachine> Consensus<S> {
    /// What this node knows, from memory; never waits.
    pub fn status(&self) -> Status {
        status(&self.core)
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
    let heard_of = metrics.heartbeat.iter().flatten();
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
        silent_for: heard_of.map(|(id, at)| (*id, at.map(|at| at.elapsed()))).collect(),
    }
}
