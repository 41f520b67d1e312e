//! Tells agents where the tasks of services are, so that they can answer who asks for a service by its name.
//!
//! An agent names the services that are asked for on its machine, and hears of no others: a change costs what it says, and only where
//! somebody wants to know. One reader follows the changes of the state for all who listen (`follower`). Who falls behind hears everything
//! anew.

mod place;
mod watch;

pub(crate) use watch::watch;

use crate::subscriber::Teller;
use barque_model::id::ServiceKey;
use barque_model::{Service, ServiceStatus, Task, TaskId};
use barque_model_codec::batch;
use barque_proto::agent::v1::{NamedService, NamedServices};
use barque_state::{Event, State};
use parking_lot::Mutex;
use place::Place;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use tokio::sync::broadcast;
use tokio_stream::Stream;
use tonic::Status;

/// News that may wait for a listener before he hears everything anew.
const WAITING_MAX: usize = 256;
/// Task addresses or services in one message take at most this much.
const MESSAGE_BYTES_MAX: usize = 256 * 1024;

/// The stream of names to an agent.
pub(crate) type NameStream = Pin<Box<dyn Stream<Item = Result<NamedServices, Status>> + Send>>;

/// Cluster and service, in small letters: names are asked for in any.
type Name = (String, String);

/// What has changed, by name.
type News = Arc<BTreeMap<Name, NamedService>>;

/// The services that agents ask for. Who needs the state for it, too, reads that first.
#[derive(Debug)]
pub(crate) struct Names {
    asked: Mutex<BTreeMap<Name, Asked>>,
    news: broadcast::Sender<News>,
}

/// A service that somebody asks for, or the name of one that is not there.
#[derive(Debug, Default)]
struct Asked {
    listeners: usize,
    service: Option<ServiceKey>,
    place: Place,
}

impl Default for Names {
    fn default() -> Self {
        Self { asked: Mutex::default(), news: broadcast::Sender::new(WAITING_MAX) }
    }
}

impl Names {
    /// Where these are, and what comes after that, for as long as the listener lives.
    fn listen<'a>(&'a self, state: &State, wanted: &'a BTreeSet<Name>) -> (Vec<NamedService>, Listener<'a>) {
        let mut asked = self.asked.lock();
        let mut now = Vec::new();
        for name in wanted {
            let asked = asked.entry(name.clone()).or_insert_with(|| Asked::of(state, name));
            asked.listeners += 1;
            now.push(asked.place.whole(name));
        }
        // Under the lock, so that nothing is missed.
        (now, Listener { names: self, wanted, news: self.news.subscribe() })
    }
}

impl Asked {
    fn of(state: &State, name: &Name) -> Self {
        let mut services = state.services().filter(|service| is_there(service));
        let service =
            services.find(|service| is_called(&service.key, name)).map(|service| service.key.clone());
        let mut place = Place::default();
        place.look(state, service.as_ref());
        // Nobody has to be told of it as of a change.
        place.change(name);
        Self { listeners: 0, service, place }
    }
}

fn is_there(service: &Service) -> bool {
    service.status != ServiceStatus::Inactive
}

fn is_called(service: &ServiceKey, (cluster, name): &Name) -> bool {
    service.cluster.as_str().eq_ignore_ascii_case(cluster) && service.name.as_str().eq_ignore_ascii_case(name)
}

fn name_of(service: &ServiceKey) -> Name {
    (service.cluster.as_str().to_ascii_lowercase(), service.name.as_str().to_ascii_lowercase())
}

impl Teller for Names {
    /// A task of a service, or the service itself with all tasks.
    type Subject = (ServiceKey, Option<TaskId>);

    fn all(&self, state: &State) -> BTreeSet<Self::Subject> {
        let asked = self.asked.lock();
        let known = asked.values().filter_map(|asked| asked.service.clone());
        let there = state.services().map(|service| &service.key);
        let wanted = there.filter(|service| asked.contains_key(&name_of(service))).cloned();
        known.chain(wanted).map(|service| (service, None)).collect()
    }

    fn concerned(&self, state: &State, event: &Event) -> Vec<Self::Subject> {
        match event {
            Event::TaskStarted(task)
            | Event::TaskStopRequested(task)
            | Event::TaskCameToRun(task)
            | Event::TaskUpdated(task)
            | Event::TaskStopped(task) => {
                task.service.iter().map(|service| (service.clone(), Some(task.task))).collect()
            }
            Event::ServiceCreated(service) | Event::ServiceDeleted(service) => vec![(service.clone(), None)],
            Event::InstanceRegistered(instance)
            | Event::InstanceUpdated(instance)
            | Event::InstanceDeregistered(instance) => {
                let of_service = |task: &Arc<Task>| {
                    let (name, _) = task.service.clone()?;
                    Some((ServiceKey { cluster: task.cluster.clone(), name }, Some(task.id)))
                };
                state.tasks_on(*instance).filter_map(of_service).collect()
            }
            Event::ClusterCreated(_)
            | Event::ClusterUpdated(_)
            | Event::ClusterDeleted(_)
            | Event::CapacityProviderUpdated(_)
            | Event::TaskDefinitionRegistered(_)
            | Event::TaskDefinitionDeregistered(_)
            | Event::TaskDefinitionDeleted(_)
            | Event::TaskQueued(_)
            | Event::TaskForgotten(_)
            | Event::ServiceUpdated(_)
            | Event::TagsChanged(_)
            | Event::AccountSettingChanged(_)
            | Event::AlarmChanged(_)
            | Event::NetworkChanged
            | Event::SecurityGroupChanged(_)
            | Event::AccessChanged(_)
            | Event::MasterChanged(_)
            | Event::FeatureLevelRaised(_) => Vec::new(),
        }
    }

    fn tell(&self, state: &State, subjects: impl IntoIterator<Item = Self::Subject>) {
        let mut all = self.asked.lock();
        let mut touched = BTreeSet::new();
        for (service, task) in subjects {
            let name = name_of(&service);
            let Some(asked) = all.get_mut(&name) else { continue };
            match task {
                Some(task) if asked.service.as_ref() == Some(&service) => asked.place.look_at(state, task),
                // Of another service, whose name differs in its letters only.
                Some(_) => continue,
                None => {
                    if state.service(&service).is_some_and(|service| is_there(service)) {
                        asked.service = Some(service);
                    } else if asked.service.as_ref() == Some(&service) {
                        asked.service = None;
                    }
                    asked.place.look(state, asked.service.as_ref());
                }
            }
            touched.insert(name);
        }
        let changes = touched.into_iter().filter_map(|name| {
            let change = all.get_mut(&name)?.place.change(&name)?;
            Some((name, change))
        });
        let changes: BTreeMap<Name, NamedService> = changes.collect();
        if !changes.is_empty() {
            // Nobody may listen. Under the lock, so that who begins to listen misses nothing.
            let _ = self.news.send(Arc::new(changes));
        }
    }
}

/// Somebody who asks for some services. What nobody asks for any more is forgotten.
struct Listener<'a> {
    names: &'a Names,
    wanted: &'a BTreeSet<Name>,
    news: broadcast::Receiver<News>,
}

impl Listener<'_> {
    /// What has changed about his services.
    async fn next(&mut self) -> Result<Vec<NamedService>, broadcast::error::RecvError> {
        loop {
            let news = self.news.recv().await?;
            let wanted = news.iter().filter(|(name, _)| self.wanted.contains(*name));
            let services: Vec<NamedService> = wanted.map(|(_, service)| service.clone()).collect();
            if !services.is_empty() {
                return Ok(services);
            }
        }
    }
}

impl Drop for Listener<'_> {
    fn drop(&mut self) {
        let mut asked = self.names.asked.lock();
        for name in self.wanted {
            let Some(left) = asked.get_mut(name) else { continue };
            left.listeners -= 1;
            if left.listeners == 0 {
                asked.remove(name);
            }
        }
    }
}

fn messages(services: Vec<NamedService>) -> Vec<NamedServices> {
    let batches = batch::split(services.into_iter().flat_map(split_service), MESSAGE_BYTES_MAX);
    batches.into_iter().map(|services| NamedServices { services }).collect()
}

/// Tasks that do not fit into the first part follow as changes.
fn split_service(mut service: NamedService) -> Vec<NamedService> {
    let mut batches = batch::split(std::mem::take(&mut service.tasks), MESSAGE_BYTES_MAX).into_iter();
    let (cluster, name) = (service.cluster.clone(), service.name.clone());
    let first = NamedService { tasks: batches.next().unwrap_or_default(), ..service };
    let change = |tasks| NamedService {
        cluster: cluster.clone(),
        name: name.clone(),
        tasks,
        is_change: true,
        ..NamedService::default()
    };
    std::iter::once(first).chain(batches.map(change)).collect()
}

#[cfg(test)]
mod tests;
