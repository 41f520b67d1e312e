//! `--wait`: follows one deployment of a service, and explains its failure.

use super::ServiceArgs;
use super::show::if_allowed;
use crate::command::task::list_deployment_tasks;
use crate::diagnosis::explain;
use crate::error::Error;
use crate::wait::{self, Progress};
use barque_client::{Channel, TaskFailure};
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::{GetServiceRequest, ListTasksRequest, ServiceView};
use barque_proto::types::v1::Deployment;
use std::time::{Duration, Instant};

/// The number of failures per task after which the wait ends if no circuit breaker does. ECS keeps trying.
const FAILURES_MAX: usize = 3;
/// The interval at which failed tasks are counted. A list of tasks costs more than a read of the service.
const COUNT_INTERVAL: Duration = Duration::from_secs(1);

/// Counts the tasks of a deployment that have failed since the wait began.
#[derive(Default)]
struct FailureCounter {
    earlier_count: Option<usize>,
    count: usize,
    counted_at: Option<Instant>,
}

impl FailureCounter {
    /// Returns a progress message with the number of failures, or an error if there are too many.
    async fn check(
        &mut self,
        channel: &Channel,
        view: &ServiceView,
        id: u64,
        progress: String,
    ) -> Result<String, Error> {
        let Some(service) = &view.service else { return Ok(progress) };

        if self.counted_at.is_none_or(|at| at.elapsed() >= COUNT_INTERVAL) {
            let request = ListTasksRequest {
                cluster: service.cluster.clone(),
                service: service.name.clone(),
                desired_status: "STOPPED".into(),
                ..ListTasksRequest::default()
            };
            let views = if_allowed(channel.list(request).await.map_err(Error::from))?.tasks;
            let tasks = views.iter().flat_map(|view| &view.task).filter(|task| task.deployment == id);
            let count = tasks.filter_map(TaskFailure::of).count();

            self.count = count.saturating_sub(*self.earlier_count.get_or_insert(count));
            self.counted_at = Some(Instant::now());
        }

        let breaker = service.deployment_configuration.as_ref().and_then(|it| it.circuit_breaker.as_ref());
        let has_breaker = breaker.is_some_and(|it| it.enable)
            && primary(view).is_some_and(|it| it.rollout_state == "IN_PROGRESS");
        if !has_breaker && self.count >= FAILURES_MAX * service.desired_count.max(1) as usize {
            return Err(Error::NotReached(format!(
                "deployment ecs-svc/{id} is failing, and the service keeps trying; correct it with `barque service update {0}`, \
                 or undo an update with `barque service rollback {0}`",
                service.name
            )));
        }
        Ok(if self.count == 0 { progress } else { format!("{} failed, {progress}", self.count) })
    }
}

/// Waits until the deployment or the deletion that is current in `initial` is complete.
pub(super) async fn until_complete(
    channel: &Channel,
    one: &ServiceArgs,
    initial: &ServiceView,
    timeout_s: u64,
) -> Result<ServiceView, Error> {
    let request =
        GetServiceRequest { cluster: one.scope.cluster.clone(), service: one.service.clone(), stale: false };
    let deployment = primary(initial).map(|deployment| deployment.id);
    let mut client = ServiceServiceClient::new(channel.clone());
    let mut failures = FailureCounter::default();

    let outcome = wait::until(timeout_s, one.scope.output.is_json(), async || {
        let view = client.get_service(request.clone()).await?.into_inner().service.unwrap_or_default();
        let pending = match deployment {
            Some(id) => match deployment_progress(&view, id)? {
                Some(progress) => Some(failures.check(channel, &view, id, progress).await?),
                None => None,
            },
            None => count_progress(&view),
        };
        Ok(pending.map_or(Progress::Reached(view), Progress::NotYet))
    });

    let outcome = outcome.await;
    let Some(id) = deployment.filter(|_| outcome.is_err()) else { return outcome };
    explain(outcome, channel, list_deployment_tasks(channel, &one.scope.cluster, &one.service, id)).await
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
