//! Task set commands, for services whose deployment controller is EXTERNAL.

use barque_model::id::{DeploymentId, ServiceKey, TaskDefinitionId};
use barque_model::{Share, TaskSet};

use super::task::ClientToken;

/// Creates an ACTIVE task set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateTaskSet {
    /// The service.
    pub key: ServiceKey,
    /// Task set ID.
    pub id: DeploymentId,
    /// An ACTIVE task definition revision.
    pub definition: TaskDefinitionId,
    /// Remaining task set attributes.
    pub task_set: TaskSet,
    /// Idempotency token: a repeated call returns the same task set.
    pub token: Option<ClientToken>,
}

/// Sets a task set's share of the service's desired count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScaleTaskSet {
    /// The service.
    pub key: ServiceKey,
    /// The task set.
    pub id: DeploymentId,
    /// Share of the service's desired count.
    pub scale: Share,
}

/// Makes a task set PRIMARY. The service then reports that set's task definition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PromoteTaskSet {
    /// The service.
    pub key: ServiceKey,
    /// The task set.
    pub id: DeploymentId,
}

/// Deletes a task set, which is DRAINING until its tasks have stopped. Without `force`, rejected if it is
/// scaled above 0.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteTaskSet {
    /// The service.
    pub key: ServiceKey,
    /// The task set.
    pub id: DeploymentId,
    /// Delete even if the task set is not scaled to zero.
    pub force: bool,
}
