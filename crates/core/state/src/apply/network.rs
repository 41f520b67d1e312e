//! The task network and address allocation for `awsvpc` tasks.

use super::change::Change;
use super::security_group;
use crate::command::SetNetworkRange;
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::{NetworkRejection, Rejection};
use crate::state::State;
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};
use barque_model::{ContainerInstance, Network, NetworkConfiguration, NetworkInterface, Task};

pub(super) fn set_range(change: &mut Change<'_>, command: &SetNetworkRange) -> Result<Output, Rejection> {
    let network = &change.state.network;
    if network.range() == command.range {
        return Ok(Output::Done);
    }
    let zones = network.subnets().iter().map(|subnet| subnet.zone.as_str());
    let network = Network::new(command.range, zones)?;
    if change.state.tasks.has_addresses() {
        return Err(NetworkRejection::InUse.into());
    }
    change.state.network = network;
    change.emit(Event::NetworkChanged);
    Ok(Output::Done)
}

/// Returns the interface for a task on `instance`, with the next free address of the zone's subnet, or `None`
/// if the network mode needs no interface.
pub(super) fn interface(
    state: &State,
    instance: &ContainerInstance,
    spec: &TaskDefinitionSpec,
    configuration: Option<&NetworkConfiguration>,
) -> Result<Option<NetworkInterface>, Rejection> {
    if spec.network_mode != NetworkMode::Awsvpc {
        return Ok(None);
    }
    let is_allowed = |id| configuration.is_none_or(|configuration| configuration.allows(id));
    let subnet = state.network.subnet_for_zone(instance.zone()).filter(|subnet| is_allowed(subnet.id));
    let subnet = subnet.ok_or(NetworkRejection::OutsideSubnets(instance.id))?;
    security_group::check_enforceable(state, instance, configuration)?;
    let interface_count = state.tasks.usage(instance.id).map_or(0, |usage| usage.interfaces);
    if interface_count >= instance.interfaces_max() {
        return Err(NetworkRejection::NoInterface(instance.id).into());
    }
    let free = subnet.addresses().find(|address| !state.tasks.holds_address(*address));
    let address = free.ok_or(NetworkRejection::NoAddress(subnet.id))?;
    let network = state.network.range();
    Ok(Some(NetworkInterface { subnet: subnet.id, address, network, is_released: false }))
}

/// Records the task's address, so that allocation continues after it.
pub(super) fn record_address(change: &mut Change<'_>, task: &Task) {
    if let Some(interface) = &task.interface {
        change.state.network.record_allocation(interface.subnet, interface.address);
    }
}
