//! Task and container status that an agent reports to the masters.

use crate::id::TaskId;
use crate::status::{HealthStatus, StopCode, TaskStatus};
use crate::task::NetworkBinding;
use crate::time::Timestamp;
use alloc::string::String;
use alloc::vec::Vec;

/// What an agent says of one task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskReport {
    /// The task.
    pub task: TaskId,
    /// Where it is.
    pub last_status: TaskStatus,
    /// Its containers.
    pub containers: Vec<ContainerReport>,
    /// Verdict over its essential containers.
    pub health: HealthStatus,
    /// Why it stopped or stops, as a code, if the agent decided that.
    pub stop_code: Option<StopCode>,
    /// Why, in ECS's words; may be empty.
    pub reason: String,
    /// When the first image pull began.
    pub pull_started_at: Option<Timestamp>,
    /// When the last image pull ended.
    pub pull_stopped_at: Option<Timestamp>,
    /// When it became RUNNING.
    pub started_at: Option<Timestamp>,
    /// When its containers had ended.
    pub execution_stopped_at: Option<Timestamp>,
}

/// What an agent says of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerReport {
    /// Its name in the definition.
    pub name: String,
    /// Where it is.
    pub last_status: TaskStatus,
    /// The runtime's own id; empty if not made yet.
    pub runtime_id: String,
    /// `sha256:...` of its image; empty if not known yet.
    pub image_digest: String,
    /// A registry knows its image by that digest.
    pub is_from_registry: bool,
    /// Its exit code, once ended.
    pub exit_code: Option<i32>,
    /// Why it failed, in ECS's words; may be empty.
    pub reason: String,
    /// Its health.
    pub health: HealthStatus,
    /// Ports published on the host.
    pub network_bindings: Vec<NetworkBinding>,
    /// How often its restart policy has started it again.
    pub restart_count: u32,
}
