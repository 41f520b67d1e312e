//! A local copy of a cluster's resources.

use crate::channel::Channel;
use crate::control::change::Value;
use crate::control::{Change, ListInstancesRequest, ListServicesRequest, ListTasksRequest, WatchRequest};
use crate::types::{ContainerInstance, Service, Task};
use crate::watch::{Watch, WatchEvent};
use std::collections::BTreeMap;
use tonic::{Response, Status};

/// The largest page that masters return.
const PAGE_SIZE: u32 = 1000;

/// A kind of resource that a [`Mirror`] can copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The registered container instances.
    Instance,
    /// The ACTIVE services.
    Service,
    /// The tasks, including those that have recently stopped.
    Task,
}

impl Kind {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Instance => "container-instance",
            Self::Service => "service",
            Self::Task => "task",
        }
    }
}

/// A local copy of the lists of one cluster, which a watch keeps current across failovers and expiry.
///
/// The copy changes only during [`Self::sync`] and [`Self::changed`]. The caller needs the permission `barque:Watch`,
/// and those to list and describe each kind.
#[derive(Debug)]
pub struct Mirror {
    channel: Channel,
    cluster: String,
    kinds: Vec<Kind>,
    /// `None` if the resources must be listed.
    watch: Option<Watch>,
    resources: Resources,
}

#[derive(Debug, Default)]
struct Resources {
    instances: BTreeMap<String, ContainerInstance>,
    services: BTreeMap<String, Service>,
    tasks: BTreeMap<String, Task>,
}

impl Mirror {
    /// Creates a mirror of some kinds of a cluster's resources. It is empty until it is first awaited.
    #[must_use]
    pub fn new(channel: &Channel, cluster: &str, kinds: &[Kind]) -> Self {
        // An empty name means `default` to a list, but all clusters to a watch.
        let cluster = if cluster.is_empty() { "default" } else { cluster }.to_owned();
        Self {
            channel: channel.clone(),
            cluster,
            kinds: kinds.to_vec(),
            watch: None,
            resources: Resources::default(),
        }
    }

    /// Returns the container instances, by ID.
    #[must_use]
    pub const fn instances(&self) -> &BTreeMap<String, ContainerInstance> {
        &self.resources.instances
    }

    /// Returns the services, by name.
    #[must_use]
    pub const fn services(&self) -> &BTreeMap<String, Service> {
        &self.resources.services
    }

    /// Returns the tasks, by ID.
    #[must_use]
    pub const fn tasks(&self) -> &BTreeMap<String, Task> {
        &self.resources.tasks
    }

    /// Waits until the copy includes every write that was acknowledged before this call. A controller that calls it
    /// before each decision never overlooks its own last action.
    ///
    /// # Errors
    ///
    /// Returns the status of a call that a master refuses, or that none serves within the retry timeout. The mirror can
    /// be used afterwards.
    pub async fn sync(&mut self) -> Result<(), Status> {
        let (Some(_), Some(kind)) = (&self.watch, self.kinds.first()) else { return self.list().await };

        let index = match kind {
            Kind::Instance => index_of(&self.channel.page(self.instances_request(1)).await?),
            Kind::Service => index_of(&self.channel.page(self.services_request(1)).await?),
            Kind::Task => index_of(&self.channel.page(self.tasks_request(1)).await?),
        }?;

        // Only the restore of a backup takes the log back.
        self.watch.take_if(|watch| watch.index() > index);
        while self.watch.as_ref().is_none_or(|watch| watch.index() < index) {
            self.advance().await?;
        }
        Ok(())
    }

    /// Waits until the copy has been updated. The future can be dropped without losing a change.
    ///
    /// # Errors
    ///
    /// Same as [`Self::sync`].
    pub async fn changed(&mut self) -> Result<(), Status> {
        while !self.advance().await? {}
        Ok(())
    }

    /// Takes one step, and returns whether it updated the copy.
    async fn advance(&mut self) -> Result<bool, Status> {
        let Some(watch) = &mut self.watch else { return self.list().await.map(|()| true) };
        let WatchEvent::Changes(changes) = watch.next().await? else {
            self.watch = None;
            return Ok(false);
        };

        let has_changes = !changes.is_empty();
        changes.into_iter().for_each(|change| self.resources.apply(change));
        Ok(has_changes)
    }

    /// Replaces the copy, and starts a watch from the oldest page.
    async fn list(&mut self) -> Result<(), Status> {
        let mut resources = Resources::default();
        let mut indexes = Vec::new();
        for kind in &self.kinds {
            match kind {
                Kind::Instance => {
                    let listed = self.channel.list_with_metadata(self.instances_request(PAGE_SIZE)).await?;
                    indexes.push(index_of(&listed)?);
                    let instances =
                        listed.into_inner().instances.into_iter().filter_map(|view| view.instance);
                    resources.instances = instances.map(|instance| (instance.id.clone(), instance)).collect();
                }
                Kind::Service => {
                    let listed = self.channel.list_with_metadata(self.services_request(PAGE_SIZE)).await?;
                    indexes.push(index_of(&listed)?);
                    let services = listed.into_inner().services.into_iter().filter_map(|view| view.service);
                    resources.services = services.map(|service| (service.name.clone(), service)).collect();
                }
                Kind::Task => {
                    let listed = self.channel.list_with_metadata(self.tasks_request(PAGE_SIZE)).await?;
                    indexes.push(index_of(&listed)?);
                    let tasks = listed.into_inner().tasks.into_iter().filter_map(|view| view.task);
                    resources.tasks = tasks.map(|task| (task.id.clone(), task)).collect();
                }
            }
        }

        let request = WatchRequest {
            after_index: *indexes
                .first()
                .ok_or_else(|| Status::invalid_argument("a mirror needs at least one kind"))?,
            cluster: self.cluster.clone(),
            resource_kinds: self.kinds.iter().map(|kind| kind.as_str().to_owned()).collect(),
            names: Vec::new(),
        };
        self.watch = Some(Watch::new(&self.channel, request));
        self.resources = resources;
        Ok(())
    }

    fn instances_request(&self, page_size: u32) -> ListInstancesRequest {
        ListInstancesRequest { cluster: self.cluster.clone(), page_size, ..Default::default() }
    }

    fn services_request(&self, page_size: u32) -> ListServicesRequest {
        ListServicesRequest { cluster: self.cluster.clone(), page_size, ..Default::default() }
    }

    fn tasks_request(&self, page_size: u32) -> ListTasksRequest {
        ListTasksRequest {
            cluster: self.cluster.clone(),
            desired_status: "ALL".into(),
            page_size,
            ..Default::default()
        }
    }
}

impl Resources {
    fn apply(&mut self, Change { resource_kind, id, value, .. }: Change) {
        match value {
            Some(Value::Instance(instance)) => _ = self.instances.insert(id, instance),
            Some(Value::Task(task)) => _ = self.tasks.insert(id, task),
            Some(Value::Service(service)) if service.status == "ACTIVE" => {
                self.services.insert(service.name.clone(), service);
            }
            _ if resource_kind == Kind::Instance.as_str() => _ = self.instances.remove(&id),
            _ if resource_kind == Kind::Task.as_str() => _ = self.tasks.remove(&id),
            _ => _ = self.services.remove(id.rsplit('/').next().unwrap_or_default()),
        }
    }
}

fn index_of<T>(response: &Response<T>) -> Result<u64, Status> {
    crate::index(response).ok_or_else(|| Status::internal("the response of a list has no log index"))
}
