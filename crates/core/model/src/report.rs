//! Task and container status that an agent reports to the masters.

use crate::id::TaskId;
use crate::status::{HealthStatus, StopCode, TaskStatus};
use crate::task::NetworkBinding;
use crate::time::Timestamp;
use alloc::string::String;
use alloc::vec::Vec;

/// An agent's status report for one task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskReport {
    /// Returns the task ID.
    pub task: TaskId,
    /// Current stage.
    pub last_status: TaskStatus,
    /// The containers.
    pub containers: Vec<ContainerReport>,
    /// Health, aggregated over the essential containers.
    pub health: HealthStatus,
    /// Stop code, if the agent initiated the stop.
    pub stop_code: Option<StopCode>,
    /// Stop reason in ECS's wording; may be empty.
    pub reason: String,
    /// When the first image pull began.
    pub pull_started_at: Option<Timestamp>,
    /// When the last image pull ended.
    pub pull_stopped_at: Option<Timestamp>,
    /// When the task became RUNNING.
    pub started_at: Option<Timestamp>,
    /// When the task's containers had exited.
    pub execution_stopped_at: Option<Timestamp>,
}

/// An agent's status report for one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerReport {
    /// The container name in the task definition.
    pub name: String,
    /// Current stage.
    pub last_status: TaskStatus,
    /// Container ID assigned by the runtime; empty if not yet created.
    pub runtime_id: String,
    /// Image digest (`sha256:...`); empty if not yet known.
    pub image_digest: String,
    /// Whether `image_digest` is a registry digest.
    pub is_from_registry: bool,
    /// Exit code, once the container has exited.
    pub exit_code: Option<i32>,
    /// Failure reason in ECS's wording; may be empty.
    pub reason: String,
    /// Health status.
    pub health: HealthStatus,
    /// Decodes the ports published on the host.
    pub network_bindings: Vec<NetworkBinding>,
    /// Number of restarts by the restart policy.
    pub restart_count: u32,
}
