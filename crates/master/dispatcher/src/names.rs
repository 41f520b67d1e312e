//! Streams the task addresses of services to agents, so that they can resolve service names.
//!
//! An agent subscribes only to the services that are looked up on its host, so the cost of a change is
//! proportional to its size and its subscribers. One reader follows the state for all subscribers
//! (`follower`). A subscriber that falls behind receives a full update.

mod endpoints;
mod watch;

pub(crate) use watch::watch;

use crate::subscriber::Publisher;
use barque_model::id::ServiceKey;
use barque_model::{Service, ServiceStatus, Task, TaskId};
use barque_model_codec::batch;
use barque_proto::agent::v1::{NamedService, NamedServices};
use barque_state::{Event, State};
use endpoints::Endpoints;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use tokio::sync::broadcast;
use tokio_stream::Stream;
use tonic::Status;

/// Updates that may queue for a subscriber before it needs a full update.
const QUEUED_UPDATES_MAX: usize = 256;
/// Maximum size of the task addresses or services in one message.
const MESSAGE_BYTES_MAX: usize = 256 * 1024;

/// The stream of service addresses to an agent.
pub(crate) type NameStream = Pin<Box<dyn Stream<Item = Result<NamedServices, Status>> + Send>>;

/// Cluster and service name in lower case, because lookups are case-insensitive.
type Name = (String, String);

/// Changed services, by name.
type Update = Arc<BTreeMap<Name, NamedService>>;

/// The services that agents subscribe to. Callers that also need the state must lock it first.
#[derive(Debug)]
pub(crate) struct Names {
    watched: Mutex<BTreeMap<Name, WatchedService>>,
    updates: broadcast::Sender<Update>,
}

/// A subscribed name, whose service may not exist.
#[derive(Debug, Default)]
struct WatchedService {
    subscribers: usize,
    service: Option<ServiceKey>,
    endpoints: Endpoints,
}

impl Default for Names {
    fn default() -> Self {
        Self { watched: Mutex::default(), updates: broadcast::Sender::new(QUEUED_UPDATES_MAX) }
    }
}

impl Names {
    /// Subscribes to `requested`. Returns the current addresses and a subscription for later changes.
    fn subscribe<'a>(
        &'a self,
        state: &State,
        requested: &'a BTreeSet<Name>,
    ) -> (Vec<NamedService>, Subscription<'a>) {
        let mut watched = self.watched.lock();
        let mut current = Vec::new();
        for name in requested {
            let watched =
                watched.entry(name.clone()).or_insert_with(|| WatchedService::from_state(state, name));
            watched.subscribers += 1;
            current.push(watched.endpoints.full_update(name));
        }
        // Subscribe under the lock, so that no update is missed.
        (current, Subscription { names: self, requested, updates: self.updates.subscribe() })
    }
}

impl WatchedService {
    fn from_state(state: &State, name: &Name) -> Self {
        let mut services = state.services().filter(|service| is_present(service));
        let service =
            services.find(|service| has_name(&service.key, name)).map(|service| service.key.clone());
        let mut endpoints = Endpoints::default();
        endpoints.refresh(state, service.as_ref());
        // Mark the initial addresses as published, so that they are not sent as a change.
        endpoints.take_changes(name);
        Self { subscribers: 0, service, endpoints }
    }
}

fn is_present(service: &Service) -> bool {
    service.status != ServiceStatus::Inactive
}

fn has_name(service: &ServiceKey, (cluster, name): &Name) -> bool {
    service.cluster.as_str().eq_ignore_ascii_case(cluster) && service.name.as_str().eq_ignore_ascii_case(name)
}

fn name_of(service: &ServiceKey) -> Name {
    (service.cluster.as_str().to_ascii_lowercase(), service.name.as_str().to_ascii_lowercase())
}

impl Publisher for Names {
    /// One task of a service, or the service with all of its tasks.
    type Subject = (ServiceKey, Option<TaskId>);

    fn all_subjects(&self, state: &State) -> BTreeSet<Self::Subject> {
        let watched = self.watched.lock();
        let known = watched.values().filter_map(|watched| watched.service.clone());
        let existing = state.services().map(|service| &service.key);
        let requested = existing.filter(|service| watched.contains_key(&name_of(service))).cloned();
        known.chain(requested).map(|service| (service, None)).collect()
    }

    fn affected_subjects(&self, state: &State, event: &Event) -> Vec<Self::Subject> {
        match event {
            Event::TaskStarted(task)
            | Event::TaskStopRequested(task)
            | Event::TaskReachedRunning(task)
            | Event::TaskUpdated(task)
            | Event::TaskStopped(task) => {
                task.service.iter().map(|service| (service.clone(), Some(task.task))).collect()
            }
            Event::ServiceCreated(service) | Event::ServiceDeleted(service) => vec![(service.clone(), None)],
            Event::InstanceRegistered(instance)
            | Event::InstanceUpdated(instance)
            | Event::InstanceDeregistered(instance) => {
                let to_subject = |task: &Arc<Task>| {
                    let (name, _) = task.service.clone()?;
                    Some((ServiceKey { cluster: task.cluster.clone(), name }, Some(task.id)))
                };
                state.tasks_on(*instance).filter_map(to_subject).collect()
            }
            Event::ClusterCreated(_)
            | Event::ClusterUpdated(_)
            | Event::ClusterDeleted(_)
            | Event::CapacityProviderUpdated(_)
            | Event::TaskDefinitionRegistered(_)
            | Event::TaskDefinitionDeregistered(_)
            | Event::TaskDefinitionDeleted(_)
            | Event::TaskQueued(_)
            | Event::TaskPurged(_)
            | Event::ServiceUpdated(_)
            | Event::TagsChanged(_)
            | Event::AccountSettingChanged(_)
            | Event::AlarmChanged(_)
            | Event::NetworkChanged
            | Event::SecurityGroupChanged(_)
            | Event::AccessChanged(_)
            | Event::ResourceChanged(_)
            | Event::MasterChanged(_)
            | Event::FeatureLevelRaised(_) => Vec::new(),
        }
    }

    fn publish(&self, state: &State, subjects: impl IntoIterator<Item = Self::Subject>) {
        let mut all = self.watched.lock();
        let mut touched = BTreeSet::new();
        for (service, task) in subjects {
            let name = name_of(&service);
            let Some(watched) = all.get_mut(&name) else { continue };
            match task {
                Some(task) if watched.service.as_ref() == Some(&service) => {
                    watched.endpoints.refresh_task(state, task)
                }
                // The task belongs to another service whose name differs only in case.
                Some(_) => continue,
                None => {
                    if state.service(&service).is_some_and(|service| is_present(service)) {
                        watched.service = Some(service);
                    } else if watched.service.as_ref() == Some(&service) {
                        watched.service = None;
                    }
                    watched.endpoints.refresh(state, watched.service.as_ref());
                }
            }
            touched.insert(name);
        }
        let changes = touched.into_iter().filter_map(|name| {
            let change = all.get_mut(&name)?.endpoints.take_changes(&name)?;
            Some((name, change))
        });
        let changes: BTreeMap<Name, NamedService> = changes.collect();
        if !changes.is_empty() {
            // There may be no subscribers. Send under the lock, so that a new subscriber misses nothing.
            let _ = self.updates.send(Arc::new(changes));
        }
    }
}

/// A subscription to some services. Dropping it removes the names that have no other subscriber.
struct Subscription<'a> {
    names: &'a Names,
    requested: &'a BTreeSet<Name>,
    updates: broadcast::Receiver<Update>,
}

impl Subscription<'_> {
    /// Waits for the next changes to the subscribed services.
    async fn next(&mut self) -> Result<Vec<NamedService>, broadcast::error::RecvError> {
        loop {
            let updates = self.updates.recv().await?;
            let requested = updates.iter().filter(|(name, _)| self.requested.contains(*name));
            let services: Vec<NamedService> = requested.map(|(_, service)| service.clone()).collect();
            if !services.is_empty() {
                return Ok(services);
            }
        }
    }
}

impl Drop for Subscription<'_> {
    fn drop(&mut self) {
        let mut watched = self.names.watched.lock();
        for name in self.requested {
            let Some(service) = watched.get_mut(name) else { continue };
            service.subscribers -= 1;
            if service.subscribers == 0 {
                watched.remove(name);
            }
        }
    }
}

fn messages(services: Vec<NamedService>) -> Vec<NamedServices> {
    let batches = batch::split(services.into_iter().flat_map(split_service), MESSAGE_BYTES_MAX);
    batches.into_iter().map(|services| NamedServices { services }).collect()
}

/// Splits a large service. Tasks that do not fit in the first part follow as changes.
fn split_service(mut service: NamedService) -> Vec<NamedService> {
    let mut batches = batch::split(std::mem::take(&mut service.tasks), MESSAGE_BYTES_MAX).into_iter();
    let cluster = service.cluster.clone();
    let name = service.name.clone();
    let first = NamedService { tasks: batches.next().unwrap_or_default(), ..service };
    let change = |tasks| NamedService {
        cluster: cluster.clone(),
        name: name.clone(),
        tasks,
        is_delta: true,
        ..NamedService::default()
    };
    std::iter::once(first).chain(batches.map(change)).collect()
}

#[cfg(test)]
mod tests;
