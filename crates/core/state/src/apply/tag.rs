//! Tags of everything that can carry some. A new kind of thing is one more arm in each function.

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
use barque_model::{Invalid, ServiceStatus, Tag, Tagged, TaskStatus, limits, tag};

impl State {
    /// The tags of something.
    ///
    /// # Errors
    /// A [`Rejection`] if it is not there, or is an INACTIVE cluster or service.
    pub fn tags(&self, resource: &Tagged) -> Result<&[Tag], Rejection> {
        match resource {
            Tagged::Cluster(name) => {
                let cluster =
                    self.clusters.get(name).ok_or_else(|| Rejection::ClusterNotFound(name.clone()))?;
                if cluster.active { Ok(&cluster.tags) } else { Err(inactive("cluster")) }
            }
            Tagged::Instance(cluster, id) => Ok(&instance::find(self, cluster, *id)?.tags),
            Tagged::Service(key) => {
                let service =
                    self.services.get(key).ok_or_else(|| Rejection::ServiceNotFound(key.clone()))?;
                if service.status == ServiceStatus::Inactive {
                    Err(inactive("service"))
                } else {
                    Ok(&service.tags)
                }
            }
            Tagged::Task(cluster, id) => {
                let task = self.tasks.get(*id).filter(|task| task.cluster == *cluster);
                Ok(&task.ok_or(Rejection::TaskNotFound(*id))?.tags)
            }
            Tagged::TaskDefinition(id) => Ok(&task_definition::find(self, id)?.spec.tags),
            Tagged::CapacityProvider(name) => {
                // Those of the machines that Barque provides have no name for callers.
                let created = self.capacity_providers.get(name).filter(|provider| provider.machine.is_none());
                Ok(&created.ok_or_else(|| CapacityRejection::ProviderNotFound(name.clone()))?.tags)
            }
        }
    }
}

/// Tags that the server itself has set do not count against the bound.
pub(super) fn change(change: &mut Change<'_>, command: &ChangeTags) -> Result<Output, Rejection> {
    let resource = &command.resource;
    let before = change.state.tags(resource)?;
    if has_stopped(change.state, resource) {
        let message = "The specified task has stopped. Specify a running task and try again.";
        return Err(Invalid::parameter(message).into());
    }
    let after = tag::changed(before, &command.set, &command.removed);
    if after == before {
        return Ok(Output::Done);
    }
    let count = after.iter().filter(|tag| !tag::is_reserved(&tag.key)).count();
    if count > limits::TAGS_MAX {
        let message = format!("Too many tags: {count} of at most {}", limits::TAGS_MAX);
        return Err(Invalid::parameter(message).into());
    }
    put(change.state, resource, after);
    change.tell(Event::TagsChanged(resource.clone()));
    Ok(Output::Done)
}

/// A STOPPED task stays as it was: its tags can be read, but no longer changed.
fn has_stopped(state: &State, resource: &Tagged) -> bool {
    let Tagged::Task(_, id) = resource else { return false };
    state.tasks.get(*id).is_some_and(|task| task.last_status == TaskStatus::Stopped)
}

/// Gives something that was found other tags.
fn put(state: &mut State, resource: &Tagged, tags: Vec<Tag>) {
    match resource {
        Tagged::Cluster(name) => {
            if let Some(cluster) = state.clusters.get_mut(name) {
                Arc::make_mut(cluster).tags = tags;
            }
        }
        Tagged::Instance(_, id) => {
            state.instances.change(*id, |instance| {
                instance.tags = tags;
                instance.version += 1;
            });
        }
        Tagged::Service(key) => {
            state.services.change(key, |service| {
                service.tags = tags;
                service.version += 1;
            });
        }
        Tagged::Task(_, id) => {
            state.tasks.change(*id, |task| {
                task.tags = tags;
                task.version += 1;
            });
        }
        Tagged::TaskDefinition(id) => {
            let revisions = state.task_definitions.get_mut(&id.family);
            if let Some(definition) = revisions.and_then(|revisions| revisions.get_mut(&id.revision)) {
                Arc::make_mut(definition).spec.tags = tags;
            }
        }
        Tagged::CapacityProvider(name) => {
            if let Some(provider) = state.capacity_providers.get_mut(name) {
                let provider = Arc::make_mut(provider);
                provider.tags = tags;
                provider.version += 1;
            }
        }
    }
}

/// In ECS's words.
fn inactive(noun: &str) -> Rejection {
    let message = format!("The specified {noun} is inactive. Specify an active {noun} and try again.");
    Invalid::parameter(message).into()
}
