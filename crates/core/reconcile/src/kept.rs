//! Views that are kept from one decision to the next, so that a decision costs what has changed and not a look at the
//! whole fleet.
//!
//! What was decided here stays charged until the state has it, or for [`PROMISE_MS`]: callers at the same time then do not
//! all choose the same room, of which the state would give it to one. A promise never refuses anybody: where nothing fits,
//! all promises are forgotten and the tasks placed anew.

use crate::daemon::room::Expected;
use crate::view;
use crate::workload::{self, packing_gpus};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use barque_model::Timestamp;
use barque_model::id::{ClusterName, InstanceId};
use barque_placement::{Placement, Request, View, Workload, place};
use barque_state::{Event, State};

/// How long a decision is believed that the state does not show: longer than a proposal takes as a rule. One that was
/// refused holds its room for so long, and only as a preference.
pub const PROMISE_MS: u64 = 1000;

/// How long the kinds of tasks that a cluster runs are taken to be the same: to count them costs a look at each task, and
/// what was ranked by them must be ranked anew.
const WORKLOAD_MS: u64 = 60_000;

/// A view per cluster in which something was placed.
#[derive(Debug, Default)]
pub struct KeptViews {
    clusters: BTreeMap<ClusterName, Kept>,
    /// What the GPUs of clusters are for, and since when that is known.
    workloads: BTreeMap<ClusterName, (Timestamp, Arc<Workload>)>,
    /// Instances charged here, oldest first.
    promised: VecDeque<(Timestamp, InstanceId)>,
}

#[derive(Debug)]
struct Kept {
    view: View,
    /// Room is kept for them on every instance.
    daemons: Expected,
}

impl KeptViews {
    /// Brings the views up to date with the state after these events, which are all since the last time.
    pub fn follow<'e>(&mut self, state: &State, events: impl IntoIterator<Item = &'e Event>) {
        let mut touched = BTreeSet::new();
        let mut served = BTreeSet::new();
        for event in events {
            match event {
                Event::InstanceRegistered(id)
                | Event::InstanceUpdated(id)
                | Event::InstanceDeregistered(id) => {
                    touched.insert(*id);
                }
                Event::TaskStarted(task)
                | Event::TaskStopRequested(task)
                | Event::TaskCameToRun(task)
                | Event::TaskUpdated(task)
                | Event::TaskStopped(task) => {
                    touched.extend(task.instance);
                }
                Event::ClusterDeleted(name) => {
                    self.clusters.remove(name);
                }
                // Whether instances have to filter for a daemon decides about its room.
                Event::SecurityGroupChanged(_) => self.clusters.clear(),
                Event::ServiceCreated(key) | Event::ServiceUpdated(key) | Event::ServiceDeleted(key) => {
                    served.insert(&key.cluster);
                }
                Event::ClusterCreated(_)
                | Event::ClusterUpdated(_)
                | Event::CapacityProviderUpdated(_)
                | Event::TaskQueued(_)
                | Event::TaskForgotten(_)
                | Event::TaskDefinitionRegistered(_)
                | Event::TaskDefinitionDeregistered(_)
                | Event::TaskDefinitionDeleted(_)
                | Event::TagsChanged(_)
                | Event::AlarmChanged(_)
                | Event::AccountSettingChanged(_)
                | Event::NetworkChanged
                | Event::AccessChanged(_)
                | Event::MasterChanged(_)
                | Event::FeatureLevelRaised(_) => {}
            }
        }
        for cluster in served {
            if self.clusters.get(cluster).is_some_and(|kept| !kept.daemons.is_still_so(state, cluster)) {
                self.clusters.remove(cluster);
            }
        }
        for id in touched {
            self.refresh(state, id);
        }
    }

    /// Forgets everything: for a state that changed in ways that nobody tells.
    pub fn forget(&mut self) {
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
        let old = self.promised.iter().take_while(|(at, _)| now.since_ms(*at) > PROMISE_MS).count();
        self.forget_promises(state, old);
        let had_promises = !self.promised.is_empty();
        let placement = self.decide(state, cluster, request, (now, seed));
        if placement.refused.is_none() || !had_promises {
            return placement;
        }
        self.forget_promises(state, self.promised.len());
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
            let daemons = Expected::of(state, cluster);
            let view = view::with_all_groups(state, cluster, &daemons).kept();
            self.clusters.insert(cluster.clone(), Kept { view, daemons });
        }
        let Some(Kept { view, .. }) = self.clusters.get_mut(cluster) else { return Placement::default() };
        let packing = packing_gpus(request, || {
            let known = self.workloads.entry(cluster.clone());
            let known = known.or_insert_with(|| (now, workload::of_cluster(state, cluster)));
            if now.since_ms(known.0) > WORKLOAD_MS {
                *known = (now, workload::of_cluster(state, cluster));
            }
            Arc::clone(&known.1)
        });
        let placement = place(packing.as_ref().unwrap_or(request), view, seed);
        self.promised.extend(placement.placed.iter().map(|placed| (now, placed.instance)));
        placement
    }

    /// Takes back so many of the oldest promises. An instance is looked at once, however many it had.
    fn forget_promises(&mut self, state: &State, count: usize) {
        let charged: BTreeSet<InstanceId> = self.promised.drain(..count).map(|(_, id)| id).collect();
        for id in charged {
            self.refresh(state, id);
        }
    }

    /// Looks at an instance again.
    fn refresh(&mut self, state: &State, id: InstanceId) {
        match state.instance(id) {
            Some(instance) => {
                if let Some(Kept { view, daemons }) = self.clusters.get_mut(&instance.cluster) {
                    view.put(view::shared(state, instance, daemons));
                }
            }
            None => self.clusters.values_mut().for_each(|kept| kept.view.remove(id)),
        }
    }
}
