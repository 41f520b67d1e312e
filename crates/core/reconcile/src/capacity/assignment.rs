//! Assigns a batch of tasks to instances, following a capacity provider strategy if there is one.

use crate::view::Placer;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::capacity_provider::StrategyItem;
use barque_model::id::{CapacityProviderName, ClusterName, InstanceId};
use barque_model::{Attribute, LaunchType, NetworkConfiguration, Subnet, SubnetId, attribute, fargate};
use barque_placement::{Placement, PlacementFailure, Request};
use barque_state::State;

use super::fargate::machine_for;
use super::launchable::new_machine_failure;
use super::strategy::distribute;

/// The instance or provider assigned to one task of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TaskAssignment {
    /// The instance; `None` makes the task wait for its provider's capacity.
    pub instance: Option<InstanceId>,
    /// The capacity provider, if there is a strategy.
    pub provider: Option<CapacityProviderName>,
    /// For a waiting task, the only zone in which its machine may be launched, as the ID of the default VPC's
    /// subnet for that zone.
    pub subnet: Option<SubnetId>,
}

impl TaskAssignment {
    /// Creates an assignment to an instance, without a provider.
    #[must_use]
    pub const fn on(instance: InstanceId) -> Self {
        Self { instance: Some(instance), provider: None, subnet: None }
    }

    /// Returns the task's network configuration: the requested one, narrowed to the subnets of the assigned
    /// zone if there is one. `allowed` are the subnets that it allows.
    #[must_use]
    pub fn network(
        &self,
        allowed: &[Subnet],
        configuration: Option<&NetworkConfiguration>,
    ) -> Option<NetworkConfiguration> {
        let mut network = configuration.cloned();
        if let Some(zone) = self.subnet {
            let subnets = allowed.iter().filter(|subnet| SubnetId::of(&subnet.zone) == zone);
            let subnets: Vec<_> = subnets.map(|subnet| subnet.id).collect();
            // An empty list would allow every zone.
            network.get_or_insert_default().subnets =
                if subnets.is_empty() { Vec::from([zone]) } else { subnets };
        }
        network
    }
}

/// The result of assigning a batch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BatchAssignment {
    /// Tasks that are placed or wait for capacity.
    pub assignments: Vec<TaskAssignment>,
    /// Tasks that do not fit and cannot wait, because managed scaling is off or a new machine could not run them.
    pub unplaced: Option<PlacementFailure>,
}

/// The capacity that a batch may use.
#[derive(Debug, Clone, Copy)]
pub struct ProviderShares<'a> {
    /// Launch type. `FARGATE` needs the pool or dedicated machines, with or without a strategy.
    pub launch_type: LaunchType,
    /// Capacity provider strategy.
    pub strategy: &'a [StrategyItem],
    /// Number of existing tasks per provider.
    pub present: &'a BTreeMap<CapacityProviderName, u32>,
}

/// Assigns a batch of tasks.
///
/// Without a strategy, any instance may be used. With one, each provider gets its share, counting the
/// existing tasks, on its own instances; tasks that do not fit wait if managed scaling is on. `FARGATE` tasks
/// are placed on the pool if it is enabled, and otherwise wait for a machine. A task that a new machine could not run never waits.
#[must_use]
pub fn assign(
    placer: &dyn Placer,
    state: &State,
    cluster: &ClusterName,
    request: &Request,
    shares: ProviderShares<'_>,
    seed: u64,
) -> BatchAssignment {
    let ProviderShares { launch_type, strategy, present } = shares;
    let parts = distribute(strategy, present, request.count).into_iter();
    let mut batch = BatchAssignment::default();
    if launch_type == LaunchType::Fargate {
        batch = if state.uses_pool_with(launch_type, request.volumes.is_some()) {
            let Placement { placed, unplaced } = place_on_pool(placer, state, cluster, request, seed);
            BatchAssignment {
                assignments: placed.iter().map(|placed| TaskAssignment::on(placed.instance)).collect(),
                unplaced,
            }
        } else {
            assign_machines(placer, state, cluster, request, seed)
        };

        let providers = parts.flat_map(|(name, count)| (0..count).map(move |_| name.clone()));
        for (seat, provider) in batch.assignments.iter_mut().zip(providers) {
            seat.provider = Some(provider);
        }
        return batch;
    }
    if strategy.is_empty() {
        let placement = placer.place(state, cluster, request, seed);
        batch.assignments =
            placement.placed.iter().map(|placed| TaskAssignment::on(placed.instance)).collect();
        batch.unplaced = placement.unplaced;
        return batch;
    }
    for (name, count) in parts {
        let provider = state.capacity_provider(&name);
        let group = provider.map(|provider| provider.group_name()).unwrap_or_default();
        let placement = place_in_group(placer, state, cluster, (request, count), group, seed);
        let seat = |instance| TaskAssignment { instance, provider: Some(name.clone()), subnet: None };
        batch.assignments.extend(placement.placed.iter().map(|placed| seat(Some(placed.instance))));
        let Some(mut failure) = placement.unplaced else { continue };
        if provider.is_some_and(|provider| provider.settings.scaling.enabled) {
            failure.new_machine = new_machine_failure(state, cluster, group, request);
            if failure.new_machine.is_none() {
                batch.assignments.extend((0..failure.count).map(|_| seat(None)));
                continue;
            }
        }
        match &mut batch.unplaced {
            Some(unplaced) => {
                unplaced.count += failure.count;
                unplaced.reasons.extend(failure.reasons);
                unplaced.new_machine = unplaced.new_machine.take().or(failure.new_machine);
            }
            unplaced @ None => *unplaced = Some(failure),
        }
    }
    batch
}

/// Places `FARGATE` tasks on the pool.
pub(super) fn place_on_pool(
    placer: &dyn Placer,
    state: &State,
    cluster: &ClusterName,
    request: &Request,
    seed: u64,
) -> Placement {
    let mut placement =
        placer.place(state, &fargate::pool(), &request.clone().on_fargate_pool(cluster), seed);
    if let Some(failure) = &mut placement.unplaced {
        failure.is_on_pool = true;
    }
    placement
}

/// Assigns `FARGATE` tasks to idle machines of their size. The others wait for new ones.
fn assign_machines(
    placer: &dyn Placer,
    state: &State,
    cluster: &ClusterName,
    request: &Request,
    seed: u64,
) -> BatchAssignment {
    let group = machine_for(request).group(cluster);
    let Placement { placed, unplaced } =
        place_in_group(placer, state, cluster, (request, request.count), &group, seed);

    // The instances are not visible to users, so their reasons are omitted.
    let unplaced = unplaced.and_then(|failure| {
        let new_machine = Some(new_machine_failure(state, cluster, &group, request)?);
        Some(PlacementFailure { reasons: Vec::new(), new_machine, ..failure })
    });
    let accepted = request.count - unplaced.as_ref().map_or(0, |failure| failure.count);

    let subnet = match request.zones.as_deref() {
        Some([only]) => Some(SubnetId::of(only)),
        _ => None,
    };
    let waiting =
        (placed.len()..accepted as usize).map(|_| TaskAssignment { subnet, ..TaskAssignment::default() });
    let assignments =
        placed.iter().map(|placed| TaskAssignment::on(placed.instance)).chain(waiting).collect();
    BatchAssignment { assignments, unplaced }
}

/// Places `count` tasks of a request on the instances of a group. Failure reasons are reported only for those
/// instances.
pub(super) fn place_in_group(
    placer: &dyn Placer,
    state: &State,
    cluster: &ClusterName,
    (request, count): (&Request, u32),
    group: &str,
    seed: u64,
) -> Placement {
    let mut part = Request { count, ..request.clone() };
    part.attributes.push(Attribute { name: attribute::INSTANCE_GROUP.into(), value: Some(group.into()) });
    let mut placement = placer.place(state, cluster, &part, seed);
    if let Some(failure) = &mut placement.unplaced {
        let is_member = |id| state.instance(id).is_some_and(|instance| instance.group() == group);
        failure.reasons.retain(|(id, _)| is_member(*id));
    }
    placement
}
