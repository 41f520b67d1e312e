//! Commands about tasks.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::{
    CapacityProviderName, ClusterName, DeploymentId, InstanceId, ServiceName, TaskDefinitionId, TaskId,
};
use barque_model::{
    Failure, LaunchType, NetworkConfiguration, PlacementWish, StopCode, Tag, TaskOverride, TaskReport,
    Timestamp,
};

/// Starts tasks where placement put them. Each task is checked by itself: room, ports, instance, definition,
/// deployment, `distinctInstance`. The refused ones are in the output; the others have started. A token whose call
/// started something answers with the same tasks as they are now, and nothing refused; a call that started nothing may be made
/// again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartTasks {
    /// The cluster of all of them.
    pub cluster: ClusterName,
    /// The tasks.
    pub tasks: Vec<NewTask>,
    /// Makes a repeated call answer with the same tasks.
    pub token: Option<ClientToken>,
}

/// A task to start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTask {
    /// Its id.
    pub id: TaskId,
    /// Where it goes; `None` lets it wait for capacity of its provider, until [`PlaceTasks`] names an instance.
    pub instance: Option<InstanceId>,
    /// What it runs. Service tasks may run an INACTIVE revision.
    pub definition: TaskDefinitionId,
    /// Changes for this task.
    pub overrides: TaskOverride,
    /// Its group.
    pub group: String,
    /// Who started it; for service tasks the deployment's id.
    pub started_by: String,
    /// Service and deployment it belongs to: both must still want tasks.
    pub service: Option<(ServiceName, DeploymentId)>,
    /// How it is launched.
    pub launch_type: LaunchType,
    /// The capacity provider whose instances it goes to.
    pub capacity_provider: Option<CapacityProviderName>,
    /// How it wants to be placed; only a task that waits is placed later and needs it.
    pub placement: PlacementWish,
    /// Its tags.
    pub tags: Vec<Tag>,
    /// Whether ExecuteCommand may run commands in its containers.
    pub enable_execute_command: bool,
    /// No other task of its group may be on the instance.
    pub distinct_instance: bool,
    /// Where its interface should belong, in network mode `awsvpc`.
    pub network: Option<NetworkConfiguration>,
}

/// A decision: tasks that wait for capacity go to instances. Each is checked by itself, as when it starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlaceTasks {
    /// The cluster of all of them.
    pub cluster: ClusterName,
    /// The tasks, each with its instance.
    pub places: Vec<(TaskId, InstanceId)>,
}

/// A caller's promise that calls with the same token are one call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientToken {
    /// Scope and token: the operation and the cluster are part of it.
    pub token: String,
    /// A digest of all parameters: the same token with another digest is refused.
    pub parameters_digest: u128,
}

/// Says all that came of a call with a client token, where that is more than its first tasks: a repeated call has the same answer.
/// The failures of old calls are forgotten before their tasks are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompleteCall {
    /// Scope and token, as in [`ClientToken`].
    pub token: String,
    /// All tasks that it started.
    pub tasks: Vec<TaskId>,
    /// Why it started no more.
    pub failures: Vec<Failure>,
}

/// Asks tasks to stop. Those that should stop already keep their first reason. Unknown tasks are refused, and of those that a
/// service's scheduler stops (by its stop code) also healthy ones that the service cannot spare.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StopTasks {
    /// The cluster of all of them.
    pub cluster: ClusterName,
    /// The tasks.
    pub tasks: Vec<TaskId>,
    /// Why, as a code.
    pub stop_code: StopCode,
    /// Why, in words.
    pub reason: String,
}

/// Protects tasks of services from scaling in and from deployments, for a while by the state's clock, or ends that. Tasks
/// that are unknown, belong to no service or should stop already are in the output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProtectTasks {
    /// The cluster of all of them.
    pub cluster: ClusterName,
    /// The tasks.
    pub tasks: Vec<TaskId>,
    /// For how long from now on; `None` ends it.
    pub duration_ms: Option<u64>,
}

/// What an agent says of its tasks. Reports may come twice and out of order: status never moves back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportTasks {
    /// The agent's instance; reports about tasks of other instances are passed over.
    pub instance: InstanceId,
    /// One per task that changed.
    pub reports: Vec<TaskReport>,
}

/// Lets stopped tasks leave the state, oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForgetStoppedTasks {
    /// Those that stopped before this.
    pub stopped_before: Timestamp,
    /// At most so many in one command, to keep apply short.
    pub count_max: u32,
}
