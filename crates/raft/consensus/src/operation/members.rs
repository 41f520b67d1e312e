//! Membership changes. Any node accepts them, and the leader executes them one at a time.

use super::status::status;
use crate::core::{ChangeFailure, Core};
use crate::error::MembershipError;
use crate::membership::Edit;
use crate::node::Consensus;
use crate::state_machine::StateMachine;
use crate::transport::Lane;
use barque_proto::raft::v1 as proto;
use barque_proto::raft::v1::change_members_request::Change;
use barque_storage::Node;
use barque_storage::types::Membership;
use barque_storage::wire;
use openraft::async_runtime::watch::WatchReceiver as _;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use tonic::Request;

/// Timeout of a membership change. A learner may need to receive a snapshot first.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// A learner within this many entries of the end of the log counts as caught up.
const CAUGHT_UP_ENTRIES: u64 = 128;
/// Timeout of a leadership transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between transfer requests. The target rejects a request while its log is not flushed.
const TRANSFER_RETRY_INTERVAL: Duration = Duration::from_millis(200);

impl<S: StateMachine> Consensus<S> {
    /// Adds a learner and waits until it has caught up. The node must be running with an empty log.
    ///
    /// # Errors
    ///
    /// Returns a [`MembershipError`] if the ID or Raft address is already in use with other settings, the
    /// change times out, or this node has halted.
    pub async fn add_learner(&self, id: u64, node: &Node) -> Result<(), MembershipError> {
        let node = Some(wire::node(node));
        self.change(Change::AddLearner(proto::AddLearner { node_id: id, node })).await
    }

    /// Promotes a learner to voter.
    ///
    /// # Errors
    ///
    /// Returns a [`MembershipError`] if the node is not a member or is a permanent non-voter, the new voters
    /// lack a quorum, the change times out, or this node has halted.
    pub async fn promote(&self, id: u64) -> Result<(), MembershipError> {
        self.change(Change::Promote(proto::Promote { node_id: id })).await
    }

    /// Removes a member. A leader that is removed transfers its leadership.
    ///
    /// # Errors
    ///
    /// Returns a [`MembershipError`] if the node is the last voter, the remaining voters lack a quorum, the
    /// change times out, or this node has halted.
    pub async fn remove(&self, id: u64) -> Result<(), MembershipError> {
        self.change(Change::Remove(proto::Remove { node_id: id })).await
    }

    /// Replaces a voter: the new node catches up as a learner, then both change in one step. The new node
    /// may have the old one's Raft address, because every Raft call names the node that it is for.
    ///
    /// # Errors
    ///
    /// Returns a [`MembershipError`] if `old` is not a voter, `new` cannot become one, the change times out,
    /// or this node has halted.
    pub async fn replace(&self, old: u64, new: u64, new_node: &Node) -> Result<(), MembershipError> {
        let new_node = Some(wire::node(new_node));
        self.change(Change::Replace(proto::Replace { old_node_id: old, new_node_id: new, new_node })).await
    }

    /// Transfers leadership to the voter `to`, or by default to the voter with the longest log.
    ///
    /// # Errors
    ///
    /// Returns a [`MembershipError`] if the target is not a voter or does not take over, no leader is found
    /// in time, or this node has halted.
    pub async fn transfer_leadership(&self, to: Option<u64>) -> Result<(), MembershipError> {
        self.change(Change::TransferLeadership(proto::TransferLeadership { to_node_id: to })).await
    }

    async fn change(&self, change: Change) -> Result<(), MembershipError> {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let core = &self.core;
        let attempts = async {
            loop {
                let leader = core.established_leader(deadline).await;
                match send_change(core, leader.map(|leader| leader.node_id), change.clone(), deadline).await {
                    Ok(()) => return Ok(()),
                    Err(ChangeFailure::Rejected(reason)) => return Err(MembershipError::Rejected(reason)),
                    Err(ChangeFailure::NotLeader(_)) => core.retry_backoff(deadline).await,
                }
            }
        };
        tokio::select! {
            biased;
            halt = core.until_halted() => Err(MembershipError::Halted(halt)),
            result = tokio::time::timeout_at(deadline, attempts) => result.unwrap_or(Err(MembershipError::NoLeader)),
        }
    }
}

/// Sends a change to the leader. Changes are idempotent, so a lost call is retried.
async fn send_change(
    core: &Core,
    leader: Option<u64>,
    change: Change,
    deadline: Instant,
) -> Result<(), ChangeFailure> {
    let unknown = || ChangeFailure::NotLeader(None);
    let leader = leader.ok_or_else(unknown)?;
    if leader == core.node_id {
        return core.change_members(change).await;
    }
    let node = core.member(leader).ok_or_else(unknown)?;
    let mut client = core.peers.client(leader, &node.raft_addr, Lane::Forward).map_err(|_| unknown())?;
    let mut request = Request::new(proto::ChangeMembersRequest { change: Some(change) });
    request.set_timeout(deadline.saturating_duration_since(Instant::now()));
    let response = client.change_members(request).await.map_err(|_| unknown())?;
    match response.into_inner().result {
        Some(proto::change_members_response::Result::Done(proto::Empty {})) => Ok(()),
        Some(proto::change_members_response::Result::Rejected(reason)) => {
            Err(ChangeFailure::Rejected(reason))
        }
        Some(proto::change_members_response::Result::NotLeader(other)) => {
            Err(ChangeFailure::NotLeader(other.leader_id))
        }
        None => Err(unknown()),
    }
}

impl Core {
    /// Executes a change on the leader.
    pub(crate) async fn change_members(&self, change: Change) -> Result<(), ChangeFailure> {
        let leadership = *self.leadership.borrow();
        if !leadership.is_local {
            return Err(ChangeFailure::NotLeader(leadership.leader));
        }
        match change {
            Change::AddLearner(proto::AddLearner { node_id, node }) => {
                self.add_learner(node_id, wire::read_node(node.unwrap_or_default()), None).await
            }
            Change::Promote(proto::Promote { node_id }) => self.promote(node_id).await,
            Change::Remove(proto::Remove { node_id }) => self.remove(node_id).await,
            Change::Replace(proto::Replace { old_node_id, new_node_id, new_node }) => {
                self.replace(old_node_id, new_node_id, wire::read_node(new_node.unwrap_or_default())).await
            }
            Change::TransferLeadership(proto::TransferLeadership { to_node_id }) => {
                self.transfer_leadership(to_node_id).await
            }
        }
    }

    /// Adds a learner. Only the member that it `replaces` may have the same Raft address.
    async fn add_learner(&self, id: u64, node: Node, replaces: Option<u64>) -> Result<(), ChangeFailure> {
        // The leader records the directory that it finds at the node, not one that a caller names.
        let node = Node { directory_id: 0, is_rejoining: false, ..node };
        let added = self.reconfigure(|members| {
            if let Some(existing) = members.get_node(&id) {
                if existing.has_same_settings(&node) {
                    return Ok(None);
                }
                let name = &existing.name;
                return Err(rejected(format!(
                    "node {id} is already a member with different settings; run `barque master rm \
                     {name}` first"
                )));
            }
            if node.raft_addr.is_empty() {
                return Err(rejected(format!("node {id} has no Raft address")));
            }
            let mut others = members.nodes().filter(|(other, _)| Some(**other) != replaces);
            if let Some((_, other)) = others.find(|(_, other)| other.raft_addr == node.raft_addr) {
                let old = &other.name;
                let new = &node.name;
                let address = &node.raft_addr;
                return Err(rejected(format!(
                    "{old} already has the Raft address {address}; if {new} is its successor, run \
                     `barque master replace --old {old} {new}`"
                )));
            }
            Ok(Some(Edit::new(members).set(id, node)))
        });
        added.await?;
        self.discovery.probe_now();
        self.wait_until_caught_up(id).await
    }

    /// Returns whether a member has nearly all entries. These must include the current membership, because
    /// earlier acknowledgements may have come from a directory that it no longer has.
    pub(crate) fn has_caught_up(&self, id: u64) -> Result<bool, ChangeFailure> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let replication = metrics.replication.as_ref().ok_or(ChangeFailure::NotLeader(None))?;
        let nearly_all = metrics.last_log_index.unwrap_or(0).saturating_sub(CAUGHT_UP_ENTRIES);
        let needed = metrics.membership_config.log_id().map_or(0, |entry| entry.index).max(nearly_all);
        let matched = replication.get(&id).copied().flatten();
        Ok(id == self.node_id || matched.is_some_and(|matched| matched.index >= needed))
    }

    async fn wait_until_caught_up(&self, id: u64) -> Result<(), ChangeFailure> {
        let mut metrics = self.raft.metrics();
        while !self.has_caught_up(id)? {
            metrics.changed().await.map_err(|_| ChangeFailure::NotLeader(None))?;
        }
        Ok(())
    }

    async fn promote(&self, id: u64) -> Result<(), ChangeFailure> {
        let plan = |members: &Membership| match members.get_node(&id) {
            None => Err(rejected(format!("node {id} is not a member; add it as a learner first"))),
            Some(node) if node.non_voter => {
                Err(rejected(format!("node {id} is a permanent non-voter; remove it and add it again")))
            }
            Some(node) => Ok(Edit::new(members).promote(id, node)),
        };
        // Check the quorum up front as well, because a learner that is down never catches up.
        let members = self.membership();
        self.require_quorum(members.membership(), plan(members.membership())?.voters()).await?;
        self.wait_until_caught_up(id).await?;
        self.reconfigure(|members| plan(members).map(Some)).await
    }

    async fn remove(&self, id: u64) -> Result<(), ChangeFailure> {
        let removed = self.reconfigure(|members| {
            let edit = Edit::new(members).remove(id);
            if edit.voters().is_empty() {
                return Err(rejected(format!("node {id} is the last voter")));
            }
            // A retried request finds the member already removed.
            Ok(members.get_node(&id).map(|_| edit))
        });
        removed.await
    }

    async fn replace(&self, old: u64, new: u64, new_node: Node) -> Result<(), ChangeFailure> {
        if old == new {
            return Err(rejected(
                "a master cannot replace itself; to keep its name, restart it with an empty data directory"
                    .to_owned(),
            ));
        }
        let check = |members: &Membership| {
            let is_rejoining = members.get_node(&old).is_some_and(|node| node.is_rejoining);
            let has_vote = is_rejoining || members.voter_ids().any(|id| id == old || id == new);
            if has_vote { Ok(()) } else { Err(rejected(format!("node {old} is not a voter"))) }
        };
        check(self.membership().membership())?;
        if new_node.non_voter {
            return Err(rejected(format!("node {new} is a permanent non-voter and cannot replace a voter")));
        }
        self.add_learner(new, new_node, Some(old)).await?;
        let replaced = self.reconfigure(|members| {
            check(members)?;
            let node = members.get_node(&new).ok_or_else(|| rejected(format!("node {new} was removed")))?;
            Ok(Some(Edit::new(members).promote(new, node).remove(old)))
        });
        replaced.await
    }

    /// Transfers leadership away from this node.
    pub(crate) async fn transfer_leadership(&self, to: Option<u64>) -> Result<(), ChangeFailure> {
        let status = status(self);
        let to = to.or_else(|| most_advanced(&status.replicated_index, &status.voters, self.node_id));
        let Some(to) = to else { return Err(rejected("there is no other voter".to_owned())) };
        if to == self.node_id {
            return Ok(());
        }
        if !status.voters.contains(&to) {
            return Err(rejected(format!("node {to} is not a voter")));
        }
        let deadline = Instant::now() + TRANSFER_TIMEOUT;
        let mut leadership = self.leadership.clone();
        let guard = self.transfers.begin();
        let shut_down = |_| ChangeFailure::NotLeader(None);
        while Instant::now() < deadline {
            self.raft.trigger().transfer_leader(to).await.map_err(shut_down)?;
            // Raft processes messages in order: if this node is still the leader, it sent the request in this
            // term.
            let vote = self.raft.with_raft_state(|state| *state.vote_ref()).await.map_err(shut_down)?;
            if vote.committed && vote.leader_id.node_id == self.node_id {
                guard.record_request(vote.leader_id.term);
            }
            let new_leader =
                leadership.wait_for(|leadership| leadership.leader.is_some() && !leadership.is_local);
            if let Ok(Ok(leadership)) = tokio::time::timeout(TRANSFER_RETRY_INTERVAL, new_leader).await {
                return if leadership.leader == Some(to) {
                    Ok(())
                } else {
                    Err(rejected(format!("node {:?} was elected instead of node {to}", leadership.leader)))
                };
            }
        }
        Err(rejected(format!("node {to} did not take over within {} ms", TRANSFER_TIMEOUT.as_millis())))
    }
}

fn most_advanced(
    replicated: &BTreeMap<u64, Option<u64>>,
    voters: &BTreeSet<u64>,
    own_id: u64,
) -> Option<u64> {
    let others = voters.iter().filter(|id| **id != own_id);
    others.max_by_key(|id| replicated.get(id).copied().flatten()).copied()
}

fn rejected(reason: String) -> ChangeFailure {
    ChangeFailure::Rejected(reason)
}
