//! Container instances by ID, with indexes by cluster and name, and counts of those that accept tasks or are
//! disconnected. The Fargate pool is indexed and counted like a cluster.
//! Deregistered instances are retained separately for a while so that they can be described.

use super::summary::{InstanceSummary, zone_key};
use crate::fargate::host_sets;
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
    by_name: BTreeSet<(String, InstanceId)>,
    /// Number of non-Fargate instances that accept tasks, by zone.
    open: Counts<String>,
    /// Number of disconnected instances, by the time at which they disconnected and the key of their zone.
    disconnected: Counts<(Timestamp, u64)>,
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

    pub(crate) fn count_of_cluster(&self, cluster: &ClusterName) -> usize {
        self.by_cluster.get(cluster).map_or(0, BTreeSet::len)
    }

    pub(crate) fn named(&self, name: &str) -> impl Iterator<Item = &Arc<ContainerInstance>> + use<'_> {
        let named =
            self.by_name.range((name.to_owned(), InstanceId(0))..=(name.to_owned(), InstanceId(u128::MAX)));
        named.filter_map(|(_, id)| self.by_id.get(id))
    }

    pub(crate) fn disconnects(&self, cluster: &ClusterName) -> impl Iterator<Item = (Timestamp, u64, u32)> {
        self.disconnected.of(cluster).map(|((at, zone), instances)| (*at, *zone, instances))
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
    pub(crate) fn available_zones(
        &self,
        cluster: &ClusterName,
    ) -> impl Iterator<Item = (&str, u32)> + use<'_> {
        self.open.of(cluster).map(|(zone, instances)| (zone.as_str(), instances))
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
            uncount(&mut self.open, &mut self.disconnected, before);
            self.by_name.remove(&(before.name.clone(), before.id));
            self.unindex(before);
        }
        count(&mut self.open, &mut self.disconnected, &instance);
        self.by_name.insert((instance.name.clone(), instance.id));
        self.summaries.insert(instance.id, InstanceSummary::of(&instance));
        for hosts in host_sets(&instance) {
            self.by_cluster.entry(hosts.into_owned()).or_default().insert(instance.id);
        }
    }

    fn unindex(&mut self, instance: &ContainerInstance) {
        for hosts in host_sets(instance) {
            let Some(ids) = self.by_cluster.get_mut(&*hosts) else { continue };
            ids.remove(&instance.id);
            if ids.is_empty() {
                self.by_cluster.remove(&*hosts);
            }
        }
    }

    /// Mutates an instance in place. The ID, name, cluster and built-in attributes must not change.
    pub(crate) fn change(
        &mut self,
        id: InstanceId,
        change: impl FnOnce(&mut ContainerInstance),
    ) -> Option<Arc<ContainerInstance>> {
        let slot = self.by_id.get_mut(&id)?;
        uncount(&mut self.open, &mut self.disconnected, slot);
        change(Arc::make_mut(slot));
        count(&mut self.open, &mut self.disconnected, slot);
        self.summaries.insert(id, InstanceSummary::of(slot));
        Some(Arc::clone(slot))
    }

    pub(crate) fn remove(&mut self, id: InstanceId) -> Option<Arc<ContainerInstance>> {
        let instance = self.by_id.remove(&id)?;
        uncount(&mut self.open, &mut self.disconnected, &instance);
        self.by_name.remove(&(instance.name.clone(), id));
        self.summaries.remove(&id);
        self.unindex(&instance);
        Some(instance)
    }
}

/// Returns whether an instance counts towards its zone.
fn is_available(instance: &ContainerInstance) -> bool {
    instance.accepts_tasks() && !instance.is_fargate()
}

/// Adds an instance to the counts.
fn count(
    open: &mut Counts<String>,
    disconnected: &mut Counts<(Timestamp, u64)>,
    instance: &ContainerInstance,
) {
    for hosts in host_sets(instance) {
        if is_available(instance) {
            open.add(&hosts, instance.zone().to_owned());
        } else if !instance.connected {
            disconnected.add(&hosts, (instance.connectivity_changed_at, zone_key(instance.zone())));
        }
    }
}

/// Undoes [`count`] for the instance in its current state.
fn uncount(
    open: &mut Counts<String>,
    disconnected: &mut Counts<(Timestamp, u64)>,
    instance: &ContainerInstance,
) {
    for hosts in host_sets(instance) {
        if is_available(instance) {
            open.remove(&hosts, &instance.zone().to_owned());
        } else if !instance.connected {
            disconnected.remove(&hosts, &(instance.connectivity_changed_at, zone_key(instance.zone())));
        }
    }
}

/// Numbers of instances by cluster and key. Zero counts are omitted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Counts<K>(BTreeMap<ClusterName, BTreeMap<K, u32>>);

impl<K: Ord> Counts<K> {
    fn of(&self, cluster: &ClusterName) -> impl Iterator<Item = (&K, u32)> + use<'_, K> {
        self.0.get(cluster).into_iter().flatten().map(|(key, instances)| (key, *instances))
    }

    fn add(&mut self, cluster: &ClusterName, key: K) {
        *self.0.entry(cluster.clone()).or_default().entry(key).or_default() += 1;
    }

    fn remove(&mut self, cluster: &ClusterName, key: &K) {
        let Some(counts) = self.0.get_mut(cluster) else { return };
        if let Some(instances) = counts.get_mut(key) {
            *instances = instances.saturating_sub(1);
            if *instances == 0 {
                counts.remove(key);
            }
        }
        if counts.is_empty() {
            self.0.remove(cluster);
        }
    }
}
