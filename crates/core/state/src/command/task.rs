//! Task commands.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::{
    CapacityProviderName, ClusterName, DeploymentId, InstanceId, ServiceName, TaskDefinitionId, TaskId,
};
use barque_model::{
    Failure, LaunchType, NetworkConfiguration, PlacementRules, StopCode, Tag, TaskOverride, TaskReport,
    Timestamp,
};

/// Starts tasks on the instances that placement selected.
///
/// Each task is checked individually (resources, ports, instance, definition, deployment and
/// `distinctInstance`), and the output lists the accepted and the rejected ones. Repeating a token whose call
/// started tasks returns their current state and no rejections; a call that started nothing may be retried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartTasks {
    /// The cluster.
    pub cluster: ClusterName,
    /// The tasks.
    pub tasks: Vec<NewTask>,
    /// Idempotency token: a repeated call returns the same tasks.
    pub token: Option<ClientToken>,
}

/// A task to start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTask {
    /// The ID.
    pub id: TaskId,
    /// Target instance. With `None`, the task waits for its capacity provider until [`PlaceTasks`] assigns an
    /// instance.
    pub instance: Option<InstanceId>,
    /// The task definition. Service tasks may use an INACTIVE revision.
    pub definition: TaskDefinitionId,
    /// Changes for this task.
    pub overrides: TaskOverride,
    /// Task group.
    pub group: String,
    /// The `startedBy` value; the deployment ID for service tasks.
    pub started_by: String,
    /// The task's service and deployment, both of which must still accept tasks.
    pub service: Option<(ServiceName, DeploymentId)>,
    /// Launch type.
    pub launch_type: LaunchType,
    /// The task's capacity provider.
    pub capacity_provider: Option<CapacityProviderName>,
    /// Placement constraints and strategies; needed only by a task that waits for capacity.
    pub placement: PlacementRules,
    /// Resource tags.
    pub tags: Vec<Tag>,
    /// Whether ExecuteCommand may run commands in its containers.
    pub enable_execute_command: bool,
    /// No other task of its group may be on the instance.
    pub distinct_instance: bool,
    /// Network configuration for `awsvpc` mode.
    pub network: Option<NetworkConfiguration>,
}

/// Controller decision: assigns waiting tasks to instances. Each is checked individually, as in
/// [`StartTasks`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlaceTasks {
    /// The cluster.
    pub cluster: ClusterName,
    /// The tasks, each with its instance.
    pub placements: Vec<(TaskId, InstanceId)>,
}

/// An idempotency token: calls with the same token count as one call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientToken {
    /// The token, scoped by operation and cluster.
    pub token: String,
    /// Digest of all parameters. Reusing the token with a different digest is rejected.
    pub parameters_digest: u128,
}

/// Records the complete result of a call with a client token, when that goes beyond its first batch of tasks,
/// so that a repeated call gets the same response. The failures of old calls expire before their tasks do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompleteCall {
    /// Scope and token, as in [`ClientToken`].
    pub token: String,
    /// All tasks that the call started.
    pub tasks: Vec<TaskId>,
    /// Reasons why the remaining tasks were not started.
    pub failures: Vec<Failure>,
}

/// Requests that tasks stop. A task that is already stopping keeps its first reason. Unknown tasks are
/// rejected, as are scheduler-initiated stops that would take a service below its minimum healthy count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StopTasks {
    /// The cluster.
    pub cluster: ClusterName,
    /// The tasks.
    pub tasks: Vec<TaskId>,
    /// Stop code.
    pub stop_code: StopCode,
    /// Human-readable reason.
    pub reason: String,
}

/// Sets or clears the protection of service tasks from scale-in and deployments, timed by the state's clock.
/// Tasks that are unknown, standalone or already stopping are rejected in the output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProtectTasks {
    /// The cluster.
    pub cluster: ClusterName,
    /// The tasks.
    pub tasks: Vec<TaskId>,
    /// Duration from now; `None` clears the protection.
    pub duration_ms: Option<u64>,
}

/// Records an agent's task status reports. Reports may be duplicated or reordered; a status never moves
/// backwards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportTasks {
    /// The agent's instance. Reports about tasks of other instances are ignored.
    pub instance: InstanceId,
    /// One per task that changed.
    pub reports: Vec<TaskReport>,
}

/// Removes stopped tasks from the state, oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PurgeStoppedTasks {
    /// Only tasks that stopped before this time.
    pub stopped_before: Timestamp,
    /// Maximum number of tasks to remove, which keeps `apply` short.
    pub count_max: u32,
}
