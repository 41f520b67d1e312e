//! Container instances by id, with an index by cluster, and how many of each zone take tasks. Those that were deregistered
//! are kept apart for a while, so that they can be described.

use super::brief::InstanceBrief;
use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{ContainerInstance, InstanceStatus, Timestamp};

/// How long a deregistered instance stays describable: as long as a stopped task, whose reader may look for its machine.
pub(super) const INACTIVE_INSTANCE_KEPT_MS: u64 = 60 * 60 * 1000;

/// Most deregistered instances that are kept, however young: a fleet that comes and goes must not fill the state.
const INACTIVE_INSTANCES_MAX: usize = 1000;

/// All instances.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Instances {
    by_id: BTreeMap<InstanceId, Arc<ContainerInstance>>,
    by_cluster: BTreeMap<ClusterName, BTreeSet<InstanceId>>,
    /// How many instances take tasks, by cluster and zone, without those that Barque provides; what has none is left out.
    open: BTreeMap<ClusterName, BTreeMap<String, u32>>,
    /// Each in a few words.
    briefs: BTreeMap<InstanceId, InstanceBrief>,
    /// INACTIVE ones. Their connectivity changed last when they were deregistered.
    former: BTreeMap<InstanceId, Arc<ContainerInstance>>,
    /// Those by that time.
    ended: BTreeSet<(Timestamp, InstanceId)>,
}

impl Instances {
    pub(crate) fn get(&self, id: InstanceId) -> Option<&Arc<ContainerInstance>> {
        self.by_id.get(&id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<ContainerInstance>> {
        self.by_id.values()
    }

    pub(crate) fn of_cluster(&self, cluster: &ClusterName) -> impl Iterator<Item = &Arc<ContainerInstance>> {
        self.by_cluster.get(cluster).into_iter().flatten().filter_map(|id| self.by_id.get(id))
    }

    pub(crate) fn brief(&self, id: InstanceId) -> Option<&InstanceBrief> {
        self.briefs.get(&id)
    }

    pub(crate) fn briefs(&self) -> impl Iterator<Item = &InstanceBrief> {
        self.briefs.values()
    }

    /// A deregistered one.
    pub(crate) fn former(&self, id: InstanceId) -> Option<&Arc<ContainerInstance>> {
        self.former.get(&id)
    }

    /// Deregistered ones in order of their ids.
    pub(crate) fn all_former(&self) -> impl Iterator<Item = &Arc<ContainerInstance>> {
        self.former.values()
    }

    /// Forgets deregistered ones when their time has come.
    pub(crate) fn expire(&mut self, now: Timestamp) {
        let is_due = |(at, _): &(Timestamp, InstanceId)| now.since_ms(*at) > INACTIVE_INSTANCE_KEPT_MS;
        while self.ended.len() > INACTIVE_INSTANCES_MAX || self.ended.first().is_some_and(is_due) {
            if let Some((_, id)) = self.ended.pop_first() {
                self.former.remove(&id);
            }
        }
    }

    /// The zones of a cluster in which instances take tasks, and how many do: none of those that Barque provides.
    pub(crate) fn open_zones(&self, cluster: &ClusterName) -> impl Iterator<Item = (&str, u32)> {
        let zones = self.open.get(cluster).into_iter().flatten();
        zones.map(|(zone, instances)| (zone.as_str(), *instances))
    }

    /// Inserts an instance or replaces the one of the same id, which is in the same cluster: instances never move.
    /// One that is INACTIVE goes to the deregistered ones.
    pub(crate) fn put(&mut self, instance: Arc<ContainerInstance>) {
        if let Some(former) = self.former.remove(&instance.id) {
            self.ended.remove(&(former.connectivity_changed_at, former.id));
        }
        if instance.status == InstanceStatus::Inactive {
            self.ended.insert((instance.connectivity_changed_at, instance.id));
            self.former.insert(instance.id, instance);
            return;
        }
        let before = self.by_id.insert(instance.id, Arc::clone(&instance));
        if let Some(before) = &before {
            close(&mut self.open, before);
        }
        open(&mut self.open, &instance);
        self.briefs.insert(instance.id, InstanceBrief::of(&instance));
        if before.is_none_or(|before| before.cluster != instance.cluster) {
            self.by_cluster.entry(instance.cluster.clone()).or_default().insert(instance.id);
        }
    }

    /// Changes an instance in place, but for its id and cluster.
    pub(crate) fn change(
        &mut self,
        id: InstanceId,
        change: impl FnOnce(&mut ContainerInstance),
    ) -> Option<Arc<ContainerInstance>> {
        let slot = self.by_id.get_mut(&id)?;
        close(&mut self.open, slot);
        change(Arc::make_mut(slot));
        open(&mut self.open, slot);
        self.briefs.insert(id, InstanceBrief::of(slot));
        Some(Arc::clone(slot))
    }

    pub(crate) fn remove(&mut self, id: InstanceId) -> Option<Arc<ContainerInstance>> {
        let instance = self.by_id.remove(&id)?;
        close(&mut self.open, &instance);
        self.briefs.remove(&id);
        if let Some(ids) = self.by_cluster.get_mut(&instance.cluster) {
            ids.remove(&id);
            if ids.is_empty() {
                self.by_cluster.remove(&instance.cluster);
            }
        }
        Some(instance)
    }
}

/// Whether an instance counts in its zone.
fn is_open(instance: &ContainerInstance) -> bool {
    instance.takes_tasks() && !instance.is_provided()
}

/// Counts an instance in its zone, if it takes tasks.
fn open(clusters: &mut BTreeMap<ClusterName, BTreeMap<String, u32>>, instance: &ContainerInstance) {
    if is_open(instance) {
        let zones = clusters.entry(instance.cluster.clone()).or_default();
        *zones.entry(instance.zone().to_owned()).or_default() += 1;
    }
}

/// Takes back what [`open`] did for the instance as it is.
fn close(clusters: &mut BTreeMap<ClusterName, BTreeMap<String, u32>>, instance: &ContainerInstance) {
    if !is_open(instance) {
        return;
    }
    let Some(zones) = clusters.get_mut(&instance.cluster) else { return };
    if let Some(instances) = zones.get_mut(instance.zone()) {
        *instances = instances.saturating_sub(1);
        if *instances == 0 {
            zones.remove(instance.zone());
        }
    }
    if zones.is_empty() {
        clusters.remove(&instance.cluster);
    }
}
