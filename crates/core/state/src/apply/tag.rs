//! Tags of all taggable resources. A new resource type adds one match arm to each function.

use super::change::Change;
use super::{instance, task_definition};
use crate::command::ChangeTags;
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::{CapacityRejection, Rejection};
use crate::state::State;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::{Invalid, ServiceStatus, Tag, TaggedResource, TaskStatus, limits, tag};

impl State {
    /// Returns the tags of a resource.
    ///
    /// # Errors
    ///
    /// Returns a [`Rejection`] if the resource does not exist or is an INACTIVE cluster or service.
    pub fn tags(&self, resource: &TaggedResource) -> Result<&[Tag], Rejection> {
        match resource {
            TaggedResource::Cluster(name) => {
                let cluster =
                    self.clusters.get(name).ok_or_else(|| Rejection::ClusterNotFound(name.clone()))?;
                if cluster.active { Ok(&cluster.tags) } else { Err(inactive("cluster")) }
            }
            TaggedResource::Instance(cluster, id) => Ok(&instance::find(self, cluster, *id)?.tags),
            TaggedResource::Service(key) => {
                let service =
                    self.services.get(key).ok_or_else(|| Rejection::ServiceNotFound(key.clone()))?;
                if service.status == ServiceStatus::Inactive {
                    Err(inactive("service"))
                } else {
                    Ok(&service.tags)
                }
            }
            TaggedResource::Task(cluster, id) => {
                let task = self.tasks.get(*id).filter(|task| task.cluster == *cluster);
                Ok(&task.ok_or(Rejection::TaskNotFound(*id))?.tags)
            }
            TaggedResource::TaskDefinition(id) => Ok(&task_definition::find(self, id)?.spec.tags),
            TaggedResource::CapacityProvider(name) => {
                // The internal providers for Fargate machines are not visible to callers.
                let provider_entry =
                    self.capacity_providers.get(name).filter(|provider| provider.machine.is_none());
                Ok(&provider_entry.ok_or_else(|| CapacityRejection::ProviderNotFound(name.clone()))?.tags)
            }
            TaggedResource::TaskSet(key, id) => {
                let service =
                    self.services.get(key).ok_or_else(|| Rejection::ServiceNotFound(key.clone()))?;
                let deployment = service.deployments.iter().find(|deployment| deployment.id == *id);
                let task_set = deployment.and_then(|deployment| deployment.task_set.as_ref());
                Ok(&task_set.ok_or_else(|| Rejection::DeploymentNotFound(key.clone(), *id))?.tags)
            }
        }
    }
}

/// Changes a resource's tags. Tags set by the server do not count towards the limit.
pub(super) fn change(change: &mut Change<'_>, command: &ChangeTags) -> Result<Output, Rejection> {
    let resource = &command.resource;
    let before = change.state.tags(resource)?;
    if has_stopped(change.state, resource) {
        let message = "The specified task has stopped. Specify a running task and try again.";
        return Err(Invalid::parameter(message).into());
    }
    let after = tag::apply_changes(before, &command.set, &command.removed);
    if after == before {
        return Ok(Output::Done);
    }
    let count = after.iter().filter(|tag| !tag::is_reserved(&tag.key)).count();
    if count > limits::TAGS_MAX {
        let message = format!("Too many tags: {count} of at most {}", limits::TAGS_MAX);
        return Err(Invalid::parameter(message).into());
    }
    put(change.state, change.index, resource, after);
    change.emit(Event::TagsChanged(resource.clone()));
    Ok(Output::Done)
}

/// Returns whether the resource is a STOPPED task, whose tags are read-only.
fn has_stopped(state: &State, resource: &TaggedResource) -> bool {
    let TaggedResource::Task(_, id) = resource else { return false };
    state.tasks.get(*id).is_some_and(|task| task.last_status == TaskStatus::Stopped)
}

/// Replaces the tags of an existing resource, in the log entry `index`.
fn put(state: &mut State, index: u64, resource: &TaggedResource, tags: Vec<Tag>) {
    match resource {
        TaggedResource::Cluster(name) => {
            if let Some(cluster) = state.clusters.get_mut(name) {
                let cluster = Arc::make_mut(cluster);
                cluster.tags = tags;
                cluster.version = index;
            }
        }
        TaggedResource::Instance(_, id) => {
            state.instances.change(*id, |instance| {
                instance.tags = tags;
                instance.version += 1;
            });
        }
        TaggedResource::Service(key) => {
            state.services.change(key, |service| {
                service.tags = tags;
                service.version += 1;
            });
        }
        TaggedResource::Task(_, id) => {
            state.tasks.change(*id, |task| {
                task.tags = tags;
                task.version += 1;
            });
        }
        TaggedResource::TaskDefinition(id) => {
            let revisions = state.task_definitions.get_mut(&id.family);
            if let Some(definition) = revisions.and_then(|revisions| revisions.get_mut(&id.revision)) {
                Arc::make_mut(definition).spec.tags = tags;
            }
        }
        TaggedResource::CapacityProvider(name) => {
            if let Some(provider) = state.capacity_providers.get_mut(name) {
                let provider = Arc::make_mut(provider);
                provider.tags = tags;
                provider.version += 1;
            }
        }
        TaggedResource::TaskSet(key, id) => {
            state.services.change(key, |service| {
                let deployment = service.deployments.iter_mut().find(|deployment| deployment.id == *id);
                if let Some(task_set) = deployment.and_then(|deployment| deployment.task_set.as_mut()) {
                    task_set.tags = tags;
                }
                service.version += 1;
            });
        }
    }
}

/// Returns ECS's error for an inactive resource.
fn inactive(noun: &str) -> Rejection {
    let message = format!("The specified {noun} is inactive. Specify an active {noun} and try again.");
    Invalid::parameter(message).into()
}
