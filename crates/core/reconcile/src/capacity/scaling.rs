//! Managed scaling: how many instances the group of a capacity provider should have.
//!
//! ECS publishes `CapacityProviderReservation = M / N x 100` (M instances needed, N there) and keeps it at the target. Here
//! the same numbers give the size at once. With tasks that wait, M is N and as many as those need at least; without, it is
//! the instances that have tasks. Daemons need none. Only idle instances go, and only after they were idle for the warm-up.

use crate::census::count;
use crate::plan::Plan;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::capacity_provider::ManagedScaling;
use barque_model::{
    CapacityProvider, Cluster, ContainerInstance, InstanceStatus, PlacementConstraint, Port, Resources, Task,
    Timestamp,
};
use barque_state::command::ScaleFleet;
use barque_state::{Command, State};

/// Most instances that leave with one command, which bounds its size.
const LEAVING_MAX: u32 = 10_000;

/// The size that a fleet of `size` should have when `needed` instances are: the part of it that is in use comes to the
/// target. It grows in steps and shrinks at once.
#[must_use]
pub fn size_for(scaling: &ManagedScaling, needed: u32, size: u32) -> u32 {
    let wanted = (u64::from(needed) * 100).div_ceil(u64::from(scaling.target_percent.max(1)));
    let wanted = u32::try_from(wanted).unwrap_or(u32::MAX);
    if wanted <= size {
        return wanted;
    }
    size.saturating_add((wanted - size).max(scaling.step_min).min(scaling.step_max))
}

/// Decides the sizes of all fleets that Barque manages.
pub(super) fn plan(state: &State, now: Timestamp) -> Plan {
    let mut plan = Plan::default();
    for provider in state.capacity_providers().filter(|provider| provider.settings.scaling.enabled) {
        if let Some(cluster) = state.clusters().find(|cluster| cluster.has(provider)) {
            plan_fleet(&mut plan, state, cluster, provider, now);
        }
    }
    plan
}

fn plan_fleet(
    plan: &mut Plan,
    state: &State,
    cluster: &Cluster,
    provider: &CapacityProvider,
    now: Timestamp,
) {
    let (scaling, fleet) = (&provider.settings.scaling, &provider.fleet);
    let members: Vec<&ContainerInstance> = state
        .instances_of(&cluster.name)
        .map(AsRef::as_ref)
        .filter(|instance| {
            instance.group() == provider.group_name() && instance.status == InstanceStatus::Active
        })
        .collect();
    let present = count(members.iter());
    // Machines may be there that nobody here asked for; what was asked for may still be on its way.
    let size = fleet.size.max(present);
    let waiting = needed_for_waiting(state, provider, &members);
    let idle: Vec<&ContainerInstance> =
        members.iter().copied().filter(|instance| state.is_idle(instance.id)).collect();
    // Whoever waits beside an idle instance finds something else missing than room: another one would be of use only if
    // it came in another zone.
    let zones = match provider.machine.as_ref().map(|machine| machine.zones.len()) {
        None | Some(0) => state.network().subnets().len().max(1),
        Some(allowed) => allowed,
    };
    let is_of_use = idle.iter().filter(|instance| instance.takes_tasks()).count() < zones;
    let extra = waiting.filter(|_| is_of_use).unwrap_or_default();
    let needed = if extra > 0 { present.saturating_add(extra) } else { present - count(idle.iter()) };
    let wanted = size_for(scaling, needed, size);
    let mut leaving = Vec::new();
    let mut next = size;
    if wanted > size {
        next = wanted;
    } else if waiting.is_none() && wanted < size {
        let warmup_ms = u64::from(scaling.warmup_s) * 1000;
        let settled_at = fleet.scaled_at.plus_ms(warmup_ms);
        let mut surplus = size - wanted;
        if now >= settled_at {
            // First what never came.
            let missing = surplus.min(size - present);
            next -= missing;
            surplus -= missing;
        } else {
            plan.wake_by(settled_at);
        }
        for instance in idle.iter().take(surplus.min(LEAVING_MAX) as usize) {
            let free_at = idle_since(state, instance).plus_ms(warmup_ms).max(settled_at);
            if now >= free_at {
                leaving.push(instance.id);
                next -= 1;
            } else {
                plan.wake_by(free_at);
            }
        }
    }
    if next != fleet.size || !leaving.is_empty() {
        let command = ScaleFleet { provider: provider.name.clone(), size: next, leaving };
        plan.commands.push(Command::ScaleFleet(command));
    }
}

fn idle_since(state: &State, instance: &ContainerInstance) -> Timestamp {
    let ended = state.tasks_on(instance.id).filter_map(|task| task.times.stopped_at).max();
    ended.unwrap_or_default().max(instance.registered_at)
}

/// The fewest more instances that could hold all waiting tasks, by the largest instance there is; `None` if none waits.
/// Tasks that it could not hold even when empty call for none: more of the same would not help them. Of a fleet without
/// instances nothing is known yet: the first one tells, and stays while somebody waits, or it would be asked for again.
/// Machines that Barque provides take one task each.
fn needed_for_waiting(
    state: &State,
    provider: &CapacityProvider,
    members: &[&ContainerInstance],
) -> Option<u32> {
    let waiting = || state.waiting_tasks().filter(|task| provider.serves(task, state.network()));
    waiting().next()?;
    if provider.machine.is_some() {
        return Some(count(waiting()));
    }
    let Some(largest) = members.iter().map(|instance| instance.registered).reduce(larger) else {
        return Some(1);
    };
    let mut sum = (0_u64, 0_u64);
    let mut apart: BTreeMap<Apart<'_>, u32> = BTreeMap::new();
    for task in waiting().filter(|task| largest.minus(task.reserved).is_some()) {
        sum = (sum.0 + u64::from(task.reserved.cpu_units), sum.1 + u64::from(task.reserved.memory_mib));
        for each in apart_of(task) {
            *apart.entry(each).or_default() += 1;
        }
    }
    let by = |sum: u64, one: u32| u32::try_from(sum.div_ceil(u64::from(one.max(1)))).unwrap_or(u32::MAX);
    let by_amount = by(sum.0, largest.cpu_units).max(by(sum.1, largest.memory_mib));
    Some(by_amount.max(apart.into_values().max().unwrap_or_default()))
}

fn larger(one: Resources, other: Resources) -> Resources {
    one.max(other)
}

/// What keeps tasks from sharing an instance.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Apart<'a> {
    Port(Port),
    Group(&'a str),
}

fn apart_of(task: &Task) -> impl Iterator<Item = Apart<'_>> {
    let is_lonely = task.placement.constraints.contains(&PlacementConstraint::DistinctInstance);
    let ports = task.ports.iter().map(|port| Apart::Port(*port));
    ports.chain(is_lonely.then_some(Apart::Group(&task.group)))
}
