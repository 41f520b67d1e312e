//! What events are about.

use crate::event::{AccessChange, Event};
use crate::state::State;
use alloc::sync::Arc;
use barque_model::id::ClusterName;
use barque_model::{
    CapacityProvider, Cluster, ContainerInstance, Policy, Service, Tagged, Task, TaskDefinition, User,
};

/// What an event is about, as the state has it: after the entry, or later. Cheap to make and to keep.
#[derive(Debug, Clone)]
pub enum Subject {
    /// It is gone, or the event is about no thing.
    Gone,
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
    /// A user.
    User(Arc<User>),
    /// A policy.
    Policy(Arc<Policy>),
}

impl Subject {
    /// Finds it.
    #[must_use]
    pub fn of(event: &Event, state: &State) -> Self {
        match event {
            Event::ClusterCreated(name) | Event::ClusterUpdated(name) | Event::ClusterDeleted(name) => {
                found(state.cluster(name), Self::Cluster)
            }
            Event::CapacityProviderUpdated(name) => {
                found(state.capacity_provider(name), Self::CapacityProvider)
            }
            Event::TaskDefinitionRegistered(id)
            | Event::TaskDefinitionDeregistered(id)
            | Event::TaskDefinitionDeleted(id) => found(state.task_definition(id), Self::TaskDefinition),
            Event::InstanceRegistered(id) | Event::InstanceUpdated(id) | Event::InstanceDeregistered(id) => {
                found(state.instance(*id), Self::Instance)
            }
            Event::TaskQueued(of)
            | Event::TaskStarted(of)
            | Event::TaskStopRequested(of)
            | Event::TaskCameToRun(of)
            | Event::TaskUpdated(of)
            | Event::TaskStopped(of)
            | Event::TaskForgotten(of) => found(state.task(of.task), Self::Task),
            Event::ServiceCreated(key) | Event::ServiceUpdated(key) | Event::ServiceDeleted(key) => {
                found(state.service(key), Self::Service)
            }
            Event::TagsChanged(resource) => Self::of_tagged(resource, state),
            Event::AccessChanged(AccessChange::User(name)) => found(state.user(name), Self::User),
            Event::AccessChanged(AccessChange::Policy(name)) => found(state.policy(name), Self::Policy),
            Event::AccountSettingChanged(_)
            | Event::AccessChanged(AccessChange::Identity(_))
            | Event::AlarmChanged(_)
            | Event::NetworkChanged
            | Event::SecurityGroupChanged(_)
            | Event::MasterChanged(_)
            | Event::FeatureLevelRaised(_) => Self::Gone,
        }
    }

    fn of_tagged(resource: &Tagged, state: &State) -> Self {
        match resource {
            Tagged::Cluster(name) => found(state.cluster(name), Self::Cluster),
            Tagged::Instance(_, id) => found(state.instance(*id), Self::Instance),
            Tagged::Service(key) => found(state.service(key), Self::Service),
            Tagged::Task(_, id) => found(state.task(*id), Self::Task),
            Tagged::TaskDefinition(id) => found(state.task_definition(id), Self::TaskDefinition),
            Tagged::CapacityProvider(name) => found(state.capacity_provider(name), Self::CapacityProvider),
        }
    }

    /// The cluster that it is in, or is.
    #[must_use]
    pub fn cluster(&self) -> Option<&ClusterName> {
        match self {
            Self::Cluster(cluster) => Some(&cluster.name),
            Self::Instance(instance) => Some(&instance.cluster),
            Self::Task(task) => Some(&task.cluster),
            Self::Service(service) => Some(&service.key.cluster),
            Self::Gone
            | Self::CapacityProvider(_)
            | Self::TaskDefinition(_)
            | Self::User(_)
            | Self::Policy(_) => None,
        }
    }
}

fn found<T>(thing: Option<&Arc<T>>, wrap: fn(Arc<T>) -> Subject) -> Subject {
    thing.cloned().map_or(Subject::Gone, wrap)
}
