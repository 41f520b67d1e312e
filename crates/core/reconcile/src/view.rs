//! Builds the placement view of the cluster state. RunTask and StartTask also use it.

use crate::daemon::reserve::DaemonReserve;
use crate::workload::{self, with_gpu_workload};
use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{ContainerInstance, LaunchType, Port, Resources, Task};
use barque_placement::{
    Candidate, Devices, GroupCount, Placed, Placement, Request, RequiredGroups, View, admits, place,
};
use barque_state::{State, Usage};
use core::cell::RefCell;

/// Prefix of a service's task group name.
pub const SERVICE_GROUP_PREFIX: &str = "service:";

/// Places tasks on the instances of a cluster.
pub trait Placer {
    /// Places the requested tasks on the cluster's instances in `state`. `cluster` may be the Fargate pool.
    fn place(&self, state: &State, cluster: &ClusterName, request: &Request, seed: u64) -> Placement;
}

/// A placer that builds a new view for each decision. It suits one-off decisions and those that must have no
/// side effects.
#[derive(Debug, Clone, Copy, Default)]
pub struct UncachedPlacer;

impl Placer for UncachedPlacer {
    fn place(&self, state: &State, cluster: &ClusterName, request: &Request, seed: u64) -> Placement {
        let packing = with_gpu_workload(request, || workload::for_cluster(state, cluster));
        let request = packing.as_ref().unwrap_or(request);
        place(request, &mut for_cluster(state, cluster, request), seed)
    }
}

/// A placer that only finds out whether any task of a request fits. It places one task on the first instance that
/// admits it, and builds a view of the cluster only if there is none.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FirstFitPlacer;

impl Placer for FirstFitPlacer {
    fn place(&self, state: &State, cluster: &ClusterName, request: &Request, seed: u64) -> Placement {
        let daemons = DaemonReserve::of(state, cluster);
        let mut candidates = state
            .instances_of(cluster)
            .map(|instance| candidate_with_daemon_reserve(state, instance, &daemons));
        match candidates.find(|candidate| admits(request, candidate)).filter(|_| request.count > 0) {
            Some(first) => Placement {
                placed: Vec::from([Placed { slot: 0, instance: first.instance.id }]),
                unplaced: None,
            },
            None => UncachedPlacer.place(state, cluster, request, seed),
        }
    }
}

/// A placer for several decisions within one plan. Each decision sees the capacity taken by earlier ones.
#[derive(Debug, Default)]
pub(crate) struct PlanPlacer(RefCell<Option<View>>);

impl Placer for PlanPlacer {
    fn place(&self, state: &State, cluster: &ClusterName, request: &Request, seed: u64) -> Placement {
        let mut view = self.0.borrow_mut();
        let view =
            view.get_or_insert_with(|| with_all_groups(state, cluster, &DaemonReserve::of(state, cluster)));
        place(&prepare_request(state, cluster, request.clone()), view, seed)
    }
}

/// Returns the name of the instances on which a cluster's tasks are placed, and the request for those instances.
#[must_use]
pub fn scope(
    state: &State,
    cluster: &ClusterName,
    launch_type: LaunchType,
    request: Request,
) -> (ClusterName, Request) {
    if state.uses_pool_with(launch_type, request.volumes.is_some()) {
        (barque_model::fargate::pool(), request.on_fargate_pool(cluster))
    } else {
        (cluster.clone(), request)
    }
}

/// Prepares a request for callers that invoke [`place`] directly.
#[must_use]
pub fn prepare_request(state: &State, cluster: &ClusterName, request: Request) -> Request {
    with_gpu_workload(&request, || workload::for_cluster(state, cluster)).unwrap_or(request)
}

/// Builds a view of all instances in a cluster, counting the groups that the request needs and excluding
/// capacity reserved for daemons. The cost is linear in the number of instances.
#[must_use]
pub fn for_cluster(state: &State, cluster: &ClusterName, request: &Request) -> View {
    let daemons = DaemonReserve::of(state, cluster);
    let candidates = candidates(state, cluster, request);
    View::new(candidates.map(|mut candidate| {
        add_after_stops(&mut candidate, state);
        daemons.subtract_from(state, &mut candidate);
        candidate
    }))
}

/// Builds the same view without the daemon reservation, for placing the daemons themselves.
pub(crate) fn for_daemons(state: &State, cluster: &ClusterName, request: &Request) -> View {
    View::new(candidates(state, cluster, request))
}

fn candidates<'a>(
    state: &'a State,
    cluster: &'a ClusterName,
    request: &'a Request,
) -> impl Iterator<Item = Candidate> + 'a {
    let required = request.required_groups();
    state.instances_of(cluster).map(move |instance| {
        let mut candidate = base_candidate(state, instance);
        add_groups(&mut candidate, state, |group| match required {
            RequiredGroups::None => false,
            RequiredGroups::Own => group == request.group,
            RequiredGroups::All => true,
        });
        candidate
    })
}

/// Builds a view of all instances in a cluster, counting all groups and excluding capacity reserved for
/// daemons.
pub(crate) fn with_all_groups(state: &State, cluster: &ClusterName, daemons: &DaemonReserve) -> View {
    View::new(
        state.instances_of(cluster).map(|instance| candidate_with_daemon_reserve(state, instance, daemons)),
    )
}

/// Builds a candidate with all groups counted, excluding capacity reserved for daemons.
pub(crate) fn candidate_with_daemon_reserve(
    state: &State,
    instance: &Arc<ContainerInstance>,
    daemons: &DaemonReserve,
) -> Candidate {
    let mut candidate = candidate_with_groups(state, instance);
    add_after_stops(&mut candidate, state);
    daemons.subtract_from(state, &mut candidate);
    candidate
}

/// Builds a candidate with all groups counted, for an instance chosen by the caller. Returns `None` if the
/// instance is not in the cluster.
#[must_use]
pub fn for_instance(state: &State, cluster: &ClusterName, id: InstanceId) -> Option<Candidate> {
    let instance = state.instance(id).filter(|instance| instance.cluster == *cluster)?;
    Some(candidate_with_groups(state, instance))
}

/// Builds a candidate with all groups counted.
pub(crate) fn candidate_with_groups(state: &State, instance: &Arc<ContainerInstance>) -> Candidate {
    let mut candidate = base_candidate(state, instance);
    add_groups(&mut candidate, state, |_| true);
    candidate
}

/// Builds a candidate as if the given tasks were removed from the instance.
pub(crate) fn candidate_without(state: &State, id: InstanceId, tasks: &[&Task]) -> Option<Candidate> {
    let instance = state.instance(id)?;
    let mut candidate = for_instance(state, &instance.cluster, id)?;
    for task in tasks {
        release(&mut candidate, task.reserved, &task.ports, &task.placement_group());
        for port in task.dynamic_ports() {
            candidate.used_ports.remove(&port);
        }
        candidate.free_interfaces += u32::from(task.interface.is_some());
    }
    if !instance.devices.is_empty() {
        candidate.devices = devices(instance, state.usage(id), tasks);
    }
    Some(candidate)
}

/// Releases a task's resources from a candidate.
pub(crate) fn release(candidate: &mut Candidate, reserved: Resources, ports: &[Port], group: &str) {
    candidate.free = candidate.free.saturating_add(reserved);
    candidate.task_count = candidate.task_count.saturating_sub(1);
    for port in ports {
        candidate.used_ports.remove(port);
    }
    if let Some(count) = candidate.groups.get_mut(group) {
        count.present = count.present.saturating_sub(1);
        count.staying = count.staying.saturating_sub(1);
    }
}

/// Returns an instance's free devices as if the given tasks were removed.
fn devices(instance: &ContainerInstance, usage: Option<&Usage>, excluded: &[&Task]) -> Devices {
    Devices::remaining(&instance.devices, |device| {
        let taken = usage.and_then(|usage| usage.devices.get(device)).copied().unwrap_or_default();
        let shares = excluded.iter().flat_map(|task| &task.devices).filter(|share| share.device == *device);
        taken.saturating_sub(shares.map(|share| share.thousandths).sum())
    })
}

/// Builds a candidate without group counts.
pub(crate) fn base_candidate(state: &State, instance: &Arc<ContainerInstance>) -> Candidate {
    candidate_with_usage(instance, state.usage(instance.id))
}

/// Adds the capacity that the instance's stopping tasks are releasing.
fn add_after_stops(candidate: &mut Candidate, state: &State) {
    let instance = &candidate.instance;
    let has_stopping = state.usage(instance.id).is_some_and(|usage| usage.terminating_tasks > 0);
    if has_stopping && state.releases_early(instance) {
        let released = candidate_with_usage(instance, state.claimed_usage(instance).as_deref());
        candidate.after_stops = Some(Box::new(Candidate { groups: candidate.groups.clone(), ..released }));
    }
}

fn candidate_with_usage(instance: &Arc<ContainerInstance>, usage: Option<&Usage>) -> Candidate {
    let mut candidate = Candidate::empty(Arc::clone(instance));
    if let Some(usage) = usage {
        candidate.free = instance.registered.checked_sub(usage.reserved).unwrap_or_default();
        candidate.used_ports.extend(usage.ports.keys().chain(usage.dynamic_ports.keys()));
        candidate.task_count = usage.tasks;
        candidate.free_interfaces = candidate.free_interfaces.saturating_sub(usage.interfaces);
    }
    if !instance.devices.is_empty() {
        candidate.devices = devices(instance, usage, &[]);
    }
    candidate
}

/// Adds group counts. Stopping tasks and all tasks on a disconnected instance count as present but not
/// staying, so that their replacements are placed where they were needed.
fn add_groups(candidate: &mut Candidate, state: &State, is_required: impl Fn(&str) -> bool) {
    let Some(usage) = state.usage(candidate.instance.id) else { return };
    for (group, count) in usage.groups.iter().filter(|(group, _)| is_required(group)) {
        let staying =
            if candidate.instance.connected { count.present.saturating_sub(count.terminating) } else { 0 };
        candidate.groups.insert(group.clone(), GroupCount { present: count.present, staying });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_state::builder::Builder;

    #[test]
    fn first_fit_stops_at_the_first_instance_and_explains_a_failure_in_full() {
        let mut world = Builder::new("default");
        let instances =
            [(1, 256), (2, 1024), (3, 1024)].map(|(id, memory)| world.instance(id, "a", 1024, memory));
        let cluster = world.key("web").cluster;
        let [fitting, too_large] = [512, 2048].map(|memory_mib| {
            let definition = world.definition("web", 1, memory_mib, &[]);
            let spec = &world.state().task_definition(&definition).expect("definition should exist").spec;
            Request::new(spec, "web", 4).expect("request should be valid")
        });
        let place =
            |placer: &dyn Placer, request: &Request| placer.place(world.state(), &cluster, request, 0);
        assert_eq!(place(&FirstFitPlacer, &fitting).placed, [Placed { slot: 0, instance: instances[1] }]);
        assert_eq!(place(&FirstFitPlacer, &too_large), place(&UncachedPlacer, &too_large));
    }
}
