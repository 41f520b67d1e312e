//! Container instances by ID, with an index by cluster and per-zone counts of those that accept tasks.
//! Deregistered instances are retained separately for a while so that they can be described.

use super::summary::InstanceSummary;
use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{ContainerInstance, InstanceStatus, Timestamp};

/// How long a deregistered instance stays describable: as long as a stopped task, which may refer to it.
pub(super) const INACTIVE_INSTANCE_RETENTION_MS: u64 = 60 * 60 * 1000;

/// Maximum number of deregistered instances retained, regardless of age, so that fleet churn cannot fill the
/// state.
const INACTIVE_INSTANCES_MAX: usize = 1000;

/// All instances.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Instances {
    by_id: BTreeMap<InstanceId, Arc<ContainerInstance>>,
    by_cluster: BTreeMap<ClusterName, BTreeSet<InstanceId>>,
    /// Number of non-Fargate instances that accept tasks, by cluster and zone. Zero counts are omitted.
    open: BTreeMap<ClusterName, BTreeMap<String, u32>>,
    /// Summaries of the registered instances.
    summaries: BTreeMap<InstanceId, InstanceSummary>,
    /// INACTIVE instances. Their `connectivity_changed_at` is the deregistration time.
    deregistered: BTreeMap<InstanceId, Arc<ContainerInstance>>,
    /// The INACTIVE instances, ordered by deregistration time.
    by_deregistration_time: BTreeSet<(Timestamp, InstanceId)>,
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

    pub(crate) fn summary(&self, id: InstanceId) -> Option<&InstanceSummary> {
        self.summaries.get(&id)
    }

    pub(crate) fn summaries(&self) -> impl Iterator<Item = &InstanceSummary> {
        self.summaries.values()
    }

    /// Returns a deregistered instance.
    pub(crate) fn deregistered(&self, id: InstanceId) -> Option<&Arc<ContainerInstance>> {
        self.deregistered.get(&id)
    }

    /// Returns the deregistered instances, sorted by ID.
    pub(crate) fn all_deregistered(&self) -> impl Iterator<Item = &Arc<ContainerInstance>> {
        self.deregistered.values()
    }

    /// Evicts deregistered instances that are too old or exceed the limit.
    pub(crate) fn expire(&mut self, now: Timestamp) {
        let is_due = |(at, _): &(Timestamp, InstanceId)| now.since_ms(*at) > INACTIVE_INSTANCE_RETENTION_MS;
        while self.by_deregistration_time.len() > INACTIVE_INSTANCES_MAX
            || self.by_deregistration_time.first().is_some_and(is_due)
        {
            if let Some((_, id)) = self.by_deregistration_time.pop_first() {
                self.deregistered.remove(&id);
            }
        }
    }

    /// Returns the zones of a cluster that have non-Fargate instances accepting tasks, with their counts.
    pub(crate) fn available_zones(&self, cluster: &ClusterName) -> impl Iterator<Item = (&str, u32)> {
        let zones = self.open.get(cluster).into_iter().flatten();
        zones.map(|(zone, instances)| (zone.as_str(), *instances))
    }

    /// Inserts an instance or replaces the one with the same ID; instances never change cluster. An INACTIVE
    /// instance is stored as deregistered.
    pub(crate) fn put(&mut self, instance: Arc<ContainerInstance>) {
        if let Some(deregistered) = self.deregistered.remove(&instance.id) {
            self.by_deregistration_time.remove(&(deregistered.connectivity_changed_at, deregistered.id));
        }
        if instance.status == InstanceStatus::Inactive {
            self.by_deregistration_time.insert((instance.connectivity_changed_at, instance.id));
            self.deregistered.insert(instance.id, instance);
            return;
        }
        let before = self.by_id.insert(instance.id, Arc::clone(&instance));
        if let Some(before) = &before {
            remove_from_zone(&mut self.open, before);
        }
        add_to_zone(&mut self.open, &instance);
        self.summaries.insert(instance.id, InstanceSummary::of(&instance));
        if before.is_none_or(|before| before.cluster != instance.cluster) {
            self.by_cluster.entry(instance.cluster.clone()).or_default().insert(instance.id);
        }
    }

    /// Mutates an instance in place. The ID and cluster must not change.
    pub(crate) fn change(
        &mut self,
        id: InstanceId,
        change: impl FnOnce(&mut ContainerInstance),
    ) -> Option<Arc<ContainerInstance>> {
        let slot = self.by_id.get_mut(&id)?;
        remove_from_zone(&mut self.open, slot);
        change(Arc::make_mut(slot));
        add_to_zone(&mut self.open, slot);
        self.summaries.insert(id, InstanceSummary::of(slot));
        Some(Arc::clone(slot))
    }

    pub(crate) fn remove(&mut self, id: InstanceId) -> Option<Arc<ContainerInstance>> {
        let instance = self.by_id.remove(&id)?;
        remove_from_zone(&mut self.open, &instance);
        self.summaries.remove(&id);
        if let Some(ids) = self.by_cluster.get_mut(&instance.cluster) {
            ids.remove(&id);
            if ids.is_empty() {
                self.by_cluster.remove(&instance.cluster);
            }
        }
        Some(instance)
    }
}

/// Returns whether an instance counts towards its zone.
fn is_available(instance: &ContainerInstance) -> bool {
    instance.accepts_tasks() && !instance.is_fargate()
}

/// Counts an instance in its zone if it accepts tasks.
fn add_to_zone(clusters: &mut BTreeMap<ClusterName, BTreeMap<String, u32>>, instance: &ContainerInstance) {
    if is_available(instance) {
        let zones = clusters.entry(instance.cluster.clone()).or_default();
        *zones.entry(instance.zone().to_owned()).or_default() += 1;
    }
}

/// Undoes [`open`] for the instance in its current state.
fn remove_from_zone(
    clusters: &mut BTreeMap<ClusterName, BTreeMap<String, u32>>,
    instance: &ContainerInstance,
) {
    if !is_available(instance) {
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
