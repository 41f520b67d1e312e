//! What the masters are told of a task.

use crate::run::{ContainerProgress, Phase, TaskRun};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::task::NetworkBinding;
use barque_model::{HealthStatus, StopCode, TaskId, TaskStatus, Timestamp};

/// Everything that is to say of a task now. A later report says all that an earlier one said, and more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The task.
    pub task: TaskId,
    /// Where it is.
    pub last_status: TaskStatus,
    /// Its containers, in the order of the definition.
    pub containers: Vec<ContainerReport>,
    /// Verdict over its essential containers.
    pub health: HealthStatus,
    /// Why it stops, if that was decided here.
    pub stop_code: Option<StopCode>,
    /// Why it stops, in ECS's words.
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

/// Everything that is to say of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerReport {
    /// Its name.
    pub name: String,
    /// Where it is.
    pub last_status: TaskStatus,
    /// The runtime's own id.
    pub runtime_id: String,
    /// `sha256:...` of its image.
    pub image_digest: String,
    /// A registry knows its image by that digest: so others can have the same.
    pub is_from_registry: bool,
    /// Its exit code.
    pub exit_code: Option<i32>,
    /// Why it failed.
    pub reason: String,
    /// Its health.
    pub health: HealthStatus,
    /// Ports published on the host.
    pub network_bindings: Vec<NetworkBinding>,
    /// How often it was started again in place.
    pub restart_count: u32,
}

impl TaskRun {
    /// What the masters should know.
    #[must_use]
    pub fn report(&self) -> Report {
        let progress = &self.progress;
        let stop = progress.stop.clone().unwrap_or_default();
        let container = |(definition, progress): (&barque_model::ContainerDefinition, &ContainerProgress)| {
            ContainerReport {
                name: definition.name.clone(),
                last_status: container_status(progress),
                runtime_id: progress.runtime_id.clone(),
                image_digest: progress.image_digest.clone(),
                is_from_registry: progress.is_from_registry,
                // For everybody else it runs while it is started again.
                exit_code: progress.exit_code.filter(|_| progress.phase == Phase::Ended),
                reason: if progress.phase == Phase::Restarting {
                    String::new()
                } else {
                    progress.reason.clone()
                },
                health: progress.health,
                network_bindings: progress.bindings.clone(),
                restart_count: progress.restarts,
            }
        };
        Report {
            task: self.id,
            last_status: self.status(),
            containers: self.containers().map(container).collect(),
            health: self.health(),
            stop_code: stop.code,
            reason: stop.reason,
            pull_started_at: progress.pull_started_at,
            pull_stopped_at: progress.pull_stopped_at,
            started_at: progress.started_at,
            execution_stopped_at: progress.execution_stopped_at,
        }
    }
}

fn container_status(progress: &ContainerProgress) -> TaskStatus {
    match progress.phase {
        Phase::Waiting | Phase::Pulled | Phase::Created => TaskStatus::Pending,
        Phase::Restarting | Phase::Running => TaskStatus::Running,
        Phase::Ended => TaskStatus::Stopped,
    }
}
