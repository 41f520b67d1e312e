//! Operations on the masters: the installation at a glance, and its Raft members.

use crate::error::{ErrorKind, OperationError};
use crate::{Consistency, Operations};
use barque_codec::feature_level::NON_VOTERS;
use barque_consensus::{MembershipError, Status};
use barque_model::{ServiceStatus, limits};
use barque_state::State;
use barque_storage::Node;
use std::collections::BTreeMap;
use std::time::Duration;

/// A member that has been silent longer does not count as reachable: many heartbeats, in every profile.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// What a member does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It leads.
    Leader,
    /// It votes.
    Follower,
    /// It follows without a vote.
    Learner,
}

/// A Raft member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Master {
    /// Raft id.
    pub id: u64,
    /// Name, zone and addresses.
    pub node: Node,
    /// What it does, as the answering master knows.
    pub role: Role,
    /// The last entry it is known to have: only the leader knows.
    pub matched_index: Option<u64>,
    /// Whether it answered the leader within the last second: false unless the leader tells.
    pub reachable: bool,
}

/// The installation at a glance, as the answering master sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overview {
    /// Name of the answering master.
    pub answered_by: String,
    /// Name of the leader; empty while there is none.
    pub leader: String,
    /// Raft term.
    pub term: u64,
    /// Index of the last entry in the log.
    pub last_log_index: u64,
    /// Index of the last entry applied.
    pub applied_index: u64,
    /// Feature level in force.
    pub feature_level: u32,
    /// All members, in order of their ids.
    pub masters: Vec<Master>,
    /// What is counted.
    pub counts: Counts,
    /// What somebody must see to, for people.
    pub alarms: Vec<String>,
}

/// What is counted in all clusters together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    /// Clusters ACTIVE.
    pub clusters: u32,
    /// Instances registered.
    pub instances: u32,
    /// Instances whose agents are connected.
    pub connected_instances: u32,
    /// Tasks RUNNING.
    pub running_tasks: u32,
    /// Tasks on their way to RUNNING.
    pub pending_tasks: u32,
    /// Services ACTIVE.
    pub services: u32,
}

impl Operations {
    /// The installation at a glance. A stale one is answered even without a leader.
    ///
    /// # Errors
    /// If a linearizable one cannot be had now.
    pub async fn overview(&self, consistency: Consistency) -> Result<Overview, OperationError> {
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
        let alarms = [self.replica().disk_alarms(), self.streams().alarms()].concat();
        Ok(Overview { alarms, ..overview(&status, counts, feature_level) })
    }

    /// Where AWS clients reach the answering master; `None` if it was not told.
    #[must_use]
    pub fn aws_address(&self) -> Option<String> {
        let status = self.replica().consensus().status();
        let address = status.members.get(&status.node_id).map(|node| node.aws_addr.clone());
        address.filter(|address| !address.is_empty())
    }

    /// Adds a master as a learner.
    ///
    /// # Errors
    /// `InvalidParameterException` if name, id or address are in use; see also [`Operations::remove_master`].
    pub async fn add_learner(&self, id: u64, node: &Node) -> Result<(), OperationError> {
        self.check_new(id, node)?;
        self.replica().consensus().add_learner(id, node).await?;
        self.tell(&node.name, "is a member, without a vote").await;
        Ok(())
    }

    /// Makes a learner a voter.
    ///
    /// # Errors
    /// As [`Operations::remove_master`].
    pub async fn promote_learner(&self, name: &str) -> Result<(), OperationError> {
        let id = self.master_id(name)?;
        self.replica().consensus().promote(id).await?;
        self.tell(name, "has a vote").await;
        Ok(())
    }

    /// Takes a master out.
    ///
    /// # Errors
    /// `ResourceNotFoundException` if there is none of this name, `InvalidParameterException` if consensus refuses, unavailable
    /// if no leader carried it out in time.
    pub async fn remove_master(&self, name: &str) -> Result<(), OperationError> {
        let id = self.master_id(name)?;
        self.replica().consensus().remove(id).await?;
        self.tell(name, "was taken out").await;
        Ok(())
    }

    /// Puts a new master in the place of an old one.
    ///
    /// # Errors
    /// As [`Operations::add_learner`] and [`Operations::remove_master`].
    pub async fn replace_master(&self, old: &str, id: u64, node: &Node) -> Result<(), OperationError> {
        let old_id = self.master_id(old)?;
        self.check_new(id, node)?;
        self.replica().consensus().replace(old_id, id, node).await?;
        self.tell(&node.name, &format!("has the vote of master {old}, which was taken out")).await;
        Ok(())
    }

    /// Who did it is in the audit trail.
    async fn tell(&self, name: &str, what: &str) {
        self.replica().tell_of_master("barque:masters", name, &format!("master {name} {what}")).await;
    }

    /// Hands leadership to another voter; to whichever is furthest if none is named.
    ///
    /// # Errors
    /// As [`Operations::remove_master`].
    pub async fn transfer_leadership(&self, to: Option<&str>) -> Result<(), OperationError> {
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

    fn check_new(&self, id: u64, node: &Node) -> Result<(), OperationError> {
        if node.name.is_empty() || node.name.len() > limits::NAME_LENGTH_MAX {
            return Err(OperationError::invalid("A master needs a name of 1 to 255 characters."));
        }
        let level = self.replica().with_state(State::feature_level);
        if node.non_voter && level < NON_VOTERS {
            return Err(OperationError::new(
                ErrorKind::UnsupportedFeature,
                format!(
                    "Masters that never vote need feature level {NON_VOTERS}, and {} is in force: upgrade all masters, then \
                     `barque upgrade --finalize`.",
                    level.max(1)
                ),
            ));
        }
        let members: BTreeMap<u64, Node> = self.replica().consensus().status().members;
        let clash = members.iter().find(|(other, member)| {
            **other == id && !member.has_same_settings(node)
                || **other != id && (member.name == node.name || member.raft_addr == node.raft_addr)
        });
        match clash {
            None => Ok(()),
            Some((other, member)) => Err(OperationError::invalid(format!(
                "Master {} ({other}, {}) has this id, name or address already.",
                member.name, member.raft_addr
            ))),
        }
    }
}

fn overview(status: &Status, counts: Counts, feature_level: u32) -> Overview {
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
    let leads = status.leader == Some(status.node_id);
    let answers = |id: u64| {
        let silent_for = status.silent_for.get(&id).copied().flatten();
        leads && (id == status.node_id || silent_for.is_some_and(|silence| silence <= SILENCE_MAX))
    };
    let masters = status.members.iter().map(|(id, node)| Master {
        id: *id,
        node: node.clone(),
        role: role(id),
        matched_index: status.replicated_index.get(id).copied().flatten(),
        reachable: answers(*id),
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
        alarms: Vec::new(),
    }
}

fn count<T>(items: impl Iterator<Item = T>) -> u32 {
    u32::try_from(items.count()).unwrap_or(u32::MAX)
}

impl From<MembershipError> for OperationError {
    fn from(error: MembershipError) -> Self {
        let kind = match &error {
            MembershipError::NoLeader => ErrorKind::Unavailable,
            MembershipError::Refused(_) => ErrorKind::InvalidParameter,
            MembershipError::Halted(_) => ErrorKind::Server,
        };
        Self::new(kind, error.to_string())
    }
}

/// The Raft id of a master of this name. Names are never given to another master, so neither are ids; 63 bits of a digest do not
/// meet by chance among a handful of names.
#[must_use]
pub fn id_of(name: &str) -> u64 {
    use sha2::{Digest, Sha256};
    let digest = Sha256::digest(name);
    let mut head = [0_u8; 8];
    head.copy_from_slice(&digest[..8]);
    u64::from_be_bytes(head) >> 1
}
