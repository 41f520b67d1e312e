//! Reserves capacity for daemon tasks that have not started yet, so that other placements leave it free.

use super::fleet::Eligibility;
use crate::start;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{ClusterName, ServiceKey, TaskDefinitionId};
use barque_model::{
    NetworkConfiguration, PlacementConstraint, SchedulingStrategy, Service, ServiceStatus, Task, fargate,
};
use barque_placement::{Candidate, Request};
use barque_state::{GroupUsage, State};

/// The capacity that a cluster's DAEMON services will need on instances where they do not run yet.
#[derive(Debug)]
pub(crate) struct DaemonReserve {
    /// The services from which the reserve was computed.
    services: Vec<Arc<Service>>,
    requests: Vec<(ClusterName, Request, Eligibility)>,
}

impl DaemonReserve {
    /// Computes the reserve for a cluster.
    pub(crate) fn of(state: &State, cluster: &ClusterName) -> Self {
        let services: Vec<Arc<Service>> = active(state, cluster).cloned().collect();
        let request = |service: &Arc<Service>| {
            let request = start::request(state, service, service.primary()?, 1)?;
            let eligibility = Eligibility::of(&request);
            Some((service.key.cluster.clone(), request, eligibility))
        };
        let requests = services.iter().filter_map(request).collect();
        Self { services, requests }
    }

    /// Returns whether the cluster's daemons and their requirements are unchanged.
    pub(crate) fn is_current(&self, state: &State, cluster: &ClusterName) -> bool {
        active(state, cluster)
            .map(|current| requirements(current))
            .eq(self.services.iter().map(|cached| requirements(cached)))
    }

    /// Subtracts the reserve from an instance's free capacity. Nothing is reserved for a daemon that would
    /// not fit even on the empty instance.
    pub(crate) fn subtract_from(&self, state: &State, candidate: &mut Candidate) {
        if let Some(after_stops) = &mut candidate.after_stops {
            // The capacity of a stopping daemon task is reserved for its replacement.
            self.subtract_unless(state, after_stops, |tasks| tasks.present > tasks.terminating);
        }
        self.subtract_unless(state, candidate, |tasks| tasks.present > 0);
    }

    fn subtract_unless(&self, state: &State, candidate: &mut Candidate, is_charged: fn(&GroupUsage) -> bool) {
        for (cluster, daemon, eligibility) in &self.requests {
            let usage = state.usage(candidate.instance.id);
            let is_present = usage.and_then(|usage| usage.groups.get(&daemon.group)).is_some_and(is_charged);
            let is_too_small = candidate.instance.registered.checked_sub(daemon.resources).is_none();
            if *cluster != candidate.instance.cluster
                || is_present
                || is_too_small
                || !eligibility.is_met_by(candidate)
            {
                continue;
            }
            candidate.free = candidate.free.checked_sub(daemon.resources).unwrap_or_default();
            candidate.devices = candidate.devices.checked_sub(&daemon.devices).unwrap_or_default();
            candidate.used_ports.extend(daemon.ports.iter().copied());
            candidate.free_interfaces = candidate.free_interfaces.saturating_sub(daemon.interfaces);
        }
    }
}

/// Returns the ACTIVE daemons of a cluster. The instances of the Fargate pool may run those of any cluster.
fn active<'a>(state: &'a State, cluster: &'a ClusterName) -> impl Iterator<Item = &'a Arc<Service>> {
    let others = (*cluster == fargate::pool()).then(|| state.clusters()).into_iter().flatten();
    let clusters = others.map(|cluster| &cluster.name).chain([cluster]);
    clusters.flat_map(|name| state.daemons_of(name)).filter(|service| service.status == ServiceStatus::Active)
}

/// The fields of a DAEMON service that determine its reserve.
type Requirements<'a> = (
    &'a ServiceKey,
    Option<&'a TaskDefinitionId>,
    &'a [PlacementConstraint],
    Option<&'a NetworkConfiguration>,
);

fn requirements(service: &Service) -> Requirements<'_> {
    let primary = service.primary();
    (
        &service.key,
        primary.map(|primary| &primary.definition),
        &service.placement_constraints,
        primary.and_then(|primary| start::network_of(service, primary)),
    )
}

/// Returns whether a task belongs to a DAEMON service.
pub(super) fn is_daemon(state: &State, task: &Task) -> bool {
    let Some((name, _)) = &task.service else { return false };
    let key = ServiceKey { cluster: task.cluster.clone(), name: name.clone() };
    state.service(&key).is_some_and(|service| service.scheduling_strategy == SchedulingStrategy::Daemon)
}
