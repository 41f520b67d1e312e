//! Finds services whose tasks no instance could run, even if it were empty. Waiting does not help them.

use crate::capacity::{ProviderShares, assign};
use crate::view::Placer;
use crate::{message, start};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use barque_model::{
    ClusterName, ContainerInstance, InstanceStatus, SchedulingStrategy, Service, ServiceStatus, attribute,
};
use barque_placement::{Candidate, Placement, PlacementFailure, Request, View, place};
use barque_state::State;

/// Returns why no instance could ever run a task of the service, or `None` if one could. The instances are examined
/// only for a service whose events report an unplaced task.
#[must_use]
pub fn misfit(state: &State, service: &Service) -> Option<PlacementFailure> {
    let wants_tasks = service.status == ServiceStatus::Active
        && service.scheduling_strategy == SchedulingStrategy::Replica
        && service.desired_count > 0;
    if !wants_tasks || !message::has_unplaced(service) {
        return None;
    }

    let mut request = start::request(state, service, service.primary()?, 1)?;
    // These depend on other tasks, which can start and stop.
    request.member_of.retain(|expression| !barque_placement::queries_task_groups(expression));
    request.listener_ports.clear();
    if let Some(volumes) = &mut request.volumes {
        // A lost home needs the operator. The other obstacles pass.
        let home = volumes.home.as_ref().and_then(|(home, _)| state.instance(*home));
        volumes.obstacle.take_if(|_| home.is_some_and(|home| home.connected));
    }

    let shares = ProviderShares {
        launch_type: service.launch_type,
        strategy: &service.capacity_provider_strategy,
        present: &BTreeMap::new(),
    };
    assign(&EmptyInstances, state, &service.key.cluster, &request, shares, 0).unplaced
}

/// Places tasks as if every instance were ACTIVE, connected and without tasks.
struct EmptyInstances;

impl Placer for EmptyInstances {
    fn place(&self, state: &State, cluster: &ClusterName, request: &Request, seed: u64) -> Placement {
        let empty = |instance: &Arc<ContainerInstance>| {
            let mut instance = ContainerInstance {
                status: InstanceStatus::Active,
                connected: true,
                ..ContainerInstance::clone(instance)
            };
            instance
                .attributes
                .retain(|each| ![attribute::FULL_DISK, attribute::SHUTDOWN].contains(&each.name.as_str()));

            let devices = barque_placement::Devices::remaining(&instance.devices, |_| 0);
            Candidate { devices, ..Candidate::empty(Arc::new(instance)) }
        };

        let mut candidates = state.instances_of(cluster).map(empty);
        let view = match candidates.find(|candidate| barque_placement::admits(request, candidate)) {
            Some(first) => &mut View::new([first]),
            None => &mut View::new(state.instances_of(cluster).map(empty)),
        };
        place(request, view, seed)
    }
}
