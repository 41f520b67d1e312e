//! Changes of the members: asked of any node, carried out by the leader, one at a time.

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

/// A change ends within this time, or is given up. A learner may have to receive a snapshot first.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// A learner so near to the end of the log has caught up.
const CAUGHT_UP_ENTRIES: u64 = 128;
/// Leadership is handed over within this time, or not at all.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
/// A transfer is asked for again after this time: the target refuses it while its log is not flushed.
const TRANSFER_RETRY: Duration = Duration::from_millis(200);

impl<S: StateMachine> Consensus<S> {
    /// Adds a member without a vote, and waits until it has caught up. The node must be running and empty.
    pub async fn add_learner(&self, id: u64, node: &Node) -> Result<(), MembershipError> {
        let node = Some(wire::node(node));
        self.change(Change::AddLearner(proto::AddLearner { node_id: id, node })).await
    }

    /// Gives a vote to a learner.
    pub async fn promote(&self, id: u64) -> Result<(), MembershipError> {
        self.change(Change::Promote(proto::Promote { node_id: id })).await
    }

    /// Takes a member out. A leader that is taken out hands over first.
    pub async fn remove(&self, id: u64) -> Result<(), MembershipError> {
        self.change(Change::Remove(proto::Remove { node_id: id })).await
    }

    /// Puts a new voter in the place of an old one: the new one catches up first, then both change in one step.
    pub async fn replace(&self, old: u64, new: u64, new_node: &Node) -> Result<(), MembershipError> {
        let new_node = Some(wire::node(new_node));
        self.change(Change::Replace(proto::Replace { old_node_id: old, new_node_id: new, new_node })).await
    }

    /// Moves leadership to this voter, or to the one with the longest log.
    pub async fn transfer_leadership(&self, to: Option<u64>) -> Result<(), MembershipError> {
        self.change(Change::TransferLeadership(proto::TransferLeadership { to_node_id: to })).await
    }

    async fn change(&self, change: Change) -> Result<(), MembershipError> {
        let until = Instant::now() + CHANGE_TIMEOUT;
        let core = &self.core;
        let attempts = async {
            loop {
                let leader = core.established_leader(until).await;
                match ask(core, leader.map(|leader| leader.node_id), change.clone(), until).await {
                    Ok(()) => return Ok(()),
                    Err(ChangeFailure::Refused(reason)) => return Err(MembershipError::Refused(reason)),
                    Err(ChangeFailure::NotLeader(_)) => core.pause(until).await,
                }
            }
        };
        tokio::select! {
            biased;
            halt = core.until_halted() => Err(MembershipError::Halted(halt)),
            ended = tokio::time::timeout_at(until, attempts) => ended.unwrap_or(Err(MembershipError::NoLeader)),
        }
    }
}

/// Has the leader carry out a change. Every change can be repeated, so a call that is lost is made again.
async fn ask(core: &Core, leader: Option<u64>, change: Change, until: Instant) -> Result<(), ChangeFailure> {
    let unknown = || ChangeFailure::NotLeader(None);
    let leader = leader.ok_or_else(unknown)?;
    if leader == core.node_id {
        return core.change_members(change).await;
    }
    let node = core.member(leader).ok_or_else(unknown)?;
    let mut client = core.peers.client(leader, &node.raft_addr, Lane::Forward).map_err(|_| unknown())?;
    let mut request = Request::new(proto::ChangeMembersRequest { change: Some(change) });
    request.set_timeout(until.saturating_duration_since(Instant::now()));
    let response = client.change_members(request).await.map_err(|_| unknown())?;
    match response.into_inner().result {
        Some(proto::change_members_response::Result::Done(proto::Empty {})) => Ok(()),
        Some(proto::change_members_response::Result::Refused(reason)) => Err(ChangeFailure::Refused(reason)),
        Some(proto::change_members_response::Result::NotLeader(other)) => {
            Err(ChangeFailure::NotLeader(other.leader_id))
        }
        None => Err(unknown()),
    }
}

impl Core {
    /// Carries out a change on the leader.
    pub(crate) async fn change_members(&self, change: Change) -> Result<(), ChangeFailure> {
        let leadership = *self.leadership.borrow();
        if !leadership.is_local {
            return Err(ChangeFailure::NotLeader(leadership.leader));
        }
        match change {
            Change::AddLearner(proto::AddLearner { node_id, node }) => {
                self.add_learner(node_id, wire::read_node(node.unwrap_or_default())).await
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

    async fn add_learner(&self, id: u64, node: Node) -> Result<(), ChangeFailure> {
        // The leader records the directory that it finds at the node, not one that a caller names.
        let node = Node { directory_id: 0, is_rejoining: false, ..node };
        let added = self.reconfigure(|members| {
            if let Some(present) = members.get_node(&id) {
                if present.has_same_settings(&node) {
                    return Ok(None);
                }
                let name = &present.name;
                return Err(refused(format!(
                    "node {id} is a member with other settings; run `barque master rm {name}` first"
                )));
            }
            if node.raft_addr.is_empty()
                || members.nodes().any(|(_, other)| other.raft_addr == node.raft_addr)
            {
                return Err(refused(format!("node {id} needs a Raft address of its own")));
            }
            Ok(Some(Edit::of(members).set(id, node)))
        });
        added.await?;
        self.discovery.probe_soon();
        self.caught_up(id).await
    }

    /// Whether a member has nearly all entries. These must include the current membership: what it acknowledged before that may have
    /// been on a directory that it no longer has.
    pub(crate) fn has_caught_up(&self, id: u64) -> Result<bool, ChangeFailure> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let replication = metrics.replication.as_ref().ok_or(ChangeFailure::NotLeader(None))?;
        let nearly_all = metrics.last_log_index.unwrap_or(0).saturating_sub(CAUGHT_UP_ENTRIES);
        let needed = metrics.membership_config.log_id().map_or(0, |entry| entry.index).max(nearly_all);
        let matched = replication.get(&id).copied().flatten();
        Ok(id == self.node_id || matched.is_some_and(|matched| matched.index >= needed))
    }

    async fn caught_up(&self, id: u64) -> Result<(), ChangeFailure> {
        let mut metrics = self.raft.metrics();
        while !self.has_caught_up(id)? {
            metrics.changed().await.map_err(|_| ChangeFailure::NotLeader(None))?;
        }
        Ok(())
    }

    async fn promote(&self, id: u64) -> Result<(), ChangeFailure> {
        let plan = |members: &Membership| match members.get_node(&id) {
            None => Err(refused(format!("node {id} is no member; add it as a learner first"))),
            Some(node) if node.non_voter => {
                Err(refused(format!("node {id} is a member that never votes; take it out and add it anew")))
            }
            Some(node) => Ok(Edit::of(members).promote(id, node)),
        };
        // Checked first as well, because a learner that is down never catches up.
        let members = self.membership();
        self.require_quorum(members.membership(), plan(members.membership())?.voters()).await?;
        self.caught_up(id).await?;
        self.reconfigure(|members| plan(members).map(Some)).await
    }

    async fn remove(&self, id: u64) -> Result<(), ChangeFailure> {
        let removed = self.reconfigure(|members| {
            let edit = Edit::of(members).remove(id);
            if edit.voters().is_empty() {
                return Err(refused(format!("node {id} is the last voter")));
            }
            // A repeated request finds it gone.
            Ok(members.get_node(&id).map(|_| edit))
        });
        removed.await
    }

    async fn replace(&self, old: u64, new: u64, new_node: Node) -> Result<(), ChangeFailure> {
        if old == new {
            return Err(refused("a node cannot replace itself; give the new one another id".to_owned()));
        }
        let check = |members: &Membership| {
            let is_rejoining = members.get_node(&old).is_some_and(|node| node.is_rejoining);
            let has_vote = is_rejoining || members.voter_ids().any(|id| id == old || id == new);
            if has_vote { Ok(()) } else { Err(refused(format!("node {old} has no vote"))) }
        };
        check(self.membership().membership())?;
        if new_node.non_voter {
            return Err(refused(format!(
                "node {new} never votes, and cannot take the place of one that does"
            )));
        }
        self.add_learner(new, new_node).await?;
        let replaced = self.reconfigure(|members| {
            check(members)?;
            let node = members.get_node(&new).ok_or_else(|| refused(format!("node {new} was removed")))?;
            Ok(Some(Edit::of(members).promote(new, node).remove(old)))
        });
        replaced.await
    }

    /// Moves leadership away from this node.
    pub(crate) async fn transfer_leadership(&self, to: Option<u64>) -> Result<(), ChangeFailure> {
        let status = status(self);
        let to = to.or_else(|| most_advanced(&status.replicated_index, &status.voters, self.node_id));
        let Some(to) = to else { return Err(refused("there is no other voter".to_owned())) };
        if to == self.node_id {
            return Ok(());
        }
        if !status.voters.contains(&to) {
            return Err(refused(format!("node {to} has no vote")));
        }
        let until = Instant::now() + TRANSFER_TIMEOUT;
        let mut leadership = self.leadership.clone();
        let under_way = self.hand_over.begin();
        let ended = |_| ChangeFailure::NotLeader(None);
        while Instant::now() < until {
            self.raft.trigger().transfer_leader(to).await.map_err(ended)?;
            // It does one thing after the other: if it still leads, it has asked in this term.
            let vote = self.raft.with_raft_state(|state| *state.vote_ref()).await.map_err(ended)?;
            if vote.committed && vote.leader_id.node_id == self.node_id {
                under_way.asked(vote.leader_id.term);
            }
            let gone = leadership.wait_for(|leadership| leadership.leader.is_some() && !leadership.is_local);
            if let Ok(Ok(leadership)) = tokio::time::timeout(TRANSFER_RETRY, gone).await {
                return if leadership.leader == Some(to) {
                    Ok(())
                } else {
                    Err(refused(format!("node {:?} was elected instead of node {to}", leadership.leader)))
                };
            }
        }
        Err(refused(format!("node {to} did not take over within {} ms", TRANSFER_TIMEOUT.as_millis())))
    }
}

fn most_advanced(replicated: &BTreeMap<u64, Option<u64>>, voters: &BTreeSet<u64>, me: u64) -> Option<u64> {
    let others = voters.iter().filter(|id| **id != me);
    others.max_by_key(|id| replicated.get(id).copied().flatten()).copied()
}

fn refused(reason: String) -> ChangeFailure {
    ChangeFailure::Refused(reason)
}
