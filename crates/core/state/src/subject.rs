//! The resources that events refer to.

use crate::event::Event;
use crate::state::State;
use alloc::sync::Arc;
use barque_model::id::ClusterName;
use barque_model::{
    CapacityProvider, Cluster, ContainerInstance, Service, TaggedResource, Task, TaskDefinition,
};

/// The resource that an event refers to, as of the entry or later. Cheap to create and to hold.
#[derive(Debug, Clone)]
pub enum Subject {
    /// The resource no longer exists, or the event refers to none.
    Absent,
    /// A cluster.
    Cluster(Arc<Cluster>),
    /// A capacity provider.
    CapacityProvider(Arc<CapacityProvider>),
    /// A task definition.
    TaskDefinition(Arc<TaskDefinition>),
    /// A container instance.
    Instance(Arc<ContainerInstance>),
    /// A task.
    Task(Arc<Task>),
    /// A service.
    Service(Arc<Service>),
}

impl Subject {
    /// Looks up the subject of `event` in `state`.
    #[must_use]
    pub fn of(event: &Event, state: &State) -> Self {
        match event {
            Event::ClusterCreated(name) | Event::ClusterUpdated(name) | Event::ClusterDeleted(name) => {
                wrap_resource(state.cluster(name), Self::Cluster)
            }
            Event::CapacityProviderUpdated(name) => {
                wrap_resource(state.capacity_provider(name), Self::CapacityProvider)
            }
            Event::TaskDefinitionRegistered(id)
            | Event::TaskDefinitionDeregistered(id)
            | Event::TaskDefinitionDeleted(id) => {
                wrap_resource(state.task_definition(id), Self::TaskDefinition)
            }
            Event::InstanceRegistered(id) | Event::InstanceUpdated(id) | Event::InstanceDeregistered(id) => {
                wrap_resource(state.instance(*id), Self::Instance)
            }
            Event::TaskQueued(of)
            | Event::TaskStarted(of)
            | Event::TaskStopRequested(of)
            | Event::TaskReachedRunning(of)
            | Event::TaskUpdated(of)
            | Event::TaskStopped(of)
            | Event::TaskPurged(of) => wrap_resource(state.task(of.task), Self::Task),
            Event::ServiceCreated(key) | Event::ServiceUpdated(key) | Event::ServiceDeleted(key) => {
                wrap_resource(state.service(key), Self::Service)
            }
            Event::TagsChanged(resource) => Self::of_tagged(resource, state),
            Event::AccountSettingChanged(_)
            | Event::AccessChanged(_)
            | Event::AlarmChanged(_)
            | Event::NetworkChanged
            | Event::SecurityGroupChanged(_)
            | Event::ResourceChanged(_)
            | Event::MasterChanged(_)
            | Event::FeatureLevelRaised(_) => Self::Absent,
        }
    }

    fn of_tagged(resource: &TaggedResource, state: &State) -> Self {
        match resource {
            TaggedResource::Cluster(name) => wrap_resource(state.cluster(name), Self::Cluster),
            TaggedResource::Instance(_, id) => wrap_resource(state.instance(*id), Self::Instance),
            TaggedResource::Service(key) | TaggedResource::TaskSet(key, _) => {
                wrap_resource(state.service(key), Self::Service)
            }
            TaggedResource::Task(_, id) => wrap_resource(state.task(*id), Self::Task),
            TaggedResource::TaskDefinition(id) => {
                wrap_resource(state.task_definition(id), Self::TaskDefinition)
            }
            TaggedResource::CapacityProvider(name) => {
                wrap_resource(state.capacity_provider(name), Self::CapacityProvider)
            }
        }
    }

    /// Returns the resource's cluster, if it belongs to one or is one.
    #[must_use]
    pub fn cluster(&self) -> Option<&ClusterName> {
        match self {
            Self::Cluster(cluster) => Some(&cluster.name),
            Self::Instance(instance) => Some(&instance.cluster),
            Self::Task(task) => Some(&task.cluster),
            Self::Service(service) => Some(&service.key.cluster),
            Self::Absent | Self::CapacityProvider(_) | Self::TaskDefinition(_) => None,
        }
    }
}

fn wrap_resource<T>(resource: Option<&Arc<T>>, wrap: fn(Arc<T>) -> Subject) -> Subject {
    resource.cloned().map_or(Subject::Absent, wrap)
}
