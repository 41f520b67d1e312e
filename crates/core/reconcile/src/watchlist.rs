//! Tracks which services a new or changed instance can affect, so that a registration does not plan every
//! service of its cluster.

use crate::plan::Plan;
use crate::view::Placer;
use crate::{idle, plan_full, wake};
use alloc::borrow::Cow;
use alloc::collections::{BTreeMap, BTreeSet};
use barque_model::id::{ClusterName, InstanceId, ServiceKey};
use barque_model::{ServiceStatus, Timestamp, fargate};
use barque_state::fargate::host_sets;
use barque_state::{Event, State};

/// The services whose last plan may change when another instance accepts tasks. The others are idle and have
/// no tasks to move to such an instance, unless it opens a zone.
///
/// A new leader starts with an empty list, because it plans every service.
#[derive(Debug, Default)]
pub struct Watchlist {
    /// The services, by the cluster or pool whose instances they use.
    services: BTreeMap<ClusterName, BTreeSet<ServiceKey>>,
}

impl Watchlist {
    /// Like [`plan_with`](crate::plan_with), and records whether other instances can affect the service.
    #[must_use]
    pub fn plan(
        &mut self,
        placer: &dyn Placer,
        state: &State,
        key: &ServiceKey,
        now: Timestamp,
        seed: u64,
    ) -> Plan {
        let Some(service) = state.service(key).filter(|service| service.status != ServiceStatus::Inactive)
        else {
            self.remove(key);
            return Plan::default();
        };
        let idle = idle::check(state, service, now);
        self.remove(key);
        if idle.is_none_or(|idle| idle.may_spread) {
            let hosts = state.hosts_for(&key.cluster, service.launch_type);
            self.services.entry(hosts.into_owned()).or_default().insert(key.clone());
        }
        if idle.is_some() { Plan::default() } else { plan_full(placer, state, service, now, seed) }
    }

    /// Returns the services to plan after `events`, which must be all events since the previous call up to
    /// `state`.
    ///
    /// Capacity freed by standalone tasks or by other services is not covered here. A service that is waiting for
    /// capacity schedules its own retry ([`Plan::wake_at`]).
    #[must_use]
    pub fn affected<'e>(
        &mut self,
        events: impl IntoIterator<Item = &'e Event>,
        state: &State,
    ) -> BTreeSet<ServiceKey> {
        let mut services = BTreeSet::new();
        let mut instances = BTreeSet::<InstanceId>::new();
        for event in events {
            if let Event::InstanceRegistered(id)
            | Event::InstanceUpdated(id)
            | Event::InstanceDeregistered(id) = event
                && !instances.insert(*id)
            {
                continue;
            }
            if let Event::ServiceDeleted(key) = event {
                self.remove(key);
            }
            services.extend(wake::affected(event, state));
        }
        // The changed instances that accept tasks, counted like `State::available_zones`.
        let mut changed: BTreeMap<Cow<'_, ClusterName>, BTreeMap<&str, u32>> = BTreeMap::new();
        for instance in instances.iter().filter_map(|id| state.instance(*id)).filter(|it| it.accepts_tasks())
        {
            for hosts in host_sets(instance) {
                let zones = changed.entry(hosts).or_default();
                *zones.entry(instance.zone()).or_default() += u32::from(!instance.is_fargate());
            }
        }

        for (hosts, zones) in changed {
            // A zone can be new only if all of its instances have changed.
            if state.available_zones(&hosts).any(|(zone, open)| zones.get(zone) == Some(&open)) {
                let all = (*hosts == fargate::pool()).then(|| state.services()).into_iter().flatten();
                let pooled = all.filter(|service| state.uses_pool(service.launch_type));
                let live = state
                    .services_of(&hosts)
                    .chain(pooled)
                    .filter(|service| service.status != ServiceStatus::Inactive);
                services.extend(live.map(|service| service.key.clone()));
            } else {
                services.extend(self.services.get(&*hosts).into_iter().flatten().cloned());
            }
        }
        services
    }

    fn remove(&mut self, key: &ServiceKey) {
        for hosts in [&key.cluster, &fargate::pool()] {
            if let Some(keys) = self.services.get_mut(hosts)
                && keys.remove(key)
                && keys.is_empty()
            {
                self.services.remove(hosts);
            }
        }
    }
}
