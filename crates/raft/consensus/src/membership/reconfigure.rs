//! The only path by which the leader changes the membership, whether for an operator, the autopilot or a
//! repair.

use crate::core::{ChangeFailure, Core};
use barque_storage::Node;
use barque_storage::types::{Membership, StoredMembership, TypeConfig};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, Precondition};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A voter that has not acknowledged a heartbeat within this time counts as down. It allows many round trips
/// on any supported link.
const QUORUM_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// A change to a membership.
pub(crate) struct Edit {
    voters: BTreeSet<u64>,
    nodes: BTreeMap<u64, Node>,
    removed: Option<u64>,
}

impl Edit {
    /// Creates an edit that leaves `members` unchanged.
    pub(crate) fn new(members: &Membership) -> Self {
        let voters = members.get_joint_config().last().cloned().unwrap_or_default();
        Self { voters, nodes: BTreeMap::new(), removed: None }
    }

    /// Returns the voters after the change.
    pub(crate) const fn voters(&self) -> &BTreeSet<u64> {
        &self.voters
    }

    /// Adds a learner, or replaces the record of a member.
    pub(crate) fn set(mut self, id: u64, node: Node) -> Self {
        self.nodes.insert(id, node);
        self
    }

    pub(crate) fn promote(mut self, id: u64, node: &Node) -> Self {
        self.voters.insert(id);
        self.set(id, Node { is_rejoining: false, ..node.clone() })
    }

    pub(super) fn demote(mut self, id: u64, node: &Node) -> Self {
        self.voters.remove(&id);
        self.set(id, Node { is_rejoining: true, ..node.clone() })
    }

    pub(crate) fn remove(mut self, id: u64) -> Self {
        self.voters.remove(&id);
        Self { removed: Some(id), ..self }
    }
}

impl Core {
    /// Commits the edit, if any, that `plan` derives from the current membership. Changes run one at a time.
    pub(crate) async fn reconfigure(
        &self,
        plan: impl FnOnce(&Membership) -> Result<Option<Edit>, ChangeFailure>,
    ) -> Result<(), ChangeFailure> {
        let _guard = self.membership_lock.lock().await;
        let mut current = self.committed_membership().await?;
        if let [old, new] = current.membership().get_joint_config().as_slice() {
            // openraft does not finish a change if its leader or caller was lost between its two entries.
            let is_rejoining = |id| current.membership().get_node(id).is_some_and(|node| node.is_rejoining);
            let retain = old.difference(new).any(is_rejoining);
            self.commit(&current, ChangeMembers::ReplaceAllVoters(new.clone()), retain).await?;
            current = self.committed_membership().await?;
        }
        let members = current.membership();
        let Some(Edit { voters, nodes, removed }) = plan(members)? else { return Ok(()) };
        self.require_quorum(members, &voters).await?;
        // A voter stays a member until the joint configuration ends, and is dropped then unless it is
        // retained.
        let learner = members.learner_ids().filter(|id| Some(*id) == removed).collect();
        let changes = vec![
            ChangeMembers::SetNodes(nodes),
            ChangeMembers::RemoveNodes(learner),
            ChangeMembers::ReplaceAllVoters(voters),
        ];
        self.commit(&current, ChangeMembers::Batch(changes), removed.is_none()).await
    }

    /// Returns the membership if this node is the leader and may change it.
    async fn committed_membership(&self) -> Result<Arc<StoredMembership>, ChangeFailure> {
        let id = self.node_id;
        let members = self.raft.with_raft_state(move |state| {
            let members = state.membership_state.effective();
            let is_committed = members.log_id() == state.membership_state.committed().log_id();
            let is_leader = state.vote_ref().committed && state.vote_ref().leader_id.node_id == id;
            // A leader that has removed itself stays the leader until it has transferred leadership, and
            // openraft accepts no further change from it.
            let is_voter = members.membership().voter_ids().any(|voter| voter == id);
            (is_committed && is_leader && is_voter).then(|| Arc::clone(members))
        });
        members.await.ok().flatten().ok_or(ChangeFailure::NotLeader(None))
    }

    async fn commit(
        &self,
        based_on: &StoredMembership,
        change: ChangeMembers<u64, Node>,
        retain: bool,
    ) -> Result<(), ChangeFailure> {
        let unchanged = Precondition::LastMembershipLogId { last_membership_log_id: *based_on.log_id() };
        self.raft.change_membership_if(change, retain, [unchanged]).await.map(drop).map_err(failure)
    }

    /// Rejects a new voter set unless quorums of both it and the current set acknowledge a fresh heartbeat. A
    /// membership takes effect as soon as it is appended, so one that cannot be committed cannot be reverted
    /// either.
    pub(crate) async fn require_quorum(
        &self,
        members: &Membership,
        new: &BTreeSet<u64>,
    ) -> Result<(), ChangeFailure> {
        let Some(old) = members.get_joint_config().last().filter(|old| *old != new) else { return Ok(()) };
        let since = Instant::now();
        let mut metrics = self.raft.metrics();
        self.raft.trigger().heartbeat().await.map_err(|_| ChangeFailure::NotLeader(None))?;
        loop {
            let heartbeats =
                metrics.borrow_and_update().heartbeat.clone().ok_or(ChangeFailure::NotLeader(None))?;
            let has_responded = |id: &u64| {
                let sent_at = heartbeats.get(id).copied().flatten();
                *id == self.node_id
                    || sent_at
                        .is_some_and(|at| openraft::Instant::elapsed(&at.into_inner()) <= since.elapsed())
            };
            let has_quorum = |voters: &BTreeSet<u64>| {
                2 * voters.iter().filter(|id| has_responded(id)).count() > voters.len()
            };
            if has_quorum(old) && has_quorum(new) {
                return Ok(());
            }
            if since.elapsed() >= QUORUM_CHECK_TIMEOUT {
                let silent =
                    old.union(new).filter(|id| !has_responded(id)).filter_map(|id| members.get_node(id));
                let silent: Vec<String> =
                    silent.map(|node| format!("{} ({})", node.name, node.raft_addr)).collect();
                return Err(ChangeFailure::Rejected(format!(
                    "this change would leave the cluster without a quorum: no response from {}. Start \
                     or remove the unresponsive masters first",
                    silent.join(", ")
                )));
            }
            if let Ok(Err(_ended)) =
                tokio::time::timeout_at(since + QUORUM_CHECK_TIMEOUT, metrics.changed()).await
            {
                return Err(ChangeFailure::NotLeader(None));
            }
        }
    }
}

fn failure(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> ChangeFailure {
    match error {
        RaftError::APIError(
            ClientWriteError::ForwardToLeader(forward) | ClientWriteError::LogEntryDiscarded(forward),
        ) => ChangeFailure::NotLeader(forward.leader_id),
        // A new leader has not committed anything yet, or another change intervened; a retry will succeed.
        RaftError::APIError(
            ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_),
            )
            | ClientWriteError::PreconditionFailed(_),
        )
        | RaftError::Fatal(_) => ChangeFailure::NotLeader(None),
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => {
            ChangeFailure::Rejected(error.to_string())
        }
    }
}
