//! The state as placement sees it. Also what RunTask and StartTask place with.

use crate::daemon::room::Expected;
use crate::workload::{self, packing_gpus};
use alloc::sync::Arc;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{ContainerInstance, Port, Resources, Task};
use barque_placement::{Candidate, Devices, GroupCount, GroupsWanted, Placement, Request, View, place};
use barque_state::State;
use core::cell::RefCell;

/// Prefix of the groups of services.
pub const SERVICE_GROUP_PREFIX: &str = "service:";

/// Who knows the instances of a cluster and finds places on them.
pub trait Placer {
    /// Places tasks on the instances that `state` has in a cluster.
    fn place(&self, state: &State, cluster: &ClusterName, request: &Request, seed: u64) -> Placement;
}

/// Looks at the whole cluster for each decision: for single ones, and for those that must leave no trace.
#[derive(Debug, Clone, Copy, Default)]
pub struct Fresh;

impl Placer for Fresh {
    fn place(&self, state: &State, cluster: &ClusterName, request: &Request, seed: u64) -> Placement {
        let packing = packing_gpus(request, || workload::of_cluster(state, cluster));
        let request = packing.as_ref().unwrap_or(request);
        place(request, &mut of_cluster(state, cluster, request), seed)
    }
}

/// For several decisions of one plan: each sees the room that the earlier ones took.
#[derive(Debug, Default)]
pub(crate) struct Scratch(RefCell<Option<View>>);

impl Placer for Scratch {
    fn place(&self, state: &State, cluster: &ClusterName, request: &Request, seed: u64) -> Placement {
        let mut view = self.0.borrow_mut();
        let view = view.get_or_insert_with(|| with_all_groups(state, cluster, &Expected::of(state, cluster)));
        place(&prepared(state, cluster, request.clone()), view, seed)
    }
}

/// A request as [`place`] wants it, for whoever calls that himself.
#[must_use]
pub fn prepared(state: &State, cluster: &ClusterName, request: Request) -> Request {
    packing_gpus(&request, || workload::of_cluster(state, cluster)).unwrap_or(request)
}

/// All instances of a cluster, with the groups counted that the request asks for, and without the room that daemons
/// still need. Costs a look at each instance.
#[must_use]
pub fn of_cluster(state: &State, cluster: &ClusterName, request: &Request) -> View {
    let daemons = Expected::of(state, cluster);
    let candidates = candidates(state, cluster, request);
    View::new(candidates.map(|mut candidate| {
        daemons.keep_room(state, &mut candidate);
        candidate
    }))
}

/// The same with all room: for daemons themselves.
pub(crate) fn counted(state: &State, cluster: &ClusterName, request: &Request) -> View {
    View::new(candidates(state, cluster, request))
}

fn candidates<'a>(
    state: &'a State,
    cluster: &'a ClusterName,
    request: &'a Request,
) -> impl Iterator<Item = Candidate> + 'a {
    let wanted = request.groups_wanted();
    state.instances_of(cluster).map(move |instance| {
        let mut candidate = bare(state, instance);
        add_groups(&mut candidate, state, |group| match wanted {
            GroupsWanted::None => false,
            GroupsWanted::Own => group == request.group,
            GroupsWanted::All => true,
        });
        candidate
    })
}

/// All instances of a cluster, with all groups counted, and without the room that daemons still need.
pub(crate) fn with_all_groups(state: &State, cluster: &ClusterName, daemons: &Expected) -> View {
    View::new(state.instances_of(cluster).map(|instance| shared(state, instance, daemons)))
}

/// An instance with all groups counted, and without the room that daemons still need.
pub(crate) fn shared(state: &State, instance: &Arc<ContainerInstance>, daemons: &Expected) -> Candidate {
    let mut candidate = whole(state, instance);
    daemons.keep_room(state, &mut candidate);
    candidate
}

/// One instance, with all groups counted: for tasks whose instance is named by the caller. `None` if there is no such
/// instance in the cluster.
#[must_use]
pub fn of_instance(state: &State, cluster: &ClusterName, id: InstanceId) -> Option<Candidate> {
    let instance = state.instance(id).filter(|instance| instance.cluster == *cluster)?;
    Some(whole(state, instance))
}

/// An instance with all groups counted.
pub(crate) fn whole(state: &State, instance: &Arc<ContainerInstance>) -> Candidate {
    let mut candidate = bare(state, instance);
    add_groups(&mut candidate, state, |_| true);
    candidate
}

/// An instance as it would be without these tasks of its own.
pub(crate) fn without(state: &State, id: InstanceId, tasks: &[&Task]) -> Option<Candidate> {
    let instance = state.instance(id)?;
    let mut candidate = of_instance(state, &instance.cluster, id)?;
    for task in tasks {
        uncharge(&mut candidate, task.reserved, &task.ports, &task.group);
        for port in task.dynamic_ports() {
            candidate.taken_ports.remove(&port);
        }
        candidate.free_interfaces += u32::from(task.interface.is_some());
    }
    if !instance.devices.is_empty() {
        candidate.devices = devices(state, instance, tasks);
    }
    Some(candidate)
}

/// Takes a task off an instance.
pub(crate) fn uncharge(candidate: &mut Candidate, reserved: Resources, ports: &[Port], group: &str) {
    candidate.free = candidate.free.plus(reserved);
    candidate.task_count = candidate.task_count.saturating_sub(1);
    for port in ports {
        candidate.taken_ports.remove(port);
    }
    if let Some(count) = candidate.groups.get_mut(group) {
        count.present = count.present.saturating_sub(1);
        count.staying = count.staying.saturating_sub(1);
    }
}

/// What is left of the devices of an instance, without these tasks of its own.
fn devices(state: &State, instance: &ContainerInstance, without: &[&Task]) -> Devices {
    let usage = state.usage(instance.id);
    Devices::left_of(&instance.devices, |device| {
        let taken = usage.and_then(|usage| usage.devices.get(device)).copied().unwrap_or_default();
        let shares = without.iter().flat_map(|task| &task.devices).filter(|share| share.device == *device);
        taken.saturating_sub(shares.map(|share| share.thousandths).sum())
    })
}

/// An instance without its groups.
pub(crate) fn bare(state: &State, instance: &Arc<ContainerInstance>) -> Candidate {
    let mut candidate = Candidate::empty(Arc::clone(instance));
    if let Some(usage) = state.usage(instance.id) {
        candidate.free = instance.registered.minus(usage.reserved).unwrap_or_default();
        candidate.taken_ports.clone_from(&usage.ports);
        candidate.taken_ports.extend(usage.dynamic_ports.keys().copied());
        candidate.task_count = usage.running_tasks + usage.pending_tasks;
        candidate.free_interfaces = candidate.free_interfaces.saturating_sub(usage.interfaces);
    }
    if !instance.devices.is_empty() {
        candidate.devices = devices(state, instance, &[]);
    }
    candidate
}

/// Tasks on their way out, and all on a silent instance, are present but not counted as staying: what replaces them
/// should go where they were needed.
fn add_groups(candidate: &mut Candidate, state: &State, wanted: impl Fn(&str) -> bool) {
    let Some(usage) = state.usage(candidate.instance.id) else { return };
    for (group, count) in usage.groups.iter().filter(|(group, _)| wanted(group)) {
        let staying =
            if candidate.instance.connected { count.present.saturating_sub(count.leaving) } else { 0 };
        candidate.groups.insert(group.clone(), GroupCount { present: count.present, staying });
    }
}
