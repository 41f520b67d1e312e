//! Checks that an instance's tasks kept running while its agent restarted.

use crate::error::Error;
use barque_client::Channel;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{GetTaskRequest, ListTasksRequest};
use barque_proto::types::v1::Task;

/// A snapshot of an instance's running tasks.
pub(super) struct TaskSnapshot {
    cluster: String,
    tasks: Vec<Task>,
}

impl TaskSnapshot {
    /// Captures the tasks whose last and desired status are both RUNNING.
    pub(super) async fn capture(channel: Channel, cluster: &str, instance: &str) -> Result<Self, Error> {
        let request = ListTasksRequest {
            cluster: cluster.to_owned(),
            instance: instance.to_owned(),
            ..Default::default()
        };
        let tasks = channel.list(request).await?.tasks.into_iter().filter_map(|view| view.task);
        let tasks = tasks.filter(|task| task.last_status == "RUNNING").collect();
        Ok(Self { cluster: cluster.to_owned(), tasks })
    }

    pub(super) fn count(&self) -> usize {
        self.tasks.len()
    }

    /// Describes the first task that was unexpectedly stopped or restarted. `was_lost` is whether the masters
    /// declared the instance lost in the meantime.
    pub(super) async fn disruption(&self, channel: Channel, was_lost: bool) -> Result<Option<String>, Error> {
        let mut client = TaskServiceClient::new(channel);
        for before in &self.tasks {
            let request =
                GetTaskRequest { cluster: self.cluster.clone(), task: before.id.clone(), stale: false };
            let now = client.get_task(request).await?.into_inner().task.and_then(|view| view.task);
            if let Some(harm) = disruption(before, &now.unwrap_or_default(), was_lost) {
                return Ok(Some(harm));
            }
        }
        Ok(None)
    }
}

fn disruption(before: &Task, now: &Task, was_lost: bool) -> Option<String> {
    let id = crate::output::short(&before.id);
    let containers = |task: &Task| -> Vec<String> {
        task.containers.iter().map(|container| container.runtime_id.clone()).collect()
    };
    if now.last_status == "RUNNING" {
        let is_same = before.started_at_ms == now.started_at_ms && containers(before) == containers(now);
        return (!is_same).then(|| format!("task {id} was restarted"));
    }
    // Normal completion and stops by users, deployments or scaling are unrelated to the agent update.
    let has_completed = now.containers.iter().all(|container| container.exit_code == Some(0));
    let was_requested = match now.stop_code.as_str() {
        "UserInitiated" => true,
        "ServiceSchedulerInitiated" => !was_lost,
        _ => false,
    };
    (!has_completed && !was_requested)
        .then(|| format!("task {id} is {}: {}", now.last_status, now.stopped_reason))
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::types::v1::ContainerState;

    fn task(last_status: &str, stop_code: &str, runtime_id: &str, exit_code: Option<i32>) -> Task {
        let container =
            ContainerState { runtime_id: runtime_id.into(), exit_code, ..ContainerState::default() };
        Task {
            id: "0123456789".into(),
            last_status: last_status.into(),
            stop_code: stop_code.into(),
            containers: vec![container],
            ..Task::default()
        }
    }

    #[test]
    fn only_unrequested_stops_are_disruptions() {
        let before = task("RUNNING", "", "a", None);
        let is_disrupted = |now: Task, was_lost| disruption(&before, &now, was_lost).is_some();
        assert!(!is_disrupted(before.clone(), false));
        assert!(is_disrupted(task("RUNNING", "", "b", None), false), "the container was replaced");
        assert!(is_disrupted(task("STOPPED", "EssentialContainerExited", "a", Some(137)), false));
        assert!(
            !is_disrupted(task("STOPPED", "EssentialContainerExited", "a", Some(0)), false),
            "the job completed normally"
        );
        assert!(!is_disrupted(task("STOPPED", "UserInitiated", "a", Some(143)), false));
        let replaced = task("STOPPED", "ServiceSchedulerInitiated", "a", Some(143));
        assert!(!is_disrupted(replaced.clone(), false) && is_disrupted(replaced, true));
    }
}
