//! Caches placement views between decisions, so that a decision costs only what has changed rather than a
//! scan of the fleet.
//!
//! A placement stays charged tentatively until the state reflects it, or for [`TENTATIVE_CHARGE_MS`], so that
//! concurrent callers do not all choose capacity that only one can get. Tentative charges never cause a
//! failure: if a task does not fit, they are all dropped and placement is retried.

use crate::daemon::reserve::DaemonReserve;
use crate::view;
use crate::workload::{self, with_gpu_workload};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{Timestamp, fargate};
use barque_placement::{Placement, Request, View, Workload, place};
use barque_state::fargate::host_sets;
use barque_state::{Event, State};

/// How long a placement stays charged without appearing in the state: longer than a typical proposal takes. A
/// rejected placement holds its capacity for this long, but only as a preference.
pub const TENTATIVE_CHARGE_MS: u64 = 1000;

/// How long a cluster's GPU workload is cached. Recomputing it scans all tasks and invalidates the cached
/// ranks.
const WORKLOAD_TTL_MS: u64 = 60_000;

/// A cached view for each cluster in which tasks have been placed.
#[derive(Debug, Default)]
pub struct ViewCache {
    clusters: BTreeMap<ClusterName, CachedView>,
    /// Each cluster's GPU workload and the time at which it was computed.
    workloads: BTreeMap<ClusterName, (Timestamp, Arc<Workload>)>,
    /// Tentatively charged instances, oldest first.
    tentative: VecDeque<(Timestamp, InstanceId)>,
}

#[derive(Debug)]
struct CachedView {
    view: View,
    /// Capacity reserved for daemons on every instance.
    daemons: DaemonReserve,
}

impl ViewCache {
    /// Updates the views to `state`. `events` must be all events since the previous call.
    pub fn apply_events<'e>(&mut self, state: &State, events: impl IntoIterator<Item = &'e Event>) {
        let pool = fargate::pool();
        let mut touched = BTreeSet::new();
        let mut changed_clusters = BTreeSet::new();
        for event in events {
            match event {
                Event::InstanceRegistered(id)
                | Event::InstanceUpdated(id)
                | Event::InstanceDeregistered(id) => {
                    touched.insert(*id);
                }
                Event::TaskStarted(task)
                | Event::TaskStopRequested(task)
                | Event::TaskReachedRunning(task)
                | Event::TaskUpdated(task)
                | Event::TaskStopped(task) => {
                    touched.extend(task.instance);
                }
                Event::ClusterDeleted(name) => {
                    self.clusters.remove(name);
                }
                // Security groups determine which instances a daemon is eligible for, and thus its reserve.
                Event::SecurityGroupChanged(_) => self.clusters.clear(),
                Event::ServiceCreated(key) | Event::ServiceUpdated(key) | Event::ServiceDeleted(key) => {
                    changed_clusters.insert(&key.cluster);
                    changed_clusters.insert(&pool);
                }
                Event::ClusterCreated(_)
                | Event::ClusterUpdated(_)
                | Event::CapacityProviderUpdated(_)
                | Event::TaskQueued(_)
                | Event::TaskPurged(_)
                | Event::TaskDefinitionRegistered(_)
                | Event::TaskDefinitionDeregistered(_)
                | Event::TaskDefinitionDeleted(_)
                | Event::TagsChanged(_)
                | Event::AlarmChanged(_)
                | Event::AccountSettingChanged(_)
                | Event::NetworkChanged
                | Event::AccessChanged(_)
                | Event::ResourceChanged(_)
                | Event::MasterChanged(_)
                | Event::FeatureLevelRaised(_) => {}
            }
        }
        for cluster in changed_clusters {
            if self.clusters.get(cluster).is_some_and(|cached| !cached.daemons.is_current(state, cluster)) {
                self.clusters.remove(cluster);
            }
        }
        for id in touched {
            self.refresh(state, id);
        }
    }

    /// Returns the sum of [`View::ranked_count`] over the cached views.
    #[must_use]
    pub fn ranked_count(&self) -> usize {
        self.clusters.values().map(|cached| cached.view.ranked_count()).sum()
    }

    /// Clears the cache, for a state that has changed without events.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// Places tasks on the instances of a cluster.
    pub fn place(
        &mut self,
        state: &State,
        cluster: &ClusterName,
        request: &Request,
        (now, seed): (Timestamp, u64),
    ) -> Placement {
        let expired =
            self.tentative.iter().take_while(|(at, _)| now.since_ms(*at) > TENTATIVE_CHARGE_MS).count();
        self.drop_tentative(state, expired);
        let had_tentative = !self.tentative.is_empty();
        let placement = self.decide(state, cluster, request, (now, seed));
        if placement.unplaced.is_none() || !had_tentative {
            return placement;
        }
        self.drop_tentative(state, self.tentative.len());
        self.decide(state, cluster, request, (now, seed))
    }

    fn decide(
        &mut self,
        state: &State,
        cluster: &ClusterName,
        request: &Request,
        (now, seed): (Timestamp, u64),
    ) -> Placement {
        if !self.clusters.contains_key(cluster) {
            let daemons = DaemonReserve::of(state, cluster);
            let view = view::with_all_groups(state, cluster, &daemons).indexed();
            self.clusters.insert(cluster.clone(), CachedView { view, daemons });
        }
        let Some(CachedView { view, .. }) = self.clusters.get_mut(cluster) else {
            return Placement::default();
        };
        let packing = with_gpu_workload(request, || {
            let entry = self.workloads.entry(cluster.clone());
            let entry = entry.or_insert_with(|| (now, workload::for_cluster(state, cluster)));
            if now.since_ms(entry.0) > WORKLOAD_TTL_MS {
                *entry = (now, workload::for_cluster(state, cluster));
            }
            Arc::clone(&entry.1)
        });
        let placement = place(packing.as_ref().unwrap_or(request), view, seed);
        self.tentative.extend(placement.placed.iter().map(|placed| (now, placed.instance)));
        placement
    }

    /// Drops the `count` oldest tentative charges, refreshing each affected instance once.
    fn drop_tentative(&mut self, state: &State, count: usize) {
        let charged: BTreeSet<InstanceId> = self.tentative.drain(..count).map(|(_, id)| id).collect();
        for id in charged {
            self.refresh(state, id);
        }
    }

    /// Reloads an instance from the state.
    fn refresh(&mut self, state: &State, id: InstanceId) {
        let Some(instance) = state.instance(id) else {
            return self.clusters.values_mut().for_each(|cached| cached.view.remove(id));
        };

        if !instance.is_in_fargate_pool()
            && let Some(pool) = self.clusters.get_mut(&fargate::pool())
        {
            pool.view.remove(id);
        }
        for hosts in host_sets(instance) {
            if let Some(CachedView { view, daemons }) = self.clusters.get_mut(&*hosts) {
                view.put(view::candidate_with_daemon_reserve(state, instance, daemons));
            }
        }
    }
}
