//! Addresses of tasks in mode `awsvpc`, and the network that they are from.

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
    change.tell(Event::NetworkChanged);
    Ok(Output::Done)
}

/// The interface that a task gets on an instance: the next free address of its zone's subnet. `None` if its network mode
/// needs none.
pub(super) fn interface(
    state: &State,
    instance: &ContainerInstance,
    spec: &TaskDefinitionSpec,
    wanted: Option<&NetworkConfiguration>,
) -> Result<Option<NetworkInterface>, Rejection> {
    if spec.network_mode != NetworkMode::Awsvpc {
        return Ok(None);
    }
    let is_allowed = |id| wanted.is_none_or(|wanted| wanted.allows(id));
    let subnet = state.network.subnet_of(instance.zone()).filter(|subnet| is_allowed(subnet.id));
    let subnet = subnet.ok_or(NetworkRejection::OutsideSubnets(instance.id))?;
    security_group::kept(state, instance, wanted)?;
    let taken = state.tasks.usage(instance.id).map_or(0, |usage| usage.interfaces);
    if taken >= instance.interfaces_max() {
        return Err(NetworkRejection::NoInterface(instance.id).into());
    }
    let free = subnet.addresses().find(|address| !state.tasks.holds_address(*address));
    let address = free.ok_or(NetworkRejection::NoAddress(subnet.id))?;
    let network = state.network.range();
    Ok(Some(NetworkInterface { subnet: subnet.id, address, network, is_released: false }))
}

/// A task has its interface: the next one gets another address.
pub(super) fn note(change: &mut Change<'_>, task: &Task) {
    if let Some(interface) = &task.interface {
        change.state.network.gave(interface.subnet, interface.address);
    }
}
