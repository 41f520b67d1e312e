//! Places for a batch of tasks: anywhere, or as a capacity provider strategy says.

use crate::view::Placer;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::capacity_provider::StrategyItem;
use barque_model::id::{CapacityProviderName, ClusterName, InstanceId};
use barque_model::{Attribute, LaunchType, NetworkConfiguration, SubnetId, attribute};
use barque_placement::{Placement, Refusal, Request};
use barque_state::State;

use super::provided::machine_for;
use super::strategy::distribute;

/// Where one task of a batch goes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Seat {
    /// Its instance; `None` lets it wait for one of its provider.
    pub instance: Option<InstanceId>,
    /// Its capacity provider, if there is a strategy.
    pub provider: Option<CapacityProviderName>,
    /// The only subnet that a machine may come to for it, if it waits for one.
    pub subnet: Option<SubnetId>,
}

impl Seat {
    /// On an instance, of whichever provider.
    #[must_use]
    pub const fn on(instance: InstanceId) -> Self {
        Self { instance: Some(instance), provider: None, subnet: None }
    }

    /// Where the interface of its task belongs, whose owner has this wish.
    #[must_use]
    pub fn network(&self, wish: Option<&NetworkConfiguration>) -> Option<NetworkConfiguration> {
        let mut network = wish.cloned();
        if let Some(subnet) = self.subnet {
            network.get_or_insert_default().subnets = Vec::from([subnet]);
        }
        network
    }
}

/// What became of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Seating {
    /// Tasks that go somewhere or wait.
    pub seats: Vec<Seat>,
    /// The others: managed scaling is off, so that nothing will ever come for them by itself.
    pub refused: Option<Refusal>,
}

/// Whose machines a batch may go to.
#[derive(Debug, Clone, Copy)]
pub struct Shares<'a> {
    /// How the tasks are launched: `FARGATE` needs machines of its own, with and without a strategy.
    pub launch_type: LaunchType,
    /// Which capacity providers get which part.
    pub strategy: &'a [StrategyItem],
    /// How many tasks they have already.
    pub present: &'a BTreeMap<CapacityProviderName, u32>,
}

/// Places a batch. Without a strategy any instance will do. With one, each provider gets its part beside the tasks that
/// are present, on its own instances; what finds no room there waits if managed scaling is on. Tasks of launch type `FARGATE`
/// always find a place, or wait for their machine.
#[must_use]
pub fn seat(
    placer: &dyn Placer,
    state: &State,
    cluster: &ClusterName,
    request: &Request,
    shares: Shares<'_>,
    seed: u64,
) -> Seating {
    let Shares { launch_type, strategy, present } = shares;
    let parts = distribute(strategy, present, request.count).into_iter();
    let mut seating = Seating::default();
    if launch_type == LaunchType::Fargate {
        let group = machine_for(request).group(cluster);
        let placed = place_at(placer, state, cluster, (request, request.count), &group, seed).placed;
        let subnet = match request.zones.as_deref() {
            Some([only]) => Some(SubnetId::of(only)),
            _ => None,
        };
        let waiting = (placed.len()..request.count as usize).map(|_| Seat { subnet, ..Seat::default() });
        seating.seats = placed.iter().map(|placed| Seat::on(placed.instance)).chain(waiting).collect();
        let providers = parts.flat_map(|(name, count)| (0..count).map(move |_| name.clone()));
        for (seat, provider) in seating.seats.iter_mut().zip(providers) {
            seat.provider = Some(provider);
        }
        return seating;
    }
    if strategy.is_empty() {
        let placement = placer.place(state, cluster, request, seed);
        seating.seats = placement.placed.iter().map(|placed| Seat::on(placed.instance)).collect();
        seating.refused = placement.refused;
        return seating;
    }
    for (name, count) in parts {
        let provider = state.capacity_provider(&name);
        let group = provider.map(|provider| provider.group_name()).unwrap_or_default();
        let placement = place_at(placer, state, cluster, (request, count), group, seed);
        let seat = |instance| Seat { instance, provider: Some(name.clone()), subnet: None };
        seating.seats.extend(placement.placed.iter().map(|placed| seat(Some(placed.instance))));
        let Some(refusal) = placement.refused else { continue };
        if provider.is_some_and(|provider| provider.settings.scaling.enabled) {
            seating.seats.extend((0..refusal.count).map(|_| seat(None)));
            continue;
        }
        match &mut seating.refused {
            Some(refused) => {
                refused.count += refusal.count;
                refused.verdicts.extend(refusal.verdicts);
            }
            refused @ None => *refused = Some(refusal),
        }
    }
    seating
}

/// Places so many tasks of a request on instances of a group. Only those tell why they did not take more.
pub(super) fn place_at(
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
    if let Some(refusal) = &mut placement.refused {
        let is_member = |id| state.instance(id).is_some_and(|instance| instance.group() == group);
        refusal.verdicts.retain(|(id, _)| is_member(*id));
    }
    placement
}
