//! The rule by which the CLI and the console decide that a service's tasks are failing.
//!
//! `Deployment::failed_tasks` follows ECS and counts only the tasks that never ran. This rule also counts those that
//! crashed or failed their health checks.

use crate::types::{Service, Task};
use std::fmt;

/// How long a failure is still reported after the service has recovered. A task in a crash loop runs for a moment.
const RECENT_MS: u64 = 5 * 60 * 1000;

/// Why a task stopped without a request to do so.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskFailure {
    /// The task's stop reason, followed by the container's if it has another.
    pub reason: String,
    /// The container that most likely caused the failure.
    pub container: String,
    /// The container's exit code, if it exited by itself.
    pub exit_code: Option<i32>,
}

impl TaskFailure {
    /// Returns the failure of a task that did not start, exited, or was stopped because of its health checks.
    #[must_use]
    pub fn of(task: &Task) -> Option<Self> {
        let has_exited = task.stop_code == "EssentialContainerExited";
        let is_unhealthy =
            task.stop_code == "ServiceSchedulerInitiated" && task.stopped_reason.contains("health checks");
        if !has_exited && !is_unhealthy && task.stop_code != "TaskFailedToStart" {
            return None;
        }

        // The agent stops the other containers with SIGTERM and SIGKILL, which give the exit codes 143 and 137.
        let container = task.containers.iter().min_by_key(|container| {
            let code = container.exit_code.unwrap_or(0);
            (
                container.reason.is_empty(),
                container.health != "UNHEALTHY",
                matches!(code, 137 | 143),
                code == 0,
            )
        })?;

        let mut reason = task.stopped_reason.clone();
        if !reason.contains(&container.reason) {
            reason = format!("{reason}: {}", container.reason);
        }
        let exit_code = container.exit_code.filter(|_| has_exited);
        Some(Self { reason, container: container.name.clone(), exit_code })
    }
}

impl fmt::Display for TaskFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)?;
        self.exit_code.map_or(Ok(()), |code| write!(f, " (container {}, exit code {code})", self.container))
    }
}

/// The failed tasks of one deployment.
#[derive(Debug, Clone)]
pub struct DeploymentFailures<'a> {
    /// The number of failed tasks. By default, the masters forget a task an hour after it has stopped.
    pub count: usize,
    /// The task that failed last. It names the deployment and the task definition.
    pub task: &'a Task,
    /// Why that task failed.
    pub failure: TaskFailure,
    /// Whether the deployment is still the PRIMARY one. Otherwise, it was rolled back.
    pub is_primary: bool,
}

impl<'a> DeploymentFailures<'a> {
    /// Returns the failures that a service should show now. `tasks` are its running and stopped tasks, and `now_ms`
    /// is in milliseconds since the Unix epoch.
    ///
    /// Failures are shown until the deployment is complete, runs all its tasks and has had no failure for five minutes.
    /// Those of a deployment that was rolled back are shown for five minutes. A newer deployment hides them.
    #[must_use]
    pub fn of(service: &Service, tasks: impl IntoIterator<Item = &'a Task>, now_ms: u64) -> Option<Self> {
        let primary = service.deployments.iter().find(|deployment| deployment.status == "PRIMARY")?;
        let is_relevant =
            |task: &&Task| task.deployment == primary.id || task.created_at_ms > primary.created_at_ms;
        let tasks: Vec<&Task> = tasks.into_iter().filter(is_relevant).collect();

        let failed = tasks.iter().copied().filter(|task| TaskFailure::of(task).is_some());
        let task = failed.clone().max_by_key(|task| failed_at_ms(task))?;
        let count = failed.filter(|other| other.deployment == task.deployment).count();
        let is_primary = task.deployment == primary.id;

        let running =
            tasks.iter().filter(|task| task.deployment == primary.id && task.last_status == "RUNNING");
        let is_steady =
            primary.rollout_state == "COMPLETED" && running.count() >= service.desired_count as usize;
        let is_recent = now_ms.saturating_sub(failed_at_ms(task)) < RECENT_MS;

        let is_shown = service.desired_count > 0 && (is_recent || is_primary && !is_steady);
        is_shown.then_some(Self { count, task, failure: TaskFailure::of(task)?, is_primary })
    }
}

fn failed_at_ms(task: &Task) -> u64 {
    task.stopping_at_ms.max(task.stopped_at_ms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{ContainerState, Deployment};

    const LATER_MS: u64 = 2 * RECENT_MS;

    fn service(rollout_state: &str, id: u64, created_at_ms: u64) -> Service {
        let status = "PRIMARY".into();
        let primary = Deployment {
            id,
            status,
            rollout_state: rollout_state.into(),
            created_at_ms,
            ..Default::default()
        };
        Service { desired_count: 1, deployments: vec![primary], ..Default::default() }
    }

    fn stopped(deployment: u64, stop_code: &str, exit_codes: &[i32]) -> Task {
        let container = |code: &i32| ContainerState { exit_code: Some(*code), ..Default::default() };
        let containers = exit_codes.iter().map(container).collect();
        Task {
            deployment,
            stop_code: stop_code.into(),
            containers,
            created_at_ms: 20,
            stopped_at_ms: 30,
            ..Default::default()
        }
    }

    #[test]
    fn crashes_count_but_requested_stops_do_not() {
        let crashed = stopped(2, "EssentialContainerExited", &[143, 0, 3]);
        let tasks = [crashed.clone(), crashed, stopped(2, "ServiceSchedulerInitiated", &[143])];

        let failures = DeploymentFailures::of(&service("IN_PROGRESS", 2, 10), &tasks, LATER_MS).unwrap();
        assert_eq!((failures.count, failures.failure.exit_code, failures.is_primary), (2, Some(3), true));
    }

    #[test]
    fn recovery_rollback_and_newer_deployments_end_the_report() {
        let running = Task { deployment: 2, last_status: "RUNNING".into(), ..Default::default() };
        let tasks = [stopped(2, "EssentialContainerExited", &[3]), running];
        let is_primary =
            |service, now_ms| DeploymentFailures::of(&service, &tasks, now_ms).map(|it| it.is_primary);

        assert_eq!(is_primary(service("COMPLETED", 2, 10), 40), Some(true));
        assert_eq!(is_primary(service("COMPLETED", 2, 10), LATER_MS), None);
        assert_eq!(is_primary(service("COMPLETED", 1, 5), 40), Some(false));
        assert_eq!(is_primary(service("COMPLETED", 1, 5), LATER_MS), None);
        assert_eq!(is_primary(service("IN_PROGRESS", 3, 35), 40), None);
    }
}
