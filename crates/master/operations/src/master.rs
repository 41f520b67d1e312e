//! The installation overview, and Raft membership changes.

use crate::error::{ErrorKind, OperationError};
use crate::{Consistency, Operations};
use barque_consensus::Status;
use barque_context::access::{Permission, ResourceType};
use barque_model::{ServiceStatus, limits};
use barque_replica::Health;
use barque_storage::Node;
use std::collections::BTreeMap;

/// The Raft role of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The current leader.
    Leader,
    /// A voter that is not the leader.
    Follower,
    /// A non-voting member.
    Learner,
}

/// A Raft member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Master {
    /// The Raft node ID.
    pub id: u64,
    /// Name, zone and addresses.
    pub node: Node,
    /// The member's role, as known to the responding master.
    pub role: Role,
    /// The highest log index known to be replicated to the member.
    pub matched_index: Option<u64>,
    /// Number of committed entries that the member lacks.
    pub lag_entries: u64,
    /// Whether the member responds to the leader or, while there is no leader, to the responding master.
    pub reachable: bool,
    /// Why the member does not count towards the failure tolerance.
    pub fault: Option<String>,
}

/// A summary of the installation, as seen by the responding master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overview {
    /// Name of the responding master.
    pub answered_by: String,
    /// Name of the leader; empty while there is none.
    pub leader: String,
    /// Raft term.
    pub term: u64,
    /// Index of the last entry in the log.
    pub last_log_index: u64,
    /// Index of the last entry applied.
    pub applied_index: u64,
    /// The active feature level.
    pub feature_level: u32,
    /// All members, ordered by ID.
    pub masters: Vec<Master>,
    /// Resource counts.
    pub counts: Counts,
    /// Whether the responding master is in contact with a leader that has a quorum.
    pub has_quorum: bool,
    /// Number of further voters that can fail before the quorum is lost.
    pub failure_tolerance: u32,
    /// Human-readable conditions that need an operator's attention.
    pub alarms: Vec<String>,
}

/// Resource counts across all clusters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    /// Number of ACTIVE clusters.
    pub clusters: u32,
    /// Number of registered instances.
    pub instances: u32,
    /// Number of instances whose agents are connected.
    pub connected_instances: u32,
    /// Number of RUNNING tasks.
    pub running_tasks: u32,
    /// Number of tasks that have not reached RUNNING yet.
    pub pending_tasks: u32,
    /// Number of ACTIVE services.
    pub services: u32,
}

impl Operations {
    /// Returns a summary of the installation. A stale read succeeds even without a leader.
    ///
    /// # Errors
    ///
    /// Returns an unavailable error if a linearizable read is requested and cannot be served.
    pub async fn overview(&self, consistency: Consistency) -> Result<Overview, OperationError> {
        self.authorize_read(consistency, Permission::new("barque:GetStatus")).await?;

        let counts = self.read(consistency, |state| {
            let mut counts = Counts::default();
            let add = |count: &mut u32, more: u32| *count = count.saturating_add(more);
            add(&mut counts.clusters, count(state.clusters().filter(|cluster| cluster.active)));
            let active = state.services().filter(|service| service.status == ServiceStatus::Active);
            add(&mut counts.services, count(active));
            for instance in state.instances() {
                add(&mut counts.instances, 1);
                add(&mut counts.connected_instances, u32::from(instance.connected));
                if let Some(usage) = state.usage(instance.id) {
                    add(&mut counts.running_tasks, usage.running_tasks);
                    add(&mut counts.pending_tasks, usage.pending_tasks);
                }
            }
            Ok((counts, state.feature_level()))
        });
        let (counts, feature_level) = counts.await?;
        let status = self.replica().consensus().status();
        Ok(overview(&status, self.health(), counts, feature_level))
    }

    /// Returns the address of this master's AWS endpoint, or `None` if none is configured.
    #[must_use]
    pub fn aws_address(&self) -> Option<String> {
        let status = self.replica().consensus().status();
        let address = status.members.get(&status.node_id).map(|node| node.aws_addr.clone());
        address.filter(|address| !address.is_empty())
    }

    /// Adds a master as a learner.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` if the name, ID or address is in use. See also
    /// [`Operations::remove_master`].
    pub async fn add_learner(&self, id: u64, node: &Node) -> Result<(), OperationError> {
        let permission = Permission::new("barque:AddLearner").affects(ResourceType::Named, [&node.name]);
        self.authorize(permission).await?;

        self.validate_new_member(id, node, None)?;
        self.replica().consensus().add_learner(id, node).await?;
        self.emit_membership_event(&node.name, "is a member, without a vote").await;
        Ok(())
    }

    /// Promotes a learner to a voter.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::remove_master`].
    pub async fn promote_learner(&self, name: &str) -> Result<(), OperationError> {
        let permission = Permission::new("barque:PromoteLearner").affects(ResourceType::Named, [name]);
        self.authorize(permission).await?;

        let id = self.master_id(name)?;
        self.replica().consensus().promote(id).await?;
        self.emit_membership_event(name, "is now a voter").await;
        Ok(())
    }

    /// Removes a master from the Raft membership. With `force`, its blobs may be lost.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` if no master has this name, `InvalidParameterException` if the
    /// membership change is rejected or would lose blobs, or an unavailable error if no leader completes it in
    /// time.
    pub async fn remove_master(&self, name: &str, force: bool) -> Result<(), OperationError> {
        let permission = Permission::new("barque:RemoveMaster").affects(ResourceType::Named, [name]);
        self.authorize(permission).await?;

        let id = self.master_id(name)?;
        if !force {
            self.prepare_removal(id).await?;
        }

        self.replica().consensus().remove(id).await?;
        self.emit_membership_event(name, "was removed").await;
        Ok(())
    }

    /// Replaces the master `old` with a new one, which may have the same addresses.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::add_learner`] and [`Operations::remove_master`].
    pub async fn replace_master(&self, old: &str, id: u64, node: &Node) -> Result<(), OperationError> {
        let permission =
            Permission::new("barque:ReplaceMaster").affects(ResourceType::Named, [old, &node.name]);
        self.authorize(permission).await?;

        let old_id = self.master_id(old)?;
        self.validate_new_member(id, node, Some(old_id))?;
        self.prepare_removal(old_id).await?;
        self.replica().consensus().replace(old_id, id, node).await?;
        self.emit_membership_event(&node.name, &format!("has replaced master {old}, which was removed"))
            .await;
        Ok(())
    }

    /// Emits a membership event. The caller is recorded separately, in the audit trail.
    async fn emit_membership_event(&self, name: &str, description: &str) {
        self.replica()
            .record_master_event("barque:masters", name, &format!("master {name} {description}"))
            .await;
    }

    /// Transfers leadership to the named voter, or by default to the most up-to-date one.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::remove_master`].
    pub async fn transfer_leadership(&self, to: Option<&str>) -> Result<(), OperationError> {
        let permission = Permission::new("barque:TransferLeadership").affects(ResourceType::Named, to);
        self.authorize(permission).await?;

        let to = to.map(|name| self.master_id(name)).transpose()?;
        Ok(self.replica().consensus().transfer_leadership(to).await?)
    }

    fn master_id(&self, name: &str) -> Result<u64, OperationError> {
        let members = self.replica().consensus().status().members;
        let found = members.iter().find(|(_, node)| node.name == name).map(|(id, _)| *id);
        found.ok_or_else(|| {
            let names: Vec<&str> = members.values().map(|node| node.name.as_str()).collect();
            OperationError::new(
                ErrorKind::ResourceNotFound,
                format!("There is no master '{name}'. The masters are: {}.", names.join(", ")),
            )
        })
    }

    fn validate_new_member(&self, id: u64, node: &Node, replaces: Option<u64>) -> Result<(), OperationError> {
        if node.name.is_empty() || node.name.len() > limits::NAME_LENGTH_MAX {
            return Err(OperationError::invalid("A master's name must be 1 to 255 characters long."));
        }
        let members: BTreeMap<u64, Node> = self.replica().consensus().status().members;
        let conflict = members.iter().find(|(other, member)| {
            let has_address = member.raft_addr == node.raft_addr && Some(**other) != replaces;
            **other == id && !member.has_same_settings(node)
                || **other != id && (member.name == node.name || has_address)
        });
        match conflict {
            None => Ok(()),
            Some((other, member)) => Err(OperationError::invalid(format!(
                "Master {} ({other}, {}) already has this ID, name or address.",
                member.name, member.raft_addr
            ))),
        }
    }
}

fn overview(status: &Status, health: Health, counts: Counts, feature_level: u32) -> Overview {
    let name = |id: u64| status.members.get(&id).map(|node| node.name.clone()).unwrap_or_default();
    let role = |id: &u64| {
        if status.leader == Some(*id) {
            Role::Leader
        } else if status.voters.contains(id) {
            Role::Follower
        } else {
            Role::Learner
        }
    };
    let member = |id: &u64| health.members.get(id).copied().unwrap_or_default();
    let masters = status.members.iter().map(|(id, node)| Master {
        id: *id,
        node: node.clone(),
        role: role(id),
        matched_index: Some(member(id).matched_index).filter(|index| *index > 0),
        lag_entries: member(id).lag_entries,
        reachable: member(id).is_reachable,
        fault: health.faults.get(id).cloned(),
    });
    Overview {
        answered_by: name(status.node_id),
        leader: status.leader.map(name).unwrap_or_default(),
        term: status.term,
        last_log_index: status.last_log_index.unwrap_or_default(),
        applied_index: status.applied_index.unwrap_or_default(),
        feature_level,
        masters: masters.collect(),
        counts,
        has_quorum: health.has_quorum,
        failure_tolerance: health.failure_tolerance,
        alarms: health.alarms.into_iter().map(|alarm| alarm.message).collect(),
    }
}

fn count<T>(items: impl Iterator<Item = T>) -> u32 {
    u32::try_from(items.count()).unwrap_or(u32::MAX)
}

/// Derives a master's Raft node ID from its name. Names are never reused, so neither are IDs. A collision in
/// 63 bits of SHA-256 is negligible for a handful of names.
#[must_use]
pub fn node_id_for(name: &str) -> u64 {
    use sha2::{Digest, Sha256};
    let digest = Sha256::digest(name);
    let mut head = [0_u8; 8];
    head.copy_from_slice(&digest[..8]);
    u64::from_be_bytes(head) >> 1
}
