//! Reasons for rejecting a command. They are deterministic and part of the log's contract: every master
//! rejects identically.

mod capacity;
mod network;

pub use capacity::CapacityRejection;
pub use network::NetworkRejection;

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::{ClusterName, DeploymentId, InstanceId, ServiceKey, TaskDefinitionId, TaskId};
use barque_model::{Attribute, Invalid, Port, Resources};
use barque_store::StoreRejection;
use core::fmt;

/// A rejected command. The state is unchanged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rejection {
    /// The input is invalid.
    Invalid(Invalid),
    /// No such cluster.
    ClusterNotFound(ClusterName),
    /// The cluster was deleted.
    ClusterInactive(ClusterName),
    /// The cluster still has instances.
    ClusterContainsInstances(ClusterName),
    /// The cluster still has services.
    ClusterContainsServices(ClusterName),
    /// The cluster still has tasks.
    ClusterContainsTasks(ClusterName),
    /// No such revision, or no ACTIVE one in this family.
    TaskDefinitionNotFound(String),
    /// The revision is INACTIVE.
    TaskDefinitionInactive(TaskDefinitionId),
    /// No such instance in this cluster.
    InstanceNotFound(InstanceId),
    /// The instance is registered in another cluster.
    InstanceInOtherCluster(InstanceId, ClusterName),
    /// The instance accepts no tasks because it is not ACTIVE.
    InstanceNotActive(InstanceId),
    /// The instance accepts no tasks because its agent is disconnected.
    InstanceDisconnected(InstanceId),
    /// The instance has tasks and `force` was not set.
    InstanceHasTasks(InstanceId),
    /// The task no longer fits on the instance.
    InsufficientResources {
        /// The instance.
        instance: InstanceId,
        /// Free resources on the instance.
        free: Resources,
        /// Resources that the task requires.
        required: Resources,
    },
    /// A host port is in use or reserved.
    PortInUse {
        /// The instance.
        instance: InstanceId,
        /// The port.
        port: Port,
    },
    /// The instance lacks an attribute that the task definition requires.
    AttributeMissing {
        /// The instance.
        instance: InstanceId,
        /// The missing attribute.
        attribute: Attribute,
    },
    /// The instance already has a task of this group.
    NotDistinct(InstanceId),
    /// A task with this ID exists.
    TaskExists(TaskId),
    /// No such task in this cluster.
    TaskNotFound(TaskId),
    /// No such service.
    ServiceNotFound(ServiceKey),
    /// The service is DRAINING or INACTIVE.
    ServiceNotActive(ServiceKey),
    /// A service of this name exists.
    ServiceExists(ServiceKey),
    /// The service's desired count is above 0 and `force` was not set.
    ServiceScaledAboveZero(ServiceKey),
    /// The service has no such deployment.
    DeploymentNotFound(ServiceKey, DeploymentId),
    /// The deployment still has tasks that should run.
    DeploymentHasTasks(ServiceKey, DeploymentId),
    /// The service still has tasks that should run.
    ServiceHasTasks(ServiceKey),
    /// The service changed after the command was planned.
    ServiceChanged(ServiceKey),
    /// The service has reached the task set limit.
    TooManyTaskSets(ServiceKey),
    /// The client token was used with different parameters, by a call that started these tasks.
    TokenConflict(Vec<TaskId>),
    /// The requested feature level is not above the current one.
    FeatureLevelTooLow(u32),
    /// The resource has this version instead of the expected one.
    VersionConflict(u64),
    /// See [`CapacityRejection`].
    Capacity(CapacityRejection),
    /// See [`NetworkRejection`].
    Network(NetworkRejection),
    /// See [`StoreRejection`].
    Store(StoreRejection),
}

impl From<Invalid> for Rejection {
    fn from(invalid: Invalid) -> Self {
        Self::Invalid(invalid)
    }
}

impl From<CapacityRejection> for Rejection {
    fn from(rejection: CapacityRejection) -> Self {
        Self::Capacity(rejection)
    }
}

impl From<NetworkRejection> for Rejection {
    fn from(rejection: NetworkRejection) -> Self {
        Self::Network(rejection)
    }
}

impl fmt::Display for Rejection {
    #[expect(clippy::too_many_lines, reason = "one message for each rejection")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid(invalid) => write!(f, "{invalid}"),
            Self::ClusterNotFound(_) => f.write_str("Cluster not found."),
            Self::ClusterInactive(name) => write!(f, "The referenced cluster was inactive: {name}."),
            Self::ClusterContainsInstances(_) => {
                f.write_str("The Cluster cannot be deleted while Container Instances are active or draining.")
            }
            Self::ClusterContainsServices(_) => {
                f.write_str("The Cluster cannot be deleted while Services are active.")
            }
            Self::ClusterContainsTasks(_) => {
                f.write_str("The Cluster cannot be deleted while Tasks are active.")
            }
            Self::TaskDefinitionNotFound(_) => f.write_str("Unable to describe task definition."),
            Self::TaskDefinitionInactive(_) => f.write_str("TaskDefinition is inactive"),
            Self::InstanceNotFound(_) => f.write_str("The specified container instance was not found."),
            Self::InstanceInOtherCluster(id, cluster) => {
                write!(f, "Container instance {id} is registered in cluster {cluster} and cannot move.")
            }
            Self::InstanceNotActive(id) => write!(f, "Container instance {id} is not active."),
            Self::InstanceDisconnected(id) => {
                write!(f, "The agent of container instance {id} is not connected.")
            }
            Self::InstanceHasTasks(_) => f.write_str("Found running tasks on the instance."),
            Self::InsufficientResources { instance, free, required } => write!(
                f,
                "Container instance {instance} has {} CPU units and {} MiB free, but the task requires {} and {}.",
                free.cpu_units, free.memory_mib, required.cpu_units, required.memory_mib
            ),
            Self::PortInUse { instance, port } => {
                write!(f, "Port {port} of container instance {instance} is taken.")
            }
            Self::AttributeMissing { instance, attribute: Attribute { name, value: None } } => {
                write!(
                    f,
                    "Container instance {instance} does not have the attribute {name}, which the task definition requires."
                )
            }
            Self::AttributeMissing { instance, attribute: Attribute { name, value: Some(value) } } => {
                write!(
                    f,
                    "The attribute {name} of container instance {instance} is not {value}, as the task definition requires."
                )
            }
            Self::NotDistinct(id) => write!(f, "Container instance {id} already has a task of this group."),
            Self::TaskExists(id) => write!(f, "Task {id} already exists."),
            Self::TaskNotFound(_) => f.write_str("The referenced task was not found."),
            Self::ServiceNotFound(_) => f.write_str("Service not found."),
            Self::ServiceNotActive(_) => f.write_str("Service was not ACTIVE."),
            Self::ServiceExists(_) => f.write_str("Creation of service was not idempotent."),
            Self::ServiceScaledAboveZero(_) => {
                f.write_str("The service cannot be stopped while it is scaled above 0.")
            }
            Self::DeploymentNotFound(key, id) => write!(f, "Service {key} has no deployment {id}."),
            Self::DeploymentHasTasks(key, id) => {
                write!(f, "Deployment {id} of service {key} still has tasks.")
            }
            Self::ServiceHasTasks(key) => write!(f, "Service {key} still has tasks."),
            Self::ServiceChanged(key) => write!(f, "Service {key} has changed since the decision was made."),
            Self::TooManyTaskSets(_) => {
                write!(f, "A service can have at most {} task sets.", barque_model::limits::TASK_SETS_MAX)
            }
            Self::TokenConflict(_) => f.write_str("The client token was used before with other parameters."),
            Self::FeatureLevelTooLow(level) => write!(f, "The feature level is {level} already."),
            Self::VersionConflict(current) => {
                write!(f, "The resource has changed, and its version is now {current}. Read it again.")
            }
            Self::Capacity(rejection) => rejection.fmt(f),
            Self::Network(rejection) => rejection.fmt(f),
            Self::Store(rejection) => rejection.fmt(f),
        }
    }
}

impl core::error::Error for Rejection {}
