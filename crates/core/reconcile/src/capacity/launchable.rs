//! Detects tasks that no machine of a capacity provider could run, so that they fail instead of waiting.
//!
//! A provisioner does not describe its machines, so they are inferred from instances: the ACTIVE members of
//! the group or, if it has none, the instances with the attribute [`attribute::MACHINE_TEMPLATE`]. Without
//! either, a machine is launched, and its registration decides. Nothing is inferred for an Auto Scaling group,
//! whose launch template can change.

use super::scaling::has_scaling_group;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::ClusterName;
use barque_model::{ContainerInstance, InstanceId, InstanceStatus, attribute, fargate};
use barque_placement::{Candidate, Devices, FilterFailure, Request, check};
use barque_state::State;

/// Returns why a new machine of `group` could not run a task of the request, or `None` if it could or if the
/// group's machines are unknown.
#[must_use]
pub fn new_machine_failure(
    state: &State,
    cluster: &ClusterName,
    group: &str,
    request: &Request,
) -> Option<FilterFailure> {
    // No new machine has the data of an existing volume.
    let volumes = request.volumes.as_ref();
    if let Some(cause) = volumes.and_then(|volumes| volumes.failure(InstanceId(0))) {
        return Some(FilterFailure::Volume(cause));
    }
    if has_scaling_group(state, group) {
        return None;
    }
    let is_active =
        |instance: &&Arc<ContainerInstance>| instance.effective_status() == InstanceStatus::Active;
    let members = state.instances_of(cluster).filter(|instance| instance.group() == group);
    let mut samples: Vec<_> = members.filter(is_active).collect();
    if samples.is_empty() {
        let is_template =
            |instance: &&Arc<ContainerInstance>| instance.attribute(attribute::MACHINE_TEMPLATE).is_some();
        samples.extend(state.instances().filter(is_active).filter(is_template));
    }
    // A new machine may be in another zone and get other custom attributes.
    let mut request = Request { zones: None, member_of: Vec::new(), ..request.clone() };
    request.listener_ports.clear();
    request.attributes.retain(|required| !is_per_machine(&required.name));
    let mut closest = None;
    for sample in samples {
        let mut machine = ContainerInstance { connected: true, ..ContainerInstance::clone(sample) };
        machine.attributes.retain(|attribute| !is_per_machine(&attribute.name));
        if fargate::is_group(group) {
            // These machines are launched in the size of their task.
            machine.registered = request.resources;
        }
        let devices = Devices::remaining(&machine.devices, |_| 0);
        let empty = Candidate { devices, ..Candidate::empty(Arc::new(machine)) };
        closest = closest.max(Some(check(&request, &empty).err()?));
    }
    closest
}

/// Returns whether an attribute of one machine implies nothing about the next one.
fn is_per_machine(name: &str) -> bool {
    [attribute::AVAILABILITY_ZONE, attribute::INSTANCE_GROUP, attribute::FULL_DISK, attribute::LOW_RESOURCES]
        .contains(&name)
}
