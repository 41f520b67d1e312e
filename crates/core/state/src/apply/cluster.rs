//! Clusters.

use super::capacity_provider;
use super::change::{Change, active_cluster};
use crate::command::{CreateCluster, DeleteCluster, UpdateCluster};
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::Rejection;
use alloc::sync::Arc;
use barque_model::{Cluster, ClusterCapacity, ClusterSettings, ServiceStatus};

pub(super) fn create(change: &mut Change<'_>, command: &CreateCluster) -> Result<Output, Rejection> {
    if let Some(cluster) = change.state.clusters.get(&command.name)
        && cluster.active
    {
        return Ok(Output::Cluster(Arc::clone(cluster)));
    }
    let cluster = Arc::new(Cluster {
        name: command.name.clone(),
        active: true,
        created_at: change.now(),
        tags: command.tags.clone(),
        settings: ClusterSettings::default(),
        version: change.index,
    });
    change.state.clusters.insert(command.name.clone(), Arc::clone(&cluster));
    change.emit(Event::ClusterCreated(command.name.clone()));
    Ok(Output::Cluster(cluster))
}

pub(super) fn update(change: &mut Change<'_>, command: &UpdateCluster) -> Result<Output, Rejection> {
    let cluster = active_cluster(change.state, &command.name)?;
    let mut next = Arc::clone(cluster);
    let settings = &mut Arc::make_mut(&mut next).settings;
    if let Some(insights) = command.container_insights {
        settings.container_insights = Some(insights);
    }
    if let Some(configuration) = &command.execute_command {
        settings.execute_command = Some(configuration.clone());
    }
    if let Some(capacity) = &command.capacity {
        capacity_provider::check(change.state, cluster, capacity)?;
        settings.capacity = capacity.clone();
    }
    if let Some(arn) = &command.default_namespace_arn {
        settings.default_namespace_arn.clone_from(arn);
    }
    settings.verbatim.update(&command.verbatim);
    settings.verbatim.validate()?;
    if next != *cluster {
        Arc::make_mut(&mut next).version = change.index;
        change.state.clusters.insert(command.name.clone(), Arc::clone(&next));
        change.emit(Event::ClusterUpdated(command.name.clone()));
    }
    Ok(Output::Cluster(next))
}

/// Deletes a cluster. Idempotent: an INACTIVE cluster is returned unchanged.
pub(super) fn delete(change: &mut Change<'_>, command: &DeleteCluster) -> Result<Output, Rejection> {
    let name = &command.name;
    let state = &mut *change.state;
    let Some(cluster) = state.clusters.get(name) else {
        return Err(Rejection::ClusterNotFound(name.clone()));
    };
    if !cluster.active {
        return Ok(Output::Cluster(Arc::clone(cluster)));
    }
    // Fargate instances are removed automatically once they have no tasks.
    if state.instances.of_cluster(name).any(|instance| !instance.is_fargate()) {
        return Err(Rejection::ClusterContainsInstances(name.clone()));
    }
    if state.services.of_cluster(name).any(|service| service.status != ServiceStatus::Inactive) {
        return Err(Rejection::ClusterContainsServices(name.clone()));
    }
    if state.tasks.of_cluster(name).any(|task| !task.is_stopped()) {
        return Err(Rejection::ClusterContainsTasks(name.clone()));
    }
    let mut cluster = Arc::clone(cluster);
    let deleted = Arc::make_mut(&mut cluster);
    deleted.active = false;
    deleted.version = change.index;
    // Release the capacity providers for other clusters.
    deleted.settings.capacity = ClusterCapacity::default();
    state.clusters.insert(name.clone(), Arc::clone(&cluster));
    change.emit(Event::ClusterDeleted(name.clone()));
    Ok(Output::Cluster(cluster))
}
