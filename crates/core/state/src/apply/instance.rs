//! Container instances.

use super::change::{Change, active_cluster};
use super::{network, store, task, volume};
use crate::command::{
    DeregisterInstance, RegisterInstance, SetInstanceStatus, SetInstancesConnected, StopTasks,
};
use crate::entry::Output;
use crate::event::Event;
use crate::grant;
use crate::rejection::Rejection;
use crate::state::State;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use barque_model::device::Device;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{
    Attribute, ContainerInstance, InstanceStatus, Invalid, Port, StopCode, TaskId, Timestamp, Verbatim,
    attribute,
};
use barque_store::{BASE_LEVEL, Commit, Write};

/// Registers an instance; repeating the same registration is a no-op. A host that now has less than its tasks
/// reserve is recorded as reported: it keeps its tasks, and no more fit.
pub(super) fn register(change: &mut Change<'_>, command: &RegisterInstance) -> Result<Output, Rejection> {
    active_cluster(change.state, &command.cluster)?;
    let now = change.now();
    let instance = match change.state.instances.get(command.id) {
        Some(existing) if existing.cluster != command.cluster => {
            return Err(Rejection::InstanceInOtherCluster(command.id, existing.cluster.clone()));
        }
        Some(existing) => {
            let updated = apply_registration(command, existing, &existing.attributes, now);
            if updated == **existing {
                return Ok(Output::Instance(Arc::clone(existing)));
            }
            ContainerInstance { version: existing.version + 1, ..updated }
        }
        None => {
            // A write that expects a version of the deregistered instance must not apply to this one.
            let version =
                change.state.deregistered_instance(command.id).map_or(1, |previous| previous.version + 1);
            let instance = ContainerInstance { version, ..new_instance(command, now) };
            apply_registration(command, &instance, &command.attributes, now)
        }
    };
    let instance = Arc::new(instance);
    network::add_zone(change, &instance)?;
    change.state.instances.put(Arc::clone(&instance));
    let usage = change.state.claimed_usage(&instance);
    if usage.is_some_and(|usage| command.registered.checked_sub(usage.reserved).is_none()) {
        change.state.shrunk.insert(command.id);
    } else {
        change.state.shrunk.remove(&command.id);
    }
    change.emit(Event::InstanceRegistered(command.id));

    if instance.attribute(attribute::SHUTDOWN) == Some(attribute::STOP_TASKS) {
        let mut by_cluster: BTreeMap<ClusterName, Vec<TaskId>> = BTreeMap::new();
        for task in change.state.tasks.on_instance(command.id).filter(|task| !task.is_stopped()) {
            by_cluster.entry(task.cluster.clone()).or_default().push(task.id);
        }

        for (cluster, tasks) in by_cluster {
            let stop_code = StopCode::TerminationNotice;
            task::stop(
                change,
                &StopTasks { cluster, tasks, stop_code, reason: attribute::SHUTDOWN_REASON.into() },
            )?;
        }
    }

    Ok(Output::Instance(instance))
}

impl State {
    /// Returns whether applying `command` would change nothing, so that it need not be proposed.
    #[must_use]
    pub fn has_registered(&self, command: &RegisterInstance) -> bool {
        active_cluster(self, &command.cluster).is_ok()
            && self.instances.get(command.id).is_some_and(|existing| {
                existing.connected
                    && existing.cluster == command.cluster
                    && apply_registration(
                        command,
                        existing,
                        &existing.attributes,
                        existing.connectivity_changed_at,
                    ) == **existing
            })
    }
}

/// Returns `existing` updated with the registration. Custom attributes come from `custom`, so that a new
/// session does not undo changes made through the API.
fn apply_registration(
    command: &RegisterInstance,
    existing: &ContainerInstance,
    custom: &[Attribute],
    now: Timestamp,
) -> ContainerInstance {
    let built_in = command.attributes.iter().filter(|existing| attribute::is_built_in(&existing.name));
    let custom = custom.iter().filter(|existing| !attribute::is_built_in(&existing.name));
    ContainerInstance {
        id: existing.id,
        cluster: existing.cluster.clone(),
        name: command.name.clone(),
        status: existing.status,
        connected: true,
        connectivity_changed_at: if existing.connected { existing.connectivity_changed_at } else { now },
        registered: command.registered,
        reserved_ports: sorted_ports(&command.reserved_ports),
        devices: sorted_devices(&command.devices),
        attributes: sorted_attributes(built_in.chain(custom).cloned().collect()),
        agent_version: command.agent_version.clone(),
        runtime_version: command.runtime_version.clone(),
        registered_at: existing.registered_at,
        version: existing.version,
        tags: existing.tags.clone(),
        verbatim: command.verbatim.clone(),
    }
}

/// Returns the initial state of an instance, before its first registration is applied.
fn new_instance(command: &RegisterInstance, now: Timestamp) -> ContainerInstance {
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
        verbatim: Verbatim::default(),
    }
}

/// Sorts attributes by name and removes duplicates. The first occurrence wins, so an agent lists the built-in
/// attributes first to stop custom ones from overriding them.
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
    change.emit(Event::InstanceUpdated(command.instance));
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
        change.emit(Event::InstanceUpdated(id));
    }
    Output::Done
}

/// Deregisters an instance and ends its grant. Like its STOPPED tasks, it remains describable for a while.
pub(super) fn deregister(change: &mut Change<'_>, command: &DeregisterInstance) -> Result<Output, Rejection> {
    let id = command.instance;
    find(change.state, &command.cluster, id)?;
    let tasks = change.state.tasks.on_instance(id);
    let live: Vec<TaskId> = tasks.filter(|task| !task.is_stopped()).map(|task| task.id).collect();
    if !live.is_empty() && !command.force {
        return Err(Rejection::InstanceHasTasks(id));
    }
    if !command.force {
        volume::check_no_volumes(change.state, id)?;
    }
    for task in live {
        task::mark_lost(change, task);
    }
    change.state.shrunk.remove(&id);
    let Some(mut instance) = change.state.instances.remove(id) else {
        return Err(Rejection::InstanceNotFound(id));
    };
    // ECS describes a deregistered instance as INACTIVE.
    let now = change.now();
    let deregistered = Arc::make_mut(&mut instance);
    deregistered.status = InstanceStatus::Inactive;
    deregistered.connected = false;
    deregistered.connectivity_changed_at = now;
    deregistered.version += 1;
    change.state.instances.put(Arc::clone(&instance));
    change.emit(Event::InstanceDeregistered(id));

    let writes = vec![Write::Delete(grant::key(id))];
    store::commit(change, &Commit { level: BASE_LEVEL, conditions: Vec::new(), writes })?;
    Ok(Output::Instance(instance))
}

/// Returns the instance if it belongs to `cluster`.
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
