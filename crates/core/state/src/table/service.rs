//! Services by cluster and name, and INACTIVE services by closing time.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use barque_model::id::{ClusterName, ServiceKey, ServiceName};
use barque_model::{SchedulingStrategy, Service, Timestamp};

/// How long an INACTIVE service stays describable, unless its name is reused. Clients poll `DescribeServices`
/// for INACTIVE, and a day exceeds any waiter's timeout.
pub const INACTIVE_SERVICE_RETENTION_MS: u64 = 24 * 60 * 60 * 1000;

/// All services.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Services {
    by_cluster: BTreeMap<ClusterName, BTreeMap<ServiceName, Arc<Service>>>,
    closed: BTreeSet<(Timestamp, ServiceKey)>,
    /// DAEMON services that are not INACTIVE. Placement reserves capacity for them.
    daemons: BTreeSet<ServiceKey>,
}

impl Services {
    pub(crate) fn get(&self, key: &ServiceKey) -> Option<&Arc<Service>> {
        self.by_cluster.get(&key.cluster)?.get(&key.name)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.by_cluster.values().flat_map(BTreeMap::values)
    }

    pub(crate) fn of_cluster<'a>(&'a self, cluster: &ClusterName) -> impl Iterator<Item = &'a Arc<Service>> {
        self.by_cluster.get(cluster).into_iter().flat_map(BTreeMap::values)
    }

    /// Returns the DAEMON services of a cluster that are not INACTIVE.
    pub(crate) fn daemons_of<'a>(
        &'a self,
        cluster: &'a ClusterName,
    ) -> impl Iterator<Item = &'a Arc<Service>> {
        self.daemons.iter().filter(move |key| key.cluster == *cluster).filter_map(|key| self.get(key))
    }

    /// Returns the INACTIVE services with their closing times, oldest first.
    pub(crate) fn closed(&self) -> impl Iterator<Item = &(Timestamp, ServiceKey)> {
        self.closed.iter()
    }

    /// Inserts a service or replaces the one with the same key.
    pub(crate) fn put(&mut self, service: Arc<Service>) {
        // Few services are deleted per day and names are rarely reused, so this scan needs no index.
        self.closed.retain(|(_, key)| *key != service.key);
        if service.scheduling_strategy == SchedulingStrategy::Daemon {
            self.daemons.insert(service.key.clone());
        } else {
            self.daemons.remove(&service.key);
        }
        let of_cluster = self.by_cluster.entry(service.key.cluster.clone()).or_default();
        of_cluster.insert(service.key.name.clone(), service);
    }

    /// Mutates a service in place. The key must not change.
    pub(crate) fn change(
        &mut self,
        key: &ServiceKey,
        change: impl FnOnce(&mut Service),
    ) -> Option<Arc<Service>> {
        let slot = self.by_cluster.get_mut(&key.cluster)?.get_mut(&key.name)?;
        change(Arc::make_mut(slot));
        Some(Arc::clone(slot))
    }

    /// Records when a service became INACTIVE.
    pub(crate) fn close(&mut self, key: ServiceKey, at: Timestamp) {
        self.daemons.remove(&key);
        self.closed.insert((at, key));
    }

    pub(crate) fn expire(&mut self, now: Timestamp) {
        while self.closed.first().is_some_and(|(at, _)| now.since_ms(*at) > INACTIVE_SERVICE_RETENTION_MS) {
            if let Some((_, key)) = self.closed.pop_first() {
                self.remove(&key);
            }
        }
    }

    fn remove(&mut self, key: &ServiceKey) {
        if let Some(of_cluster) = self.by_cluster.get_mut(&key.cluster) {
            of_cluster.remove(&key.name);
            if of_cluster.is_empty() {
                self.by_cluster.remove(&key.cluster);
            }
        }
    }
}
