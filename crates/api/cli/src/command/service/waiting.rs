//! `--wait`: follows one deployment of a service, and explains its failure.

use super::ServiceArgs;
use crate::error::Error;
use crate::output::short;
use crate::wait::{self, Progress};
use barque_proto::control::v1::services_client::ServicesClient;
use barque_proto::control::v1::tasks_client::TasksClient;
use barque_proto::control::v1::{GetServiceRequest, ListTasksRequest, LogsRequest, ServiceView};
use barque_proto::types::v1::{Deployment, Task};
use std::time::Duration;
use tonic::transport::Channel;

/// Number of lines that are shown of each container.
const LOG_LINES: u32 = 10;
/// Timeout for reading a task and its log, whose agent may be unreachable.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(10);

/// Waits until the deployment or the deletion that is current in `initial` is complete.
pub(super) async fn until_complete(
    client: &mut ServicesClient<Channel>,
    one: &ServiceArgs,
    initial: &ServiceView,
    timeout_s: u64,
) -> Result<ServiceView, Error> {
    let request =
        GetServiceRequest { cluster: one.scope.cluster.clone(), service: one.service.clone(), stale: false };
    let deployment = primary(initial).map(|deployment| deployment.id);

    let outcome = wait::until(timeout_s, one.scope.output.is_json(), async || {
        let view = client.get_service(request.clone()).await?.into_inner().service.unwrap_or_default();
        let pending = match deployment {
            Some(id) => deployment_progress(&view, id)?,
            None => count_progress(&view),
        };
        Ok(pending.map_or(Progress::Reached(view), Progress::NotYet))
    });

    match (outcome.await, deployment) {
        (Err(Error::NotReached(mut reason)), Some(id)) => {
            // The reason stands on its own if the caller may not read tasks or logs.
            let _ = tokio::time::timeout(DIAGNOSIS_TIMEOUT, append_diagnosis(one, id, &mut reason)).await;
            Err(Error::NotReached(reason))
        }
        (outcome, _) => outcome,
    }
}

/// Returns the PRIMARY deployment, unless the service is deleted or has an external controller.
fn primary(view: &ServiceView) -> Option<&Deployment> {
    let service = view
        .service
        .as_ref()
        .filter(|service| service.status == "ACTIVE" && service.controller != "EXTERNAL")?;
    service.deployments.iter().find(|deployment| deployment.status == "PRIMARY")
}

/// Returns a progress message, `None` if the deployment `id` is complete, or an error if it never will be.
fn deployment_progress(view: &ServiceView, id: u64) -> Result<Option<String>, Error> {
    let failed = |cause: &str| Err(Error::NotReached(format!("deployment ecs-svc/{id} {cause}")));
    let (Some(service), Some(primary)) = (&view.service, primary(view)) else {
        return failed("has ended, because the service was deleted");
    };

    if primary.id != id {
        let last_event = service.events.iter().find(|event| event.message.contains(&id.to_string()));
        let cause = last_event.map_or(&primary.rollout_state_reason, |event| &event.message);
        return failed(&format!(
            "was rolled back or replaced with {}:{}. {cause}",
            primary.family, primary.revision
        ));
    }
    if primary.rollout_state == "FAILED" {
        return failed(&format!("has failed. {}", primary.rollout_state_reason));
    }

    // A change of only the count starts no deployment, so the rollout state alone says nothing about the new tasks.
    let is_complete = primary.rollout_state == "COMPLETED"
        && service.deployments.len() == 1
        && view.healthy_count == service.desired_count
        && view.running_count == service.desired_count;
    Ok((!is_complete)
        .then(|| format!("{} of {} healthy, {}", view.healthy_count, service.desired_count, summary(view))))
}

/// Returns a progress message, or `None` if the service is deleted or runs its desired count.
fn count_progress(view: &ServiceView) -> Option<String> {
    let service = view.service.as_ref()?;
    let is_steady = service.status == "ACTIVE" && view.running_count == service.desired_count;

    (service.status != "INACTIVE" && !is_steady).then(|| summary(view))
}

fn summary(view: &ServiceView) -> String {
    let last_event = view.service.as_ref().and_then(|service| service.events.first());
    let last_event = last_event.map_or("", |event| &event.message);

    format!("{} running, {} pending. {last_event}", view.running_count, view.pending_count)
}

/// Appends the state and the last log lines of the task that best shows why the deployment did not complete.
async fn append_diagnosis(one: &ServiceArgs, deployment: u64, text: &mut String) -> Result<(), Error> {
    let mut client = TasksClient::new(one.scope.target.connect().await?);
    let request = ListTasksRequest {
        cluster: one.scope.cluster.clone(),
        service: one.service.clone(),
        desired_status: "ALL".into(),
        ..ListTasksRequest::default()
    };

    let listed = crate::command::task::list(&mut client, request).await?;
    let tasks =
        listed.tasks.into_iter().filter_map(|view| view.task).filter(|task| task.deployment == deployment);
    let Some(task) = tasks.max_by_key(|task| (failure(task).is_some(), task.created_at_ms)) else {
        return Ok(());
    };
    *text +=
        format!("\nTask {} is {}. {}", short(&task.id), task.last_status, failure(&task).unwrap_or_default())
            .trim_end();

    let request =
        LogsRequest { cluster: task.cluster, task: task.id, tail: LOG_LINES, ..LogsRequest::default() };
    let mut lines = client.logs(request).await?.into_inner();
    while let Some(response) = lines.message().await? {
        let line = response.line.unwrap_or_default();
        *text += &format!("\n  {} | {}", line.container, String::from_utf8_lossy(&line.line));
    }
    Ok(())
}

/// Describes what is wrong with a task. A stop by the scheduler is not a failure.
fn failure(task: &Task) -> Option<String> {
    if matches!(task.stop_code.as_str(), "EssentialContainerExited" | "TaskFailedToStart") {
        return Some(task.stopped_reason.clone());
    }

    match task.target_health.as_ref().and_then(|health| health.failure.as_ref()) {
        Some(check) => Some(format!("The health check of port {} fails: {}", check.port, check.reason)),
        None => (task.health == "UNHEALTHY").then(|| "A container's health check fails.".to_owned()),
    }
}
