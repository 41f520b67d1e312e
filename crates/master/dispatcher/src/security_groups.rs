//! Tells agents what security groups allow their tasks, and who is in the groups that those rules name.
//!
//! Rules come with what an instance should run (`assignment`). Who is in a group changes with every task: one reader follows that
//! for all sessions and says each change once, and a session passes on what its instance needs. So a task that starts costs
//! a few bytes for each instance that has to let it in, however many are in its group.

use crate::subscriber::Teller;
use barque_model::security_group::groups_of;
use barque_model::{SecurityGroup, SecurityGroupId, Task, TaskId};
use barque_model_codec::{ToProto, batch};
use barque_proto::agent::v1::{SecurityGroupMembers, SecurityGroups};
use barque_state::{Event, State};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::broadcast;

/// News that may wait for a session before it looks at everything anew.
const WAITING_MAX: usize = 256;
/// Rules or members in one message take at most this much.
const PART_BYTES_MAX: usize = 1024 * 1024;

/// Who is in which group, as it was said last.
#[derive(Debug)]
pub(crate) struct Members {
    known: Mutex<Known>,
    news: broadcast::Sender<Arc<News>>,
}

/// What has changed: addresses by group, each with whether a task of the group has it now.
#[derive(Debug, Default)]
pub(crate) struct News {
    number: u64,
    changes: BTreeMap<SecurityGroupId, BTreeMap<u32, bool>>,
}

#[derive(Debug, Default)]
struct Known {
    /// Number of the last news.
    number: u64,
    /// Tasks that have an address, with it and their groups.
    tasks: BTreeMap<TaskId, (u32, Vec<SecurityGroupId>)>,
    /// Addresses by group, each with the task that has it.
    groups: BTreeMap<SecurityGroupId, BTreeMap<u32, TaskId>>,
}

impl Default for Members {
    fn default() -> Self {
        Self { known: Mutex::default(), news: broadcast::Sender::new(WAITING_MAX) }
    }
}

impl Members {
    /// What comes from now on.
    pub(crate) fn listen(&self) -> broadcast::Receiver<Arc<News>> {
        self.news.subscribe()
    }
}

impl Teller for Members {
    type Subject = TaskId;

    fn all(&self, state: &State) -> BTreeSet<TaskId> {
        let known = self.known.lock();
        known.tasks.keys().copied().chain(state.tasks().map(|task| task.id)).collect()
    }

    fn concerned(&self, _state: &State, event: &Event) -> Vec<TaskId> {
        moved(event).into_iter().collect()
    }

    fn tell(&self, state: &State, tasks: impl IntoIterator<Item = TaskId>) {
        let mut known = self.known.lock();
        let mut changes = BTreeMap::new();
        for id in tasks {
            known.note(id, state.task(id).and_then(membership), &mut changes);
        }
        if changes.is_empty() {
            return;
        }
        known.number += 1;
        // Nobody may listen. Under the lock, so that who looks now and listens from now on misses nothing.
        let _ = self.news.send(Arc::new(News { number: known.number, changes }));
    }
}

impl Known {
    /// Takes note of where a task is now.
    fn note(
        &mut self,
        id: TaskId,
        now: Option<(u32, Vec<SecurityGroupId>)>,
        changes: &mut BTreeMap<SecurityGroupId, BTreeMap<u32, bool>>,
    ) {
        if self.tasks.get(&id) == now.as_ref() {
            return;
        }
        if let Some((address, groups)) = self.tasks.remove(&id) {
            for group in groups {
                let Some(members) = self.groups.get_mut(&group) else { continue };
                // Another task of the group may have the address by now.
                if members.get(&address) == Some(&id) {
                    members.remove(&address);
                    changes.entry(group).or_default().insert(address, false);
                }
                if members.is_empty() {
                    self.groups.remove(&group);
                }
            }
        }
        let Some((address, groups)) = now else { return };
        for group in &groups {
            self.groups.entry(*group).or_default().insert(address, id);
            changes.entry(*group).or_default().insert(address, true);
        }
        self.tasks.insert(id, (address, groups));
    }
}

/// The address of a task and its groups, as long as nobody else may have it.
fn membership(task: &Arc<Task>) -> Option<(u32, Vec<SecurityGroupId>)> {
    Some((task.held_address()?.to_bits(), groups_of(task.network.as_ref())))
}

/// The task that may have got or lost its address.
fn moved(event: &Event) -> Option<TaskId> {
    match event {
        Event::TaskStarted(task) | Event::TaskStopped(task) | Event::TaskForgotten(task) => Some(task.task),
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
        | Event::TaskCameToRun(_)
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
        | Event::MasterChanged(_)
        | Event::FeatureLevelRaised(_) => None,
    }
}

/// What an agent was told.
#[derive(Debug, Default)]
pub(crate) struct Told {
    has_begun: bool,
    groups: BTreeMap<SecurityGroupId, Arc<SecurityGroup>>,
    /// Groups that the rules name, each with the number of the last news that the agent knows of it.
    peers: BTreeMap<SecurityGroupId, u64>,
}

impl Told {
    /// What is new since, if the tasks of the instance are in these groups now; `None` if nothing.
    pub(crate) fn groups(
        &mut self,
        members: &Members,
        groups: &[Arc<SecurityGroup>],
    ) -> Option<SecurityGroups> {
        let new = groups.iter().filter(|group| self.groups.get(&group.id) != Some(*group));
        let new: Vec<_> = new.map(|group| group.to_proto()).collect();
        let peers: BTreeSet<SecurityGroupId> = groups.iter().flat_map(|group| group.peers()).collect();
        // What the agent does not need now it is not told of, so that it has to hear all of it when it does again.
        self.peers.retain(|peer, _| peers.contains(peer));
        self.groups = groups.iter().map(|group| (group.id, Arc::clone(group))).collect();
        let known = members.known.lock();
        let mut joined = Vec::new();
        for peer in peers.into_iter().filter(|peer| !self.peers.contains_key(peer)).collect::<Vec<_>>() {
            self.peers.insert(peer, known.number);
            let addresses = known.groups.get(&peer).into_iter().flat_map(|members| members.keys().copied());
            joined.push(SecurityGroupMembers {
                group: peer.to_string(),
                complete: true,
                joined: addresses.collect(),
                left: Vec::new(),
            });
        }
        if new.is_empty() && joined.is_empty() {
            return None;
        }
        let complete = !std::mem::replace(&mut self.has_begun, true);
        Some(SecurityGroups { complete, groups: new, members: joined, is_partial: false })
    }

    /// What of the news concerns the instance; `None` if nothing does.
    pub(crate) fn news(&mut self, news: &News) -> Option<SecurityGroups> {
        let mut members = Vec::new();
        for (group, changes) in &news.changes {
            let Some(known) = self.peers.get_mut(group).filter(|known| **known < news.number) else {
                continue;
            };
            *known = news.number;
            let with = |is_in: bool| {
                let addresses = changes.iter().filter(move |(_, joined)| **joined == is_in);
                addresses.map(|(address, _)| *address).collect()
            };
            let (joined, left) = (with(true), with(false));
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
    let part = |groups, members| SecurityGroups { complete: false, groups, members, is_partial: true };
    let members =
        batch::split(update.members, PART_BYTES_MAX).into_iter().map(|members| part(Vec::new(), members));
    let groups =
        batch::split(update.groups, PART_BYTES_MAX).into_iter().map(|groups| part(groups, Vec::new()));
    let mut parts: Vec<_> = members.chain(groups).collect();
    if let Some(first) = parts.first_mut() {
        first.complete = update.complete;
    }
    if let Some(last) = parts.last_mut() {
        last.is_partial = false;
    }
    parts
}

#[cfg(test)]
mod tests;
