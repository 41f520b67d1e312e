//! Events emitted for watchers when entries are applied. After a failover, watchers rebuild their view from
//! the state.

use alloc::string::{String, ToString};
use barque_model::id::{CapacityProviderName, ClusterName, InstanceId, ServiceKey, TaskDefinitionId, TaskId};
use barque_model::{AccountSettingName, SecurityGroupId, TaggedResource};
use barque_store::Key;

/// A change that was applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A cluster was created or reactivated.
    ClusterCreated(ClusterName),
    /// A cluster's settings changed.
    ClusterUpdated(ClusterName),
    /// A cluster became INACTIVE.
    ClusterDeleted(ClusterName),
    /// A revision was added.
    TaskDefinitionRegistered(TaskDefinitionId),
    /// A revision became INACTIVE.
    TaskDefinitionDeregistered(TaskDefinitionId),
    /// A revision became DELETE_IN_PROGRESS or was removed.
    TaskDefinitionDeleted(TaskDefinitionId),
    /// An instance was registered, or its registration changed.
    InstanceRegistered(InstanceId),
    /// Status, connectivity or resources of an instance changed.
    InstanceUpdated(InstanceId),
    /// An instance was deregistered.
    InstanceDeregistered(InstanceId),
    /// A task was created and is waiting for capacity.
    TaskQueued(TaskRef),
    /// A task was placed on an instance, whose agent must start it.
    TaskStarted(TaskRef),
    /// A task's stop was requested, which its agent must carry out.
    TaskStopRequested(TaskRef),
    /// A task became RUNNING.
    TaskReachedRunning(TaskRef),
    /// An agent report or a protection change updated a task in another way.
    TaskUpdated(TaskRef),
    /// A task became STOPPED.
    TaskStopped(TaskRef),
    /// A stopped task was removed from the state.
    TaskPurged(TaskRef),
    /// A service was created.
    ServiceCreated(ServiceKey),
    /// A service, its deployments or its events changed.
    ServiceUpdated(ServiceKey),
    /// A service became INACTIVE.
    ServiceDeleted(ServiceKey),
    /// Tags changed.
    TagsChanged(TaggedResource),
    /// An account setting was set or reset.
    AccountSettingChanged(AccountSettingName),
    /// A capacity provider was created, updated or deleted.
    CapacityProviderUpdated(CapacityProviderName),
    /// The task network gained a subnet or changed its CIDR block.
    NetworkChanged,
    /// A security group was created, updated or deleted.
    SecurityGroupChanged(SecurityGroupId),
    /// An alarm changed its state or was deleted.
    AlarmChanged(String),
    /// A user, policy or revocation changed.
    AccessChanged(AccessChange),
    /// A row of the resource store was put or deleted.
    ResourceChanged(Key),
    /// An event about a master was recorded.
    MasterChanged(MasterChange),
    /// The feature level was raised.
    FeatureLevelRaised(u32),
}

impl Event {
    /// Returns the event's external name. These names are part of the API and never change.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::ClusterCreated(_) => "ClusterCreated",
            Self::ClusterUpdated(_) => "ClusterUpdated",
            Self::ClusterDeleted(_) => "ClusterDeleted",
            Self::CapacityProviderUpdated(_) => "CapacityProviderUpdated",
            Self::TaskDefinitionRegistered(_) => "TaskDefinitionRegistered",
            Self::TaskDefinitionDeregistered(_) => "TaskDefinitionDeregistered",
            Self::TaskDefinitionDeleted(_) => "TaskDefinitionDeleted",
            Self::InstanceRegistered(_) => "InstanceRegistered",
            Self::InstanceUpdated(_) => "InstanceUpdated",
            Self::InstanceDeregistered(_) => "InstanceDeregistered",
            Self::TaskQueued(_) => "TaskQueued",
            Self::TaskStarted(_) => "TaskStarted",
            Self::TaskStopRequested(_) => "TaskStopRequested",
            Self::TaskReachedRunning(_) => "TaskReachedRunning",
            Self::TaskUpdated(_) => "TaskUpdated",
            Self::TaskStopped(_) => "TaskStopped",
            Self::TaskPurged(_) => "TaskPurged",
            Self::ServiceCreated(_) => "ServiceCreated",
            Self::ServiceUpdated(_) => "ServiceUpdated",
            Self::ServiceDeleted(_) => "ServiceDeleted",
            Self::TagsChanged(_) => "TagsChanged",
            Self::AccountSettingChanged(_) => "AccountSettingChanged",
            Self::NetworkChanged => "NetworkChanged",
            Self::SecurityGroupChanged(_) => "SecurityGroupChanged",
            Self::AlarmChanged(_) => "AlarmChanged",
            Self::AccessChanged(AccessChange::User(..)) => "UserChanged",
            Self::AccessChanged(AccessChange::Policy(..)) => "PolicyChanged",
            Self::AccessChanged(AccessChange::Identity(_)) => "IdentityRevoked",
            Self::ResourceChanged(_) => "ResourceChanged",
            Self::MasterChanged(_) => "MasterChanged",
            Self::FeatureLevelRaised(_) => "FeatureLevelRaised",
        }
    }

    /// Returns the ID or name of the affected resource, even if it no longer exists.
    #[must_use]
    pub fn id(&self) -> String {
        match self {
            Self::ClusterCreated(name) | Self::ClusterUpdated(name) | Self::ClusterDeleted(name) => {
                name.to_string()
            }
            Self::CapacityProviderUpdated(name) => name.to_string(),
            Self::TaskDefinitionRegistered(id)
            | Self::TaskDefinitionDeregistered(id)
            | Self::TaskDefinitionDeleted(id) => id.to_string(),
            Self::InstanceRegistered(id) | Self::InstanceUpdated(id) | Self::InstanceDeregistered(id) => {
                id.to_string()
            }
            Self::TaskQueued(reference)
            | Self::TaskStarted(reference)
            | Self::TaskStopRequested(reference)
            | Self::TaskReachedRunning(reference)
            | Self::TaskUpdated(reference)
            | Self::TaskStopped(reference)
            | Self::TaskPurged(reference) => reference.task.to_string(),
            Self::ServiceCreated(key) | Self::ServiceUpdated(key) | Self::ServiceDeleted(key) => {
                key.to_string()
            }
            Self::TagsChanged(resource) => resource.to_string(),
            Self::AccountSettingChanged(name) => name.to_string(),
            Self::NetworkChanged => "network".to_string(),
            Self::SecurityGroupChanged(id) => id.to_string(),
            Self::AlarmChanged(name) => name.clone(),
            Self::AccessChanged(
                AccessChange::Identity(name) | AccessChange::User(name, _) | AccessChange::Policy(name, _),
            ) => name.clone(),
            Self::ResourceChanged(key) => key.to_string(),
            Self::MasterChanged(change) => change.master.clone(),
            Self::FeatureLevelRaised(level) => level.to_string(),
        }
    }

    /// Returns the task that the event is about, if any.
    #[must_use]
    pub const fn task(&self) -> Option<&TaskRef> {
        let (Self::TaskQueued(task)
        | Self::TaskStarted(task)
        | Self::TaskStopRequested(task)
        | Self::TaskReachedRunning(task)
        | Self::TaskUpdated(task)
        | Self::TaskStopped(task)
        | Self::TaskPurged(task)) = self
        else {
            return None;
        };
        Some(task)
    }

    /// Returns the service that has been created, updated or deleted, if any.
    #[must_use]
    pub const fn service(&self) -> Option<&ServiceKey> {
        let (Self::ServiceCreated(key) | Self::ServiceUpdated(key) | Self::ServiceDeleted(key)) = self else {
            return None;
        };
        Some(key)
    }

    /// Returns the instance that has been registered, updated or deregistered, if any.
    #[must_use]
    pub const fn instance(&self) -> Option<InstanceId> {
        let (Self::InstanceRegistered(id) | Self::InstanceUpdated(id) | Self::InstanceDeregistered(id)) =
            self
        else {
            return None;
        };
        Some(*id)
    }

    /// Returns the cluster named in the event. Instance events name none; look up the instance instead.
    #[must_use]
    pub fn cluster(&self) -> Option<&ClusterName> {
        match self {
            Self::ClusterCreated(name) | Self::ClusterUpdated(name) | Self::ClusterDeleted(name) => {
                Some(name)
            }
            Self::TaskQueued(reference)
            | Self::TaskStarted(reference)
            | Self::TaskStopRequested(reference)
            | Self::TaskReachedRunning(reference)
            | Self::TaskUpdated(reference)
            | Self::TaskStopped(reference)
            | Self::TaskPurged(reference) => Some(&reference.cluster),
            Self::ServiceCreated(key) | Self::ServiceUpdated(key) | Self::ServiceDeleted(key) => {
                Some(&key.cluster)
            }
            Self::TagsChanged(resource) => resource.cluster(),
            Self::InstanceRegistered(_)
            | Self::InstanceUpdated(_)
            | Self::InstanceDeregistered(_)
            | Self::CapacityProviderUpdated(_)
            | Self::TaskDefinitionRegistered(_)
            | Self::TaskDefinitionDeregistered(_)
            | Self::TaskDefinitionDeleted(_)
            | Self::AccountSettingChanged(_)
            | Self::NetworkChanged
            | Self::SecurityGroupChanged(_)
            | Self::AlarmChanged(_)
            | Self::AccessChanged(_)
            | Self::ResourceChanged(_)
            | Self::MasterChanged(_)
            | Self::FeatureLevelRaised(_) => None,
        }
    }
}

/// A change that affects authorization.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessChange {
    /// A user was created or deleted, or the user's keys or policies changed.
    User(String, RowChange),
    /// A policy was created, updated or deleted.
    Policy(String, RowChange),
    /// This identity's certificates were revoked.
    Identity(String),
}

/// How a commit changed a user or a policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowChange {
    /// It did not exist before the commit.
    Created,
    /// It exists before and after the commit.
    Updated,
    /// It does not exist after the commit.
    Deleted,
}

impl From<AccessChange> for Event {
    fn from(change: AccessChange) -> Self {
        Self::AccessChanged(change)
    }
}

/// An event about a master. The state does not store it, so the event carries all the details.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MasterChange {
    /// Name of the master.
    pub master: String,
    /// Human-readable description of the event.
    pub message: String,
}

/// A task and the resources that it belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskRef {
    /// The task.
    pub task: TaskId,
    /// The cluster.
    pub cluster: ClusterName,
    /// The task's instance; `None` if it is not placed.
    pub instance: Option<InstanceId>,
    /// The task's service, if any.
    pub service: Option<ServiceKey>,
}
