//! Managed scaling: computes the desired size of a capacity provider's instance group.
//!
//! ECS publishes `CapacityProviderReservation = M / N x 100` (M instances needed, N present) and tracks it to
//! the target. Here the same numbers give the size directly. With waiting tasks, M is N plus the minimum that
//! those tasks need; otherwise it is the number of instances with tasks other than daemons. Only instances
//! that have been idle for the warm-up period are removed.

use crate::plan::Plan;
use crate::service_tasks::count;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::capacity_provider::ManagedScaling;
use barque_model::{
    CapacityProvider, Cluster, ContainerInstance, InstanceId, InstanceStatus, PlacementConstraint, Port,
    Resources, Task, Timestamp,
};
use barque_state::command::ScaleFleet;
use barque_state::store::Key;
use barque_state::{Command, State};

/// Maximum number of instances removed by one command, which bounds its size.
const LEAVING_MAX: u32 = 10_000;

/// Returns the new size of a fleet of `size` so that `needed` instances amount to the target utilization. The
/// fleet grows in bounded steps and shrinks in one.
#[must_use]
pub fn size_for(scaling: &ManagedScaling, needed: u32, size: u32) -> u32 {
    let desired = (u64::from(needed) * 100).div_ceil(u64::from(scaling.target_percent.max(1)));
    let desired = u32::try_from(desired).unwrap_or(u32::MAX);
    if desired <= size {
        return desired;
    }
    size.saturating_add((desired - size).max(scaling.step_min).min(scaling.step_max))
}

/// The kind of the rows of Auto Scaling groups, whose IDs are the groups' names.
pub const SCALING_GROUP_KIND: &str = "autoscaling:group";

/// Returns whether an instance group is an Auto Scaling group. Such a group stores its own size, and applies
/// [`fleet_size`] within its minimum and maximum.
#[must_use]
pub fn has_scaling_group(state: &State, group: &str) -> bool {
    state.store().get(&Key::new(SCALING_GROUP_KIND, group)).is_some()
}

/// Plans the sizes of all fleets with managed scaling.
pub(super) fn plan(state: &State, now: Timestamp) -> Plan {
    let mut plan = Plan::default();
    let managed = state.capacity_providers().filter(|provider| provider.settings.scaling.enabled);
    for provider in managed.filter(|provider| !has_scaling_group(state, provider.group_name())) {
        let Some(cluster) = state.clusters().find(|cluster| cluster.has_provider(provider)) else { continue };
        let fleet = &provider.fleet;
        let FleetSize { size, leaving, wake_at } =
            fleet_size(state, cluster, provider, (fleet.size, fleet.scaled_at), now);
        if let Some(at) = wake_at {
            plan.wake_by(at);
        }
        if size != fleet.size || !leaving.is_empty() {
            let command = ScaleFleet { provider: provider.name.clone(), size, leaving };
            plan.commands.push(Command::ScaleFleet(command));
        }
    }
    plan
}

/// A decision of managed scaling.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FleetSize {
    /// The desired number of instances.
    pub size: u32,
    /// The idle instances to remove.
    pub leaving: Vec<InstanceId>,
    /// When a warm-up period that delays a removal ends.
    pub wake_at: Option<Timestamp>,
}

/// Computes the size of a provider's group, whose size was set to `current` at `scaled_at`.
#[must_use]
pub fn fleet_size(
    state: &State,
    cluster: &Cluster,
    provider: &CapacityProvider,
    (current, scaled_at): (u32, Timestamp),
    now: Timestamp,
) -> FleetSize {
    let scaling = &provider.settings.scaling;
    let mut timer = Plan::default();
    let members: Vec<&ContainerInstance> = state
        .instances_of(&cluster.name)
        .map(AsRef::as_ref)
        .filter(|instance| {
            instance.group() == provider.group_name() && instance.status == InstanceStatus::Active
        })
        .collect();
    let present = count(members.iter());
    // Instances may have been added externally, and requested ones may still be launching.
    let size = current.max(present);
    let waiting = needed_for_waiting(state, provider, &members);
    let idle: Vec<&ContainerInstance> =
        members.iter().copied().filter(|instance| state.is_idle(instance.id)).collect();
    // A task that waits despite an idle instance lacks something other than capacity, so another instance
    // would help only in another zone.
    let zones = match provider.machine.as_ref().map(|machine| machine.zones.len()) {
        None | Some(0) => state.network().subnets().len().max(1),
        Some(allowed) => allowed,
    };
    let would_help = idle.iter().filter(|instance| instance.accepts_tasks()).count() < zones;
    let extra = waiting.filter(|_| would_help).unwrap_or_default();
    let needed = if extra > 0 { present.saturating_add(extra) } else { present - count(idle.iter()) };
    let desired = size_for(scaling, needed, size);
    let mut leaving = Vec::new();
    let mut next = size;
    if desired > size {
        next = desired;
    } else if waiting.is_none() && desired < size {
        let warmup_ms = u64::from(scaling.warmup_s) * 1000;
        let settled_at = scaled_at.plus_ms(warmup_ms);
        let mut surplus = size - desired;
        if now >= settled_at {
            // First cancel the instances that never registered.
            let missing = surplus.min(size - present);
            next -= missing;
            surplus -= missing;
        } else {
            timer.wake_by(settled_at);
        }
        for instance in idle.iter().take(surplus.min(LEAVING_MAX) as usize) {
            let free_at = idle_since(state, instance).plus_ms(warmup_ms).max(settled_at);
            if now >= free_at {
                leaving.push(instance.id);
                next -= 1;
            } else {
                timer.wake_by(free_at);
            }
        }
    }
    FleetSize { size: next, leaving, wake_at: timer.wake_at }
}

fn idle_since(state: &State, instance: &ContainerInstance) -> Timestamp {
    let last_stopped_at = state.tasks_on(instance.id).filter_map(|task| task.times.stopped_at).max();
    last_stopped_at.unwrap_or_default().max(instance.registered_at)
}

/// Returns the minimum number of additional instances, with the largest existing CPU and memory, that could
/// hold all waiting tasks, or `None` if no task is waiting.
///
/// Tasks that would not fit even on an empty instance are ignored. An empty fleet needs one instance to learn
/// its size; that instance is kept while tasks wait, or it would be requested again. Fargate machines hold
/// one task each.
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
    let sizes = members.iter().map(|instance| instance.registered);
    let Some(largest) = sizes.reduce(Resources::componentwise_max) else {
        return Some(1);
    };
    let mut sum = (0_u64, 0_u64);
    let mut conflicts: BTreeMap<Conflict<'_>, u32> = BTreeMap::new();
    for task in waiting().filter(|task| largest.checked_sub(task.reserved).is_some()) {
        sum = (sum.0 + u64::from(task.reserved.cpu_units), sum.1 + u64::from(task.reserved.memory_mib));
        for conflict in conflicts_of(task) {
            *conflicts.entry(conflict).or_default() += 1;
        }
    }
    let instances_for = |sum: u64, per_instance: u32| {
        u32::try_from(sum.div_ceil(u64::from(per_instance.max(1)))).unwrap_or(u32::MAX)
    };
    let by_amount = instances_for(sum.0, largest.cpu_units).max(instances_for(sum.1, largest.memory_mib));
    Some(by_amount.max(conflicts.into_values().max().unwrap_or_default()))
}

/// A reason why tasks cannot share an instance.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Conflict<'a> {
    Port(Port),
    Group(&'a str),
}

fn conflicts_of(task: &Task) -> impl Iterator<Item = Conflict<'_>> {
    let is_distinct = task.placement.constraints.contains(&PlacementConstraint::DistinctInstance);
    let ports = task.ports.iter().map(|port| Conflict::Port(*port));
    ports.chain(is_distinct.then_some(Conflict::Group(&task.group)))
}
