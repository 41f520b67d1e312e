//! Tasks that waited for capacity go to their instances.

use super::device;
use super::start::{Place, able, first_status, fits, is_for, taking};
use crate::apply::change::{Change, task_ref};
use crate::apply::{network, task_definition};
use crate::command::PlaceTasks;
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::{CapacityRejection, Rejection};
use crate::state::State;
use alloc::vec::Vec;
use barque_model::device::DeviceShare;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{NetworkInterface, PlacementConstraint, PlacementWish, TaskId};

/// Later tasks of a batch see the earlier ones.
pub(in crate::apply) fn place(change: &mut Change<'_>, command: &PlaceTasks) -> Output {
    let index = change.index;
    let mut accepted = Vec::new();
    let mut refused = Vec::new();
    for &(id, instance) in &command.places {
        let (devices, interface) = match may_go(change.state, &command.cluster, id, instance) {
            Ok(given) => given,
            Err(rejection) => {
                refused.push((id, rejection));
                continue;
            }
        };
        let placed = change.state.tasks.place(id, instance, |task| {
            task.last_status = first_status(interface.is_some());
            task.devices = devices;
            task.placement = PlacementWish::default();
            task.interface = interface;
            task.generation = index;
            task.version += 1;
        });
        if let Some(task) = placed {
            network::note(change, &task);
            change.tell(Event::TaskStarted(task_ref(&task)));
            accepted.push(task);
        }
    }
    Output::Tasks { accepted, refused }
}

/// Answers the devices that it gets there, and its interface.
fn may_go(
    state: &State,
    cluster: &ClusterName,
    id: TaskId,
    instance: InstanceId,
) -> Result<(Vec<DeviceShare>, Option<NetworkInterface>), Rejection> {
    let known = state.tasks.get(id).filter(|task| task.cluster == *cluster);
    let task = known.ok_or(Rejection::TaskNotFound(id))?;
    if !task.is_waiting() {
        return Err(CapacityRejection::TaskNotWaiting(id).into());
    }
    let place = Place {
        group: &task.group,
        distinct_instance: task.placement.constraints.contains(&PlacementConstraint::DistinctInstance),
        wanted: task.reserved,
        ports: &task.ports,
    };
    let instance = taking(state, cluster, instance)?;
    let definition = task_definition::find(state, &task.definition)?;
    is_for(state, instance, task.launch_type, task.reserved)?;
    able(instance, definition, &task.overrides)?;
    fits(state, instance, &place)?;
    let devices = device::assign(state, instance, definition, &task.overrides)?;
    let interface = network::interface(state, instance, &definition.spec, task.network.as_ref())?;
    Ok((devices, interface))
}
