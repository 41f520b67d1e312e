//! Places tasks that were waiting for capacity.

use super::device;
use super::start::{
    TaskRequirements, check_attributes, check_fit, check_launch_type, find_available_instance,
    initial_status, uses_pool,
};
use crate::apply::change::{Change, task_ref};
use crate::apply::{network, task_definition, volume};
use crate::command::PlaceTasks;
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::{CapacityRejection, Rejection};
use crate::state::State;
use alloc::vec::Vec;
use barque_model::device::DeviceShare;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{NetworkInterface, PlacementConstraint, PlacementRules, TaskId};

/// Places the tasks in order, so later ones see the reservations of earlier ones.
pub(in crate::apply) fn place(change: &mut Change<'_>, command: &PlaceTasks) -> Output {
    let index = change.index;
    let mut accepted = Vec::new();
    let mut rejected = Vec::new();
    for &(id, instance) in &command.placements {
        let (devices, interface) = match check_placement(change.state, &command.cluster, id, instance) {
            Ok(allocation) => allocation,
            Err(rejection) => {
                rejected.push((id, rejection));
                continue;
            }
        };
        let placed = change.state.tasks.place(id, instance, |task| {
            task.last_status = initial_status(interface.is_some());
            task.devices = devices;
            task.placement = PlacementRules::default();
            task.interface = interface;
            task.generation = index;
            task.version += 1;
        });
        if let Some(task) = placed {
            network::record_address(change, &task);
            volume::record_homes(change, &task);
            change.emit(Event::TaskStarted(task_ref(&task)));
            accepted.push(task);
        }
    }
    Output::Tasks { accepted, rejected }
}

/// Checks that the task fits on the instance, and returns its devices and network interface.
fn check_placement(
    state: &State,
    cluster: &ClusterName,
    id: TaskId,
    instance: InstanceId,
) -> Result<(Vec<DeviceShare>, Option<NetworkInterface>), Rejection> {
    let found = state.tasks.get(id).filter(|task| task.cluster == *cluster);
    let task = found.ok_or(Rejection::TaskNotFound(id))?;
    if !task.is_waiting() {
        return Err(CapacityRejection::TaskNotWaiting(id).into());
    }
    let requirements = TaskRequirements {
        group: &task.group,
        distinct_instance: task.placement.constraints.contains(&PlacementConstraint::DistinctInstance),
        required: task.reserved,
        ports: &task.ports,
    };
    let is_pooled = uses_pool(state, cluster, task.launch_type, &task.definition);
    let instance = find_available_instance(state, cluster, is_pooled, instance)?;
    let definition = task_definition::find(state, &task.definition)?;
    volume::check_placement(state, cluster, &definition.spec, instance.id)?;
    check_launch_type(state, instance, task.launch_type, is_pooled, task.reserved)?;
    check_attributes(instance, definition, &task.overrides)?;
    check_fit(state, instance, &requirements)?;
    let devices = device::assign(state, instance, definition, &task.overrides)?;
    let claimant = task.service.as_ref().map(|(name, _)| (cluster, name));
    let interface = network::interface(state, instance, &definition.spec, task.network.as_ref(), claimant)?;
    Ok((devices, interface))
}
