//! What happened. Facts for watchers: after a failover they are derived again from the state.

use alloc::string::{String, ToString};
use barque_model::id::{CapacityProviderName, ClusterName, InstanceId, ServiceKey, TaskDefinitionId, TaskId};
use barque_model::{AccountSettingName, PolicyName, SecurityGroupId, Tagged, UserName};

/// A change that was applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A cluster came to be (again).
    ClusterCreated(ClusterName),
    /// What is set for a cluster changed.
    ClusterUpdated(ClusterName),
    /// A cluster became INACTIVE.
    ClusterDeleted(ClusterName),
    /// A revision was added.
    TaskDefinitionRegistered(TaskDefinitionId),
    /// A revision became INACTIVE.
    TaskDefinitionDeregistered(TaskDefinitionId),
    /// A revision became DELETE_IN_PROGRESS, or is gone.
    TaskDefinitionDeleted(TaskDefinitionId),
    /// An instance came to be, or its agent described it anew.
    InstanceRegistered(InstanceId),
    /// Status, connectivity or resources of an instance changed.
    InstanceUpdated(InstanceId),
    /// An instance is gone.
    InstanceDeregistered(InstanceId),
    /// A task came to be and waits for capacity.
    TaskQueued(TaskRef),
    /// A task was placed on an instance: its agent has something to start.
    TaskStarted(TaskRef),
    /// A task should stop: its agent has something to stop.
    TaskStopRequested(TaskRef),
    /// A task became RUNNING.
    TaskCameToRun(TaskRef),
    /// Something else of a task changed by its agent's report, or its protection by a caller.
    TaskUpdated(TaskRef),
    /// A task became STOPPED.
    TaskStopped(TaskRef),
    /// A stopped task left the state.
    TaskForgotten(TaskRef),
    /// A service came to be.
    ServiceCreated(ServiceKey),
    /// A service, its deployments or its events changed.
    ServiceUpdated(ServiceKey),
    /// A service became INACTIVE.
    ServiceDeleted(ServiceKey),
    /// Tags changed.
    TagsChanged(Tagged),
    /// Somebody set an account setting, or took it away.
    AccountSettingChanged(AccountSettingName),
    /// A capacity provider came to be, changed or is gone.
    CapacityProviderUpdated(CapacityProviderName),
    /// The task network got a subnet for another zone, or other addresses.
    NetworkChanged,
    /// A security group came to be, allows something else than before, or is gone.
    SecurityGroupChanged(SecurityGroupId),
    /// An alarm changed its state, or is forgotten.
    AlarmChanged(String),
    /// Who may do what changed.
    AccessChanged(AccessChange),
    /// Something happened to a master.
    MasterChanged(MasterChange),
    /// Commands of a higher level may be proposed from now on.
    FeatureLevelRaised(u32),
}

impl Event {
    /// Its name as the outside knows it. Part of the API: never changed.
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
            Self::TaskCameToRun(_) => "TaskCameToRun",
            Self::TaskUpdated(_) => "TaskUpdated",
            Self::TaskStopped(_) => "TaskStopped",
            Self::TaskForgotten(_) => "TaskForgotten",
            Self::ServiceCreated(_) => "ServiceCreated",
            Self::ServiceUpdated(_) => "ServiceUpdated",
            Self::ServiceDeleted(_) => "ServiceDeleted",
            Self::TagsChanged(_) => "TagsChanged",
            Self::AccountSettingChanged(_) => "AccountSettingChanged",
            Self::NetworkChanged => "NetworkChanged",
            Self::SecurityGroupChanged(_) => "SecurityGroupChanged",
            Self::AlarmChanged(_) => "AlarmChanged",
            Self::AccessChanged(AccessChange::User(_)) => "UserChanged",
            Self::AccessChanged(AccessChange::Policy(_)) => "PolicyChanged",
            Self::AccessChanged(AccessChange::Identity(_)) => "IdentityRevoked",
            Self::MasterChanged(_) => "MasterChanged",
            Self::FeatureLevelRaised(_) => "FeatureLevelRaised",
        }
    }

    /// Id or name of what it is about, also when that is gone.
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
            Self::TaskQueued(of)
            | Self::TaskStarted(of)
            | Self::TaskStopRequested(of)
            | Self::TaskCameToRun(of)
            | Self::TaskUpdated(of)
            | Self::TaskStopped(of)
            | Self::TaskForgotten(of) => of.task.to_string(),
            Self::ServiceCreated(key) | Self::ServiceUpdated(key) | Self::ServiceDeleted(key) => {
                key.to_string()
            }
            Self::TagsChanged(resource) => resource.to_string(),
            Self::AccountSettingChanged(name) => name.to_string(),
            Self::NetworkChanged => "network".to_string(),
            Self::SecurityGroupChanged(id) => id.to_string(),
            Self::AlarmChanged(name) => name.clone(),
            Self::AccessChanged(AccessChange::User(name)) => name.to_string(),
            Self::AccessChanged(AccessChange::Policy(name)) => name.to_string(),
            Self::AccessChanged(AccessChange::Identity(identity)) => identity.clone(),
            Self::MasterChanged(change) => change.master.clone(),
            Self::FeatureLevelRaised(level) => level.to_string(),
        }
    }

    /// The cluster that it names. Those of instances name none: their instance does.
    #[must_use]
    pub fn cluster(&self) -> Option<&ClusterName> {
        match self {
            Self::ClusterCreated(name) | Self::ClusterUpdated(name) | Self::ClusterDeleted(name) => {
                Some(name)
            }
            Self::TaskQueued(of)
            | Self::TaskStarted(of)
            | Self::TaskStopRequested(of)
            | Self::TaskCameToRun(of)
            | Self::TaskUpdated(of)
            | Self::TaskStopped(of)
            | Self::TaskForgotten(of) => Some(&of.cluster),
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
            | Self::MasterChanged(_)
            | Self::FeatureLevelRaised(_) => None,
        }
    }
}

/// Whose rights changed, or what gives them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessChange {
    /// A user came to be or is gone, or his keys or policies changed.
    User(UserName),
    /// A policy came to be, changed or is gone.
    Policy(PolicyName),
    /// Certificates were revoked: whose.
    Identity(String),
}

impl From<AccessChange> for Event {
    fn from(change: AccessChange) -> Self {
        Self::AccessChanged(change)
    }
}

/// What happened to a master. The state keeps nothing of it, so the event says it all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MasterChange {
    /// Its name.
    pub master: String,
    /// What happened, for people.
    pub message: String,
}

/// A task, and whom its change concerns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskRef {
    /// The task.
    pub task: TaskId,
    /// Its cluster.
    pub cluster: ClusterName,
    /// Its instance; `None` if it is on none.
    pub instance: Option<InstanceId>,
    /// Its service, if it belongs to one.
    pub service: Option<ServiceKey>,
}
