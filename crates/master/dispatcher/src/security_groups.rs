//! Sends agents the security group rules of their tasks, and the members of the groups that those rules
//! reference.
//!
//! Rules are derived from an instance's assignments (`assignment`). Membership changes with every task, so
//! one reader follows it for all sessions and publishes each change once, and each session forwards what its
//! instance needs. A starting task therefore costs a few bytes per instance that must admit it, regardless of
//! the group's size.
//!
//! The tasks that own a [routed prefix](prefix) are published in the same way, to the instances of their VPC.

use crate::subscriber::Publisher;
use barque_model::{InterfaceId, SecurityGroup, SecurityGroupId, TaskId, VpcId, prefix};
use barque_model_codec::{ToProto, batch};
use barque_proto::agent::v1::{LocalVpcs, SecurityGroupMembers, SecurityGroups};
use barque_state::{Event, State};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use tokio::sync::broadcast;

/// Updates that may queue for a session before it needs a full update.
const QUEUED_UPDATES_MAX: usize = 256;
/// Maximum size of the rules or members in one message.
const PART_BYTES_MAX: usize = 1024 * 1024;

/// The security group memberships as last published.
#[derive(Debug)]
pub(crate) struct Members {
    index: Mutex<MembershipIndex>,
    updates: broadcast::Sender<Arc<MembershipUpdate>>,
}

/// Membership changes: for each group, the addresses that joined (`true`) or left (`false`).
#[derive(Debug, Default)]
pub(crate) struct MembershipUpdate {
    number: u64,
    changes: BTreeMap<Group, BTreeMap<u32, bool>>,
}

/// A set of addresses that agents follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Group {
    Security(SecurityGroupId),
    PrefixOwners(VpcId),
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Security(id) => write!(f, "{id}"),
            Self::PrefixOwners(vpc) => write!(f, "{vpc}"),
        }
    }
}

/// The holder of an address. A group and the rules that refer to it are in one VPC, so the address identifies it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Member {
    Task(TaskId),
    Interface(InterfaceId),
}

#[derive(Debug, Default)]
struct MembershipIndex {
    /// Sequence number of the last update.
    number: u64,
    /// The address and groups of each member.
    members: BTreeMap<Member, (u32, Vec<Group>)>,
    /// The addresses in each group, with the member that holds each.
    groups: BTreeMap<Group, BTreeMap<u32, Member>>,
}

impl Default for Members {
    fn default() -> Self {
        Self { index: Mutex::default(), updates: broadcast::Sender::new(QUEUED_UPDATES_MAX) }
    }
}

impl Members {
    /// Subscribes to future membership changes.
    pub(crate) fn subscribe(&self) -> broadcast::Receiver<Arc<MembershipUpdate>> {
        self.updates.subscribe()
    }
}

impl Publisher for Members {
    type Subject = Member;

    fn all_subjects(&self, state: &State) -> BTreeSet<Member> {
        let index = self.index.lock();
        let tasks = state.tasks().map(|task| Member::Task(task.id));
        index.members.keys().copied().chain(tasks).chain(interfaces(state)).collect()
    }

    fn affected_subjects(&self, state: &State, event: &Event) -> Vec<Member> {
        if *event != Event::NetworkChanged {
            return affected_task(event).map(Member::Task).into_iter().collect();
        }
        let index = self.index.lock();
        let published = index.members.range(Member::Interface(InterfaceId(0))..).map(|(member, _)| *member);
        published.chain(interfaces(state)).collect()
    }

    fn publish(&self, state: &State, members: impl IntoIterator<Item = Member>) {
        let mut index = self.index.lock();
        let mut changes = BTreeMap::new();
        for member in members {
            index.update(member, membership(state, member), &mut changes);
        }
        if changes.is_empty() {
            return;
        }
        index.number += 1;
        // There may be no subscribers. Send under the lock, so that a session that reads the members and then
        // subscribes misses nothing.
        let _ = self.updates.send(Arc::new(MembershipUpdate { number: index.number, changes }));
    }
}

impl MembershipIndex {
    /// Records a member's current address and groups, adding the differences to `changes`.
    fn update(
        &mut self,
        id: Member,
        current: Option<(u32, Vec<Group>)>,
        changes: &mut BTreeMap<Group, BTreeMap<u32, bool>>,
    ) {
        if self.members.get(&id) == current.as_ref() {
            return;
        }
        if let Some((address, groups)) = self.members.remove(&id) {
            for group in groups {
                let Some(members) = self.groups.get_mut(&group) else { continue };
                // Another task of the group may have taken over the address.
                if members.get(&address) == Some(&id) {
                    members.remove(&address);
                    changes.entry(group).or_default().insert(address, false);
                }
                if members.is_empty() {
                    self.groups.remove(&group);
                }
            }
        }
        let Some((address, groups)) = current else { return };
        for group in &groups {
            self.groups.entry(*group).or_default().insert(address, id);
            changes.entry(*group).or_default().insert(address, true);
        }
        self.members.insert(id, (address, groups));
    }
}

fn interfaces(state: &State) -> impl Iterator<Item = Member> {
    state.network().interfaces().map(|interface| Member::Interface(interface.id))
}

/// Returns a member's address and groups while it holds the address exclusively.
fn membership(state: &State, member: Member) -> Option<(u32, Vec<Group>)> {
    match member {
        Member::Task(id) => {
            let task = state.task(id)?;
            let (address, interface) = task.held_address().zip(task.interface)?;
            let is_owner = prefix::supports(interface.network)
                && state.task_definition(&task.definition).is_some_and(|it| prefix::is_requested(it));
            let groups = task.security_groups().into_iter().map(Group::Security);
            let owners = is_owner.then_some(Group::PrefixOwners(interface.vpc));
            Some((address.to_bits(), groups.chain(owners).collect()))
        }
        Member::Interface(id) => {
            let interface = state.network().interface(id)?;
            let groups = interface.security_groups.iter().copied().map(Group::Security);
            Some((interface.address.to_bits(), groups.collect()))
        }
    }
}

/// Returns the task that may have acquired or released its address.
fn affected_task(event: &Event) -> Option<TaskId> {
    match event {
        Event::TaskStarted(task) | Event::TaskStopped(task) | Event::TaskPurged(task) => Some(task.task),
        Event::ClusterCreated(_)
        | Event::ClusterUpdated(_)
        | Event::ClusterDeleted(_)
        | Event::CapacityProviderUpdated(_)
        | Event::TaskDefinitionRegistered(_)
        | Event::TaskDefinitionDeregistered(_)
        | Event::TaskDefinitionDeleted(_)
        | Event::InstanceRegistered(_)
        | Event::InstanceUpdated(_)
        | Event::InstanceDeregistered(_)
        | Event::TaskQueued(_)
        | Event::TaskStopRequested(_)
        | Event::TaskReachedRunning(_)
        | Event::TaskUpdated(_)
        | Event::ServiceCreated(_)
        | Event::ServiceUpdated(_)
        | Event::ServiceDeleted(_)
        | Event::TagsChanged(_)
        | Event::AccountSettingChanged(_)
        | Event::AlarmChanged(_)
        | Event::NetworkChanged
        | Event::SecurityGroupChanged(_)
        | Event::AccessChanged(_)
        | Event::ResourceChanged(_)
        | Event::MasterChanged(_)
        | Event::FeatureLevelRaised(_) => None,
    }
}

/// The security group data already sent to an agent, used to compute deltas.
#[derive(Debug, Default)]
pub(crate) struct SentGroups {
    has_sent_first: bool,
    groups: BTreeMap<SecurityGroupId, Arc<SecurityGroup>>,
    /// Groups referenced by the rules, and the prefix owners of the instance's VPCs, each with the sequence
    /// number of the last update that the agent has for it.
    peers: BTreeMap<Group, u64>,
    vpcs: Option<LocalVpcs>,
}

impl SentGroups {
    /// Returns the update for an instance whose tasks are now in `groups`, or `None` if nothing has changed.
    pub(crate) fn groups(
        &mut self,
        members: &Members,
        groups: &[Arc<SecurityGroup>],
        vpcs: Option<&LocalVpcs>,
    ) -> Option<SecurityGroups> {
        let vpcs = vpcs.filter(|vpcs| self.vpcs.as_ref() != Some(vpcs)).cloned();
        if vpcs.is_some() {
            self.vpcs.clone_from(&vpcs);
        }
        let new = groups.iter().filter(|group| self.groups.get(&group.id) != Some(*group));
        let new: Vec<_> = new.map(|group| group.to_proto()).collect();
        let referenced = groups.iter().flat_map(|group| group.peers()).map(Group::Security);
        // An interface that belongs to no task may have no group.
        let listed = vpcs.iter().flat_map(|it| &it.vpcs).filter_map(|it| it.vpc.as_ref()?.id.parse().ok());
        let owners = groups.iter().map(|group| group.vpc).chain(listed).map(Group::PrefixOwners);
        let peers: BTreeSet<Group> = referenced.chain(owners).collect();
        // The agent gets no updates for groups that it no longer needs, so it must receive them in full if it
        // needs them again. Prefix owners are followed until the session ends, so an empty set need not be sent.
        self.peers.retain(|peer, _| peers.contains(peer) || matches!(peer, Group::PrefixOwners(_)));
        self.groups = groups.iter().map(|group| (group.id, Arc::clone(group))).collect();
        let index = members.index.lock();
        let mut joined = Vec::new();
        for peer in peers.into_iter().filter(|peer| !self.peers.contains_key(peer)).collect::<Vec<_>>() {
            self.peers.insert(peer, index.number);
            if matches!(peer, Group::PrefixOwners(_)) && !index.groups.contains_key(&peer) {
                continue;
            }
            let addresses = index.groups.get(&peer).into_iter().flat_map(|members| members.keys().copied());
            joined.push(SecurityGroupMembers {
                group: peer.to_string(),
                complete: true,
                joined: addresses.collect(),
                left: Vec::new(),
            });
        }
        if new.is_empty() && joined.is_empty() && vpcs.is_none() {
            return None;
        }
        let complete = !std::mem::replace(&mut self.has_sent_first, true);
        Some(SecurityGroups { complete, groups: new, members: joined, is_partial: false, vpcs })
    }

    /// Returns the part of an update that affects the instance, if any.
    pub(crate) fn members_delta(&mut self, update: &MembershipUpdate) -> Option<SecurityGroups> {
        let mut members = Vec::new();
        for (group, changes) in &update.changes {
            let Some(last_sent) = self.peers.get_mut(group).filter(|last_sent| **last_sent < update.number)
            else {
                continue;
            };
            *last_sent = update.number;
            let addresses_where = |has_joined: bool| {
                let addresses = changes.iter().filter(move |(_, joined)| **joined == has_joined);
                addresses.map(|(address, _)| *address).collect()
            };
            let joined = addresses_where(true);
            let left = addresses_where(false);
            members.push(SecurityGroupMembers { group: group.to_string(), complete: false, joined, left });
        }
        (!members.is_empty()).then(|| SecurityGroups { members, ..SecurityGroups::default() })
    }
}

/// Splits an update that is too large for one message.
pub(crate) fn split(update: SecurityGroups) -> Vec<SecurityGroups> {
    if batch::element_bytes(&update) <= PART_BYTES_MAX {
        return vec![update];
    }
    let part =
        |groups, members| SecurityGroups { complete: false, groups, members, is_partial: true, vpcs: None };
    let members =
        batch::split(update.members, PART_BYTES_MAX).into_iter().map(|members| part(Vec::new(), members));
    let groups =
        batch::split(update.groups, PART_BYTES_MAX).into_iter().map(|groups| part(groups, Vec::new()));
    let mut parts: Vec<_> = members.chain(groups).collect();
    if update.vpcs.is_some() {
        parts.push(part(Vec::new(), Vec::new()));
    }
    if let Some(first) = parts.first_mut() {
        first.complete = update.complete;
    }
    if let Some(last) = parts.last_mut() {
        last.is_partial = false;
        last.vpcs = update.vpcs;
    }
    parts
}

#[cfg(test)]
mod tests;
