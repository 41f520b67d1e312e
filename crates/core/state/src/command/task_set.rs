//! Commands about task sets, for services whose deployment controller is EXTERNAL.

use barque_model::id::{DeploymentId, ServiceKey, TaskDefinitionId};
use barque_model::{Share, TaskSet};

use super::task::ClientToken;

/// Creates a task set, ACTIVE.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateTaskSet {
    /// The service.
    pub key: ServiceKey,
    /// Its number.
    pub id: DeploymentId,
    /// What it runs: an ACTIVE revision.
    pub definition: TaskDefinitionId,
    /// The rest.
    pub task_set: TaskSet,
    /// Makes a repeated call answer with the same task set.
    pub token: Option<ClientToken>,
}

/// Gives a task set another part of the service's count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScaleTaskSet {
    /// The service.
    pub key: ServiceKey,
    /// The task set.
    pub id: DeploymentId,
    /// Which part.
    pub scale: Share,
}

/// Makes a task set the PRIMARY one. The service then shows what it runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PromoteTaskSet {
    /// The service.
    pub key: ServiceKey,
    /// The task set.
    pub id: DeploymentId,
}

/// Deletes a task set: DRAINING until its tasks have stopped. Refused above 0 without force.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteTaskSet {
    /// The service.
    pub key: ServiceKey,
    /// The task set.
    pub id: DeploymentId,
    /// Even if it should have tasks.
    pub force: bool,
}
