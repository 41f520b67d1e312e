//! Room for daemons that are still to come: whatever else is placed must leave it free.

use super::fleet::Demand;
use crate::start;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{ClusterName, ServiceKey, TaskDefinitionId};
use barque_model::{
    NetworkConfiguration, PlacementConstraint, SchedulingStrategy, Service, ServiceStatus, Task,
};
use barque_placement::{Candidate, Request};
use barque_state::State;

/// What the DAEMON services of a cluster will take on instances where they are not yet.
#[derive(Debug)]
pub(crate) struct Expected {
    /// The services as they were.
    services: Vec<Arc<Service>>,
    rooms: Vec<(Request, Demand)>,
}

impl Expected {
    /// Those of a cluster.
    pub(crate) fn of(state: &State, cluster: &ClusterName) -> Self {
        let services: Vec<Arc<Service>> = active(state, cluster).cloned().collect();
        let request = |service: &Service| start::request(state, service, service.primary()?, 1);
        let with_demand = |request| {
            let demand = Demand::of(&request);
            (request, demand)
        };
        let rooms = services.iter().filter_map(|service| request(service)).map(with_demand).collect();
        Self { services, rooms }
    }

    /// Whether the daemons of the cluster are still the same and want the same.
    pub(crate) fn is_still_so(&self, state: &State, cluster: &ClusterName) -> bool {
        active(state, cluster).map(|now| wish(now)).eq(self.services.iter().map(|then| wish(then)))
    }

    /// Takes their room from what is free on an instance. One that is too small for a daemon even when empty owes it
    /// nothing.
    pub(crate) fn keep_room(&self, state: &State, candidate: &mut Candidate) {
        for (daemon, demand) in &self.rooms {
            let usage = state.usage(candidate.instance.id);
            let is_here = usage.is_some_and(|usage| usage.groups.contains_key(&daemon.group));
            let is_too_small = candidate.instance.registered.minus(daemon.resources).is_none();
            if is_here || is_too_small || !demand.is_met_by(candidate) {
                continue;
            }
            candidate.free = candidate.free.minus(daemon.resources).unwrap_or_default();
            candidate.devices = candidate.devices.minus(&daemon.devices).unwrap_or_default();
            candidate.taken_ports.extend(daemon.ports.iter().copied());
            candidate.free_interfaces = candidate.free_interfaces.saturating_sub(daemon.interfaces);
        }
    }
}

fn active<'a>(state: &'a State, cluster: &'a ClusterName) -> impl Iterator<Item = &'a Arc<Service>> {
    state.daemons_of(cluster).filter(|service| service.status == ServiceStatus::Active)
}

/// What of a daemon decides about its room.
type Wish<'a> = (
    &'a ServiceKey,
    Option<&'a TaskDefinitionId>,
    &'a [PlacementConstraint],
    Option<&'a NetworkConfiguration>,
);

fn wish(service: &Service) -> Wish<'_> {
    let primary = service.primary();
    (
        &service.key,
        primary.map(|primary| &primary.definition),
        &service.placement_constraints,
        primary.and_then(|primary| start::network_of(service, primary)),
    )
}

/// Whether a task belongs to a DAEMON service.
pub(super) fn is_daemon(state: &State, task: &Task) -> bool {
    let Some((name, _)) = &task.service else { return false };
    let key = ServiceKey { cluster: task.cluster.clone(), name: name.clone() };
    state.service(&key).is_some_and(|service| service.scheduling_strategy == SchedulingStrategy::Daemon)
}
