//! Container instances.

use super::change::{Change, active_cluster};
use super::task;
use crate::command::{DeregisterInstance, RegisterInstance, SetInstanceStatus, SetInstancesConnected};
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::Rejection;
use crate::state::State;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::device::Device;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{
    Attribute, ContainerInstance, InstanceStatus, Invalid, Port, TaskId, Timestamp, attribute,
};

/// An agent that describes the same machine again changes nothing. A machine that has become smaller than what its
/// tasks take is recorded as it is: it keeps its tasks, and nothing more fits.
pub(super) fn register(change: &mut Change<'_>, command: &RegisterInstance) -> Result<Output, Rejection> {
    active_cluster(change.state, &command.cluster)?;
    let now = change.now();
    let instance = match change.state.instances.get(command.id) {
        Some(known) if known.cluster != command.cluster => {
            return Err(Rejection::InstanceInOtherCluster(command.id, known.cluster.clone()));
        }
        Some(known) => {
            let described = describe(command, known, &known.attributes, now);
            if described == **known {
                return Ok(Output::Instance(Arc::clone(known)));
            }
            ContainerInstance { version: known.version + 1, ..described }
        }
        None => describe(command, &blank(command, now), &command.attributes, now),
    };
    let instance = Arc::new(instance);
    if change.state.network.add_zone(instance.zone()) {
        change.tell(Event::NetworkChanged);
    }
    change.state.instances.put(Arc::clone(&instance));
    let usage = change.state.tasks.usage(command.id);
    if usage.is_some_and(|usage| command.registered.minus(usage.reserved).is_none()) {
        change.state.shrunk.insert(command.id);
    } else {
        change.state.shrunk.remove(&command.id);
    }
    change.tell(Event::InstanceRegistered(command.id));
    Ok(Output::Instance(instance))
}

impl State {
    /// Whether an agent that says this says nothing new, so that there is nothing to write down.
    #[must_use]
    pub fn has_registered(&self, command: &RegisterInstance) -> bool {
        active_cluster(self, &command.cluster).is_ok()
            && self.instances.get(command.id).is_some_and(|known| {
                known.connected
                    && known.cluster == command.cluster
                    && describe(command, known, &known.attributes, known.connectivity_changed_at) == **known
            })
    }
}

/// What `known` becomes by the description. Custom attributes come from `custom`: what was changed of them meanwhile must
/// not come back with the next session.
fn describe(
    command: &RegisterInstance,
    known: &ContainerInstance,
    custom: &[Attribute],
    now: Timestamp,
) -> ContainerInstance {
    let built_in = command.attributes.iter().filter(|known| attribute::is_built_in(&known.name));
    let custom = custom.iter().filter(|known| !attribute::is_built_in(&known.name));
    ContainerInstance {
        id: known.id,
        cluster: known.cluster.clone(),
        name: command.name.clone(),
        status: known.status,
        connected: true,
        connectivity_changed_at: if known.connected { known.connectivity_changed_at } else { now },
        registered: command.registered,
        reserved_ports: sorted_ports(&command.reserved_ports),
        devices: sorted_devices(&command.devices),
        attributes: sorted_attributes(built_in.chain(custom).cloned().collect()),
        agent_version: command.agent_version.clone(),
        runtime_version: command.runtime_version.clone(),
        registered_at: known.registered_at,
        version: known.version,
        tags: known.tags.clone(),
    }
}

/// An instance before its first description.
fn blank(command: &RegisterInstance, now: Timestamp) -> ContainerInstance {
    ContainerInstance {
        id: command.id,
        cluster: command.cluster.clone(),
        name: String::new(),
        status: InstanceStatus::Active,
        connected: false,
        connectivity_changed_at: now,
        registered: command.registered,
        reserved_ports: Vec::new(),
        devices: Vec::new(),
        attributes: Vec::new(),
        agent_version: String::new(),
        runtime_version: String::new(),
        registered_at: now,
        version: 1,
        tags: Vec::new(),
    }
}

/// In order of their names, each name once: the first one given counts, so that an agent lists the built-in ones
/// first and its owner cannot replace them.
fn sorted_attributes(mut sorted: Vec<Attribute>) -> Vec<Attribute> {
    sorted.sort_by(|a, b| a.name.cmp(&b.name));
    sorted.dedup_by(|later, earlier| later.name == earlier.name);
    sorted
}

fn sorted_devices(devices: &[Device]) -> Vec<Device> {
    let mut sorted = devices.to_vec();
    sorted.sort_unstable();
    sorted.dedup();
    sorted
}

fn sorted_ports(ports: &[Port]) -> Vec<Port> {
    let mut sorted = ports.to_vec();
    sorted.sort_unstable();
    sorted.dedup();
    sorted
}

pub(super) fn set_status(change: &mut Change<'_>, command: &SetInstanceStatus) -> Result<Output, Rejection> {
    if !matches!(command.status, InstanceStatus::Active | InstanceStatus::Draining) {
        let message = "Container instance status should be one of [ACTIVE, DRAINING].";
        return Err(Invalid::parameter(message).into());
    }
    let instance = find(change.state, &command.cluster, command.instance)?;
    if instance.status == command.status {
        return Ok(Output::Instance(Arc::clone(instance)));
    }
    let instance = change.state.instances.change(command.instance, |instance| {
        instance.status = command.status;
        instance.version += 1;
    });
    let instance = instance.ok_or(Rejection::InstanceNotFound(command.instance))?;
    change.tell(Event::InstanceUpdated(command.instance));
    Ok(Output::Instance(instance))
}

pub(super) fn set_connected(change: &mut Change<'_>, command: &SetInstancesConnected) -> Output {
    let now = change.now();
    for &(id, connected) in &command.changes {
        if change.state.instances.get(id).is_none_or(|instance| instance.connected == connected) {
            continue;
        }
        change.state.instances.change(id, |instance| {
            instance.connected = connected;
            instance.connectivity_changed_at = now;
            instance.version += 1;
        });
        change.tell(Event::InstanceUpdated(id));
    }
    Output::Done
}

/// The instance is out of everything, and can only be described for a while, as its STOPPED tasks can.
pub(super) fn deregister(change: &mut Change<'_>, command: &DeregisterInstance) -> Result<Output, Rejection> {
    let id = command.instance;
    find(change.state, &command.cluster, id)?;
    let tasks = change.state.tasks.on_instance(id);
    let live: Vec<TaskId> = tasks.filter(|task| !task.is_stopped()).map(|task| task.id).collect();
    if !live.is_empty() && !command.force {
        return Err(Rejection::InstanceHasTasks(id));
    }
    for task in live {
        task::lose(change, task);
    }
    change.state.shrunk.remove(&id);
    let Some(mut instance) = change.state.instances.remove(id) else {
        return Err(Rejection::InstanceNotFound(id));
    };
    // It is shown as ECS shows it: gone.
    let now = change.now();
    let gone = Arc::make_mut(&mut instance);
    gone.status = InstanceStatus::Inactive;
    gone.connected = false;
    gone.connectivity_changed_at = now;
    gone.version += 1;
    change.state.instances.put(Arc::clone(&instance));
    change.tell(Event::InstanceDeregistered(id));
    Ok(Output::Instance(instance))
}

/// The instance, if it is in this cluster.
pub(super) fn find<'a>(
    state: &'a State,
    cluster: &ClusterName,
    id: InstanceId,
) -> Result<&'a Arc<ContainerInstance>, Rejection> {
    state
        .instances
        .get(id)
        .filter(|instance| instance.cluster == *cluster)
        .ok_or(Rejection::InstanceNotFound(id))
}
