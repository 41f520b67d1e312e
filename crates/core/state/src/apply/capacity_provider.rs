//! Capacity providers and their fleets.

use super::change::Change;
use crate::command::{CreateCapacityProvider, DeleteCapacityProvider, ScaleFleet, UpdateCapacityProvider};
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::{CapacityRejection, Rejection};
use crate::state::State;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::capacity_provider::{Fleet, ManagedScaling, ProviderSettings, group_name};
use barque_model::fargate::Machine;
use barque_model::{
    CapacityProvider, CapacityProviderName, Cluster, ClusterCapacity, InstanceId, InstanceStatus,
    ServiceStatus, Task, fargate,
};

/// How long an idle Fargate machine is kept.
const FARGATE_WARMUP_S: u32 = 60;

/// Number of deleted providers that remain visible as INACTIVE.
const DELETED_MAX: usize = 100;

pub(super) fn create(change: &mut Change<'_>, command: &CreateCapacityProvider) -> Result<Output, Rejection> {
    let name = &command.name;
    if change.state.capacity_providers.contains_key(name) {
        return Err(CapacityRejection::ProviderExists(name.clone()).into());
    }
    let mut providers = change.state.capacity_providers.values();
    if let Some(other) = providers.find(|other| other.group_name() == group_name(&command.group)) {
        return Err(CapacityRejection::GroupInUse(other.name.clone()).into());
    }

    // A write that expects a version of the deleted provider must not apply to this one.
    let predecessor_version =
        change.state.deleted_capacity_provider(name).map_or(0, |deleted| deleted.version);
    let provider = CapacityProvider {
        name: name.clone(),
        group: command.group.clone(),
        settings: command.settings,
        machine: None,
        tags: command.tags.clone(),
        fleet: Fleet::default(),
        version: predecessor_version + 1,
        predecessor_version,
    };
    change.state.deleted_capacity_providers.retain(|deleted| deleted.name != *name);
    change.state.capacity_providers.insert(name.clone(), Arc::new(provider));
    change.emit(Event::CapacityProviderUpdated(name.clone()));
    Ok(Output::Done)
}

pub(super) fn update(change: &mut Change<'_>, command: &UpdateCapacityProvider) -> Result<Output, Rejection> {
    if find(change.state, &command.name)?.settings != command.settings {
        save(change, &command.name, |provider| provider.settings = command.settings);
    }
    Ok(Output::Done)
}

pub(super) fn delete(change: &mut Change<'_>, command: &DeleteCapacityProvider) -> Result<Output, Rejection> {
    let name = &command.name;
    let provider = find(change.state, name)?;
    if let Some(cluster) = change.state.clusters.values().find(|cluster| cluster.has_provider(provider)) {
        return Err(CapacityRejection::ProviderAssociated(name.clone(), cluster.name.clone()).into());
    }
    let removed = change.state.capacity_providers.remove(name);
    // The internal providers for Fargate machines are not visible to callers.
    let removed = removed.filter(|provider| provider.machine.is_none());
    let deleted = &mut change.state.deleted_capacity_providers;
    deleted.extend(removed);
    if deleted.len() > DELETED_MAX {
        deleted.remove(0);
    }
    change.emit(Event::CapacityProviderUpdated(name.clone()));
    Ok(Output::Done)
}

/// Creates the capacity provider for the machines that a waiting `FARGATE` task needs, unless it exists.
pub(super) fn ensure_fargate_provider(change: &mut Change<'_>, task: &Task) {
    let machine = Machine::required_by(task, &change.state.network);
    let group = machine.group(&task.cluster);
    // Fargate group names are always valid provider names.
    let Ok(name) = CapacityProviderName::new(&group) else { return };
    if change.state.capacity_providers.contains_key(&name) {
        return;
    }
    let scaling = ManagedScaling { enabled: true, warmup_s: FARGATE_WARMUP_S, ..ManagedScaling::default() };
    let provider = CapacityProvider {
        name: name.clone(),
        group,
        settings: ProviderSettings { scaling, termination_protection: true, draining: true },
        machine: Some(machine),
        tags: Vec::new(),
        fleet: Fleet::default(),
        version: 1,
        predecessor_version: 0,
    };
    change.state.capacity_providers.insert(name.clone(), Arc::new(provider));
    change.emit(Event::CapacityProviderUpdated(name));
}

/// Records a scaling decision, and drops deregistered instances from the `leaving` list.
pub(super) fn scale(change: &mut Change<'_>, command: &ScaleFleet) -> Result<Output, Rejection> {
    let provider = find(change.state, &command.provider)?;
    for id in &command.leaving {
        if !is_idle(change.state, provider, *id) {
            return Err(CapacityRejection::InstanceNotIdle(*id).into());
        }
    }
    let still_registered =
        provider.fleet.leaving.iter().filter(|id| change.state.instances.get(**id).is_some());
    let mut leaving: Vec<InstanceId> = still_registered.chain(&command.leaving).copied().collect();
    leaving.sort_unstable();
    leaving.dedup();
    let now = change.now();
    for id in &command.leaving {
        change.state.instances.change(*id, |instance| {
            instance.status = InstanceStatus::Draining;
            instance.version += 1;
        });
        change.emit(Event::InstanceUpdated(*id));
    }
    save(change, &command.provider, |provider| {
        provider.fleet = Fleet { size: command.size, scaled_at: now, leaving };
    });
    Ok(Output::Done)
}

/// Checks that a cluster may use these providers: they exist, no other cluster uses them (an instance group
/// serves one cluster), and no provider in use is omitted. The Fargate providers exist for every cluster.
pub(super) fn check(state: &State, cluster: &Cluster, capacity: &ClusterCapacity) -> Result<(), Rejection> {
    for name in capacity.providers.iter().filter(|name| !fargate::is_provider(name)) {
        find(state, name)?;
        if let Some(other) = clusters_with_provider(state, name).find(|other| other.name != cluster.name) {
            return Err(CapacityRejection::ProviderAssociated(name.clone(), other.name.clone()).into());
        }
    }
    let strategy = &capacity.default_strategy;
    if let Some(item) = strategy.iter().find(|item| !capacity.providers.contains(&item.provider)) {
        return Err(CapacityRejection::ProviderNotFound(item.provider.clone()).into());
    }
    let before = cluster.settings.capacity.providers.iter();
    for removed in before.filter(|name| !capacity.providers.contains(name)) {
        let is_used_by_task = state
            .tasks
            .of_cluster(&cluster.name)
            .any(|task| !task.is_stopped() && task.capacity_provider.as_ref() == Some(removed));
        let is_used_by_service = state.services.of_cluster(&cluster.name).any(|service| {
            service.status != ServiceStatus::Inactive
                && service.capacity_provider_strategy.iter().any(|item| item.provider == *removed)
        });
        if is_used_by_task || is_used_by_service {
            return Err(CapacityRejection::ProviderInUse(removed.clone()).into());
        }
    }
    Ok(())
}

fn is_idle(state: &State, provider: &CapacityProvider, id: InstanceId) -> bool {
    let instance = state.instances.get(id);
    instance.is_some_and(|instance| instance.group() == provider.group_name()) && state.is_idle(id)
}

fn find<'a>(state: &'a State, name: &CapacityProviderName) -> Result<&'a Arc<CapacityProvider>, Rejection> {
    let found = state.capacity_providers.get(name);
    found.ok_or_else(|| CapacityRejection::ProviderNotFound(name.clone()).into())
}

/// Returns the clusters associated with a provider.
fn clusters_with_provider<'a>(
    state: &'a State,
    name: &'a CapacityProviderName,
) -> impl Iterator<Item = &'a Arc<Cluster>> {
    state.clusters.values().filter(|cluster| cluster.settings.capacity.providers.contains(name))
}

fn save(change: &mut Change<'_>, name: &CapacityProviderName, mutate: impl FnOnce(&mut CapacityProvider)) {
    let Some(slot) = change.state.capacity_providers.get_mut(name) else { return };
    let provider = Arc::make_mut(slot);
    mutate(provider);
    provider.version += 1;
    change.emit(Event::CapacityProviderUpdated(name.clone()));
}
