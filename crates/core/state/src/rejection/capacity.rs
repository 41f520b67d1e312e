//! Rejections concerning instances, capacity providers and waiting tasks.

use barque_model::container_definition::ResourceType;
use barque_model::{CapacityProviderName, ClusterName, InstanceId, TaskId};
use core::fmt;

/// Why a capacity command was rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CapacityRejection {
    /// The task is not waiting for capacity.
    TaskNotWaiting(TaskId),
    /// The instance would have too many custom attributes.
    TooManyAttributes(InstanceId),
    /// No such capacity provider, or it is not associated with the cluster.
    ProviderNotFound(CapacityProviderName),
    /// A capacity provider of this name exists.
    ProviderExists(CapacityProviderName),
    /// The instance group belongs to another capacity provider.
    GroupInUse(CapacityProviderName),
    /// Tasks or services of the cluster use the capacity provider.
    ProviderInUse(CapacityProviderName),
    /// The capacity provider is associated with a cluster.
    ProviderAssociated(CapacityProviderName, ClusterName),
    /// The instance has too few free devices of this kind for the task.
    InsufficientDevices(InstanceId, ResourceType),
    /// The instance has tasks, or does not belong to the capacity provider.
    InstanceNotIdle(InstanceId),
}

impl fmt::Display for CapacityRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TaskNotWaiting(id) => write!(f, "Task {id} is not waiting for capacity."),
            Self::TooManyAttributes(id) => {
                write!(f, "Container instance {id} can have at most 10 custom attributes.")
            }
            Self::ProviderNotFound(_) => f.write_str(
                "The specified capacity provider does not exist. Specify a valid name or ARN and try again.",
            ),
            Self::ProviderExists(_) => f.write_str(
                "The specified capacity provider already exists. To change its configuration, update it.",
            ),
            Self::GroupInUse(name) => write!(
                f,
                "The Auto Scaling group is used by the capacity provider '{name}' already. Specify another one."
            ),
            Self::ProviderInUse(name) => {
                write!(f, "The capacity provider '{name}' is in use and cannot be removed.")
            }
            Self::ProviderAssociated(_, cluster) => write!(
                f,
                "The capacity provider cannot be used or deleted because it is associated with cluster: {cluster}. \
                 Remove the capacity provider from the cluster and try again."
            ),
            Self::InsufficientDevices(id, kind) => {
                write!(f, "Container instance {id} does not have enough {kind} resources free for the task.")
            }
            Self::InstanceNotIdle(id) => write!(f, "Container instance {id} is not idle."),
        }
    }
}
