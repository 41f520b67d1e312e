//! Task status reports for the masters.

use crate::run::{ContainerProgress, Phase, TaskRun};
use alloc::string::String;
use barque_model::{ContainerReport, TaskReport, TaskStatus};

impl TaskRun {
    /// Returns the task's current status report.
    #[must_use]
    pub fn report(&self) -> TaskReport {
        let progress = &self.progress;
        let stop = progress.stop.clone().unwrap_or_default();
        let container = |(definition, progress): (&barque_model::ContainerDefinition, &ContainerProgress)| {
            ContainerReport {
                name: definition.name.clone(),
                last_status: container_status(progress),
                runtime_id: progress.runtime_id.clone(),
                image_digest: progress.image_digest.clone(),
                is_from_registry: progress.is_from_registry,
                // A restarting container is reported as running.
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
        TaskReport {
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
