//! Determines whether a service is ready and why not, and waits for services and jobs.

use super::jobs;
use super::services::Definition;
use super::session::Session;
use crate::command::task::{list_deployment_tasks, list_service_tasks};
use crate::diagnosis::explain;
use crate::error::Error;
use crate::wait::{self, Progress};
use barque_compose::{Condition, REPLICAS_TAG};
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::{GetServiceRequest, TaskView};
use barque_proto::types::v1::{Service, Task};
use serde_json::Value;

/// The number of failures per task after which `up` stops waiting. ECS keeps trying.
const FAILURES_MAX: usize = 3;

/// The state of a service or job.
#[derive(Debug, Default)]
pub(super) struct Status {
    pub(super) running_count: usize,
    pub(super) desired_count: usize,
    /// The host names of the running tasks.
    pub(super) instances: Vec<String>,
    pub(super) is_ready: bool,
    /// Whether waiting is futile.
    pub(super) has_failed: bool,
    pub(super) failed_task_count: usize,
    pub(super) summary: String,
    /// The ID of a service's PRIMARY deployment.
    pub(super) deployment: Option<u64>,
}

/// A service or job that `up` has deployed.
pub(super) struct Watch {
    name: String,
    definition: Definition,
    /// The IDs of a job's tasks; empty for a service.
    job_tasks: Vec<String>,
    /// The ID of the deployment that must complete; `None` for a job.
    deployment: Option<u64>,
    /// The last summary that was printed.
    summary: String,
    is_ready: bool,
}

impl Watch {
    /// Watches the PRIMARY deployment of `described`, a service in the form of the ECS API.
    pub(super) fn service(name: &str, definition: Definition, described: &Value) -> Self {
        let id = described["deployments"][0]["id"].as_str();
        let deployment = id.and_then(|id| id.strip_prefix("ecs-svc/")?.parse().ok());

        Self { deployment, ..Self::job(name, definition, Vec::new()) }
    }

    pub(super) fn job(name: &str, definition: Definition, job_tasks: Vec<String>) -> Self {
        Self {
            name: name.to_owned(),
            definition,
            job_tasks,
            deployment: None,
            summary: String::new(),
            is_ready: false,
        }
    }

    /// Waits for a condition, and prints each new state. A job is always awaited until it completes.
    pub(super) async fn wait(
        &mut self,
        session: &Session,
        condition: Condition,
        timeout_s: u64,
    ) -> Result<(), Error> {
        if self.is_ready {
            return Ok(());
        }
        let is_job = !self.job_tasks.is_empty();
        let mut earlier_failures = None;
        let reached = wait::until(timeout_s, true, async || {
            let status = match is_job {
                true => jobs::status(&jobs::fetch(session, &self.job_tasks).await?),
                false => of_service(session, &self.name, &self.definition).await?,
            };
            if condition == Condition::Started && !is_job && status.running_count > 0 {
                return Ok(Progress::Reached(()));
            }

            let line = format!("{}: {}", self.name, status.summary);
            let failures = status
                .failed_task_count
                .saturating_sub(*earlier_failures.get_or_insert(status.failed_task_count));
            if status.has_failed || failures >= FAILURES_MAX * status.desired_count.max(1) {
                return Err(Error::NotReached(format!(
                    "{line}\n  `barque compose logs {}` shows its output.",
                    self.name
                )));
            }

            // A rollback keeps the revision if only the service's settings had changed.
            if status.deployment != self.deployment {
                return Err(Error::NotReached(format!(
                    "{}: the deployment was rolled back or replaced",
                    self.name
                )));
            }

            if status.summary != self.summary {
                eprintln!("  {line}");
            }
            (self.summary, self.is_ready) = (status.summary, status.is_ready);
            Ok(if status.is_ready { Progress::Reached(()) } else { Progress::NotYet(line) })
        });
        explain(reached.await, &session.channel, self.tasks(session)).await?;

        if is_job { jobs::record(session, &self.name, &self.definition.digest).await } else { Ok(()) }
    }

    async fn tasks(&self, session: &Session) -> Result<Vec<TaskView>, Error> {
        let Some(deployment) = self.deployment else { return jobs::fetch(session, &self.job_tasks).await };

        let service = session.names.service(&self.name);
        list_deployment_tasks(&session.channel, &session.names.cluster, &service, deployment).await
    }
}

/// Returns the state of a service that should run `definition`.
pub(super) async fn of_service(
    session: &Session,
    name: &str,
    definition: &Definition,
) -> Result<Status, Error> {
    let cluster = &session.names.cluster;
    let name = session.names.service(name);
    let request = GetServiceRequest { cluster: cluster.clone(), service: name.clone(), stale: false };
    let view =
        ServiceServiceClient::new(session.channel.clone()).get_service(request).await?.into_inner().service;
    let service = view.and_then(|view| view.service).unwrap_or_default();
    let tasks = list_service_tasks(&session.channel, cluster, &name).await?;
    let mut status = assess(&service, &tasks, definition);
    if status.running_count < status.desired_count
        && let Some(obstacle) = volume_obstacle(session, definition).await?
    {
        status.summary = obstacle;
    }
    Ok(status)
}

fn assess(service: &Service, views: &[TaskView], definition: &Definition) -> Status {
    let primary = service.deployments.first().cloned().unwrap_or_default();
    let tasks = views.iter().filter_map(|view| Some((view, view.task.as_ref()?)));
    let (current, old): (Vec<_>, Vec<_>) = tasks.partition(|(_, task)| task.deployment == primary.id);
    let live = current.iter().filter(|(view, task)| view.connected && task.desired_status == "RUNNING");
    let running: Vec<_> = live.clone().filter(|(_, task)| task.last_status == "RUNNING").collect();
    let has_check = definition.document["containerDefinitions"][0]["healthCheck"].is_object();
    let is_healthy = |task: &Task| {
        (!has_check || task.health == "HEALTHY")
            && (task.routing.as_ref().is_none_or(|routing| routing.load_balancers.is_empty())
                || task.target_health.as_ref().is_some_and(|health| health.failure.is_none()))
    };
    let failed = current.iter().map(|(_, task)| *task).filter(|task| has_failed(task));
    let running_count = running.len();
    let desired_count = service.desired_count as usize;
    let is_serving = running.iter().filter(|(_, task)| is_healthy(task)).count() >= desired_count;
    let is_alone = old.iter().all(|(view, task)| !view.connected || task.last_status == "STOPPED");
    let is_replaced = format!("{}:{}", service.family, service.revision) != definition.name;
    let last_failure = failed.clone().max_by_key(|task| task.stopped_at_ms).map(stop_reason);
    let unplaced = service
        .events
        .first()
        .filter(|it| it.at_ms >= primary.created_at_ms && it.message.contains("unable to"));
    let is_unhealthy = running.iter().any(|(_, task)| task.health == "UNHEALTHY");
    let exit = final_exit(service, current.iter().map(|(_, task)| *task));
    let has_exit_failed = exit.is_some_and(|task| task.containers.iter().any(|it| it.exit_code != Some(0)));
    let is_complete = primary.rollout_state == "COMPLETED" || desired_count == 0;
    let is_ready = is_serving && is_alone && is_complete && !has_exit_failed;
    let summary = match (last_failure, unplaced) {
        _ if is_replaced => format!(
            "{} failed or was replaced, and the service now uses revision {}",
            definition.name, service.revision
        ),
        _ if primary.rollout_state == "FAILED" => {
            format!("the deployment failed: {}", primary.rollout_state_reason)
        }
        _ if exit.is_some() => exit.map(stop_reason).unwrap_or_default(),
        _ if is_unhealthy => "unhealthy".to_owned(),
        _ if is_ready && desired_count == 0 => "stopped".to_owned(),
        _ if is_ready => if has_check { "healthy" } else { "running" }.to_owned(),
        _ if is_serving && !is_alone => "stopping the old tasks".to_owned(),
        (Some(reason), _) if !is_serving => format!("restarting; the last task {reason}"),
        (_, Some(event)) if live.count() < desired_count => format!("waiting: {}", event.message),
        _ if running_count < desired_count => format!("starting, {running_count} of {desired_count} running"),
        _ => match running.iter().find_map(|(_, task)| task.target_health.as_ref()?.failure.as_ref()) {
            Some(failure) => {
                format!("the load balancer's check of the first TCP port fails: {}", failure.reason)
            }
            None => "waiting until the tasks are healthy".to_owned(),
        },
    };
    Status {
        running_count,
        desired_count,
        instances: running.iter().map(|(view, _)| view.instance_name.clone()).collect(),
        is_ready,
        has_failed: is_replaced || is_unhealthy || has_exit_failed || primary.rollout_state == "FAILED",
        failed_task_count: failed.count(),
        summary,
        deployment: Some(primary.id),
    }
}

/// Returns the task that stopped last, if it exited and the service therefore has fewer tasks than it was given.
fn final_exit<'a>(service: &Service, tasks: impl Iterator<Item = &'a Task>) -> Option<&'a Task> {
    let replicas: u32 = service.tags.iter().find(|tag| tag.key == REPLICAS_TAG)?.value.parse().ok()?;
    let last =
        tasks.filter(|task| task.desired_status == "STOPPED").max_by_key(|task| task.stopping_at_ms)?;
    (service.desired_count < replicas && last.stop_code == "EssentialContainerExited").then_some(last)
}

fn has_failed(task: &Task) -> bool {
    task.last_status == "STOPPED" && barque_client::TaskFailure::of(task).is_some()
}

/// Describes why a task stopped, as the predicate of a sentence.
pub(super) fn stop_reason(task: &Task) -> String {
    let container = task.containers.first().cloned().unwrap_or_default();
    let detail = if container.reason.is_empty() { &task.stopped_reason } else { &container.reason };
    match container.exit_code.filter(|_| task.stop_code == "EssentialContainerExited") {
        Some(code) if container.reason.is_empty() => format!("exited with code {code}"),
        Some(code) => format!("exited with code {code}: {detail}"),
        None => format!("stopped: {detail}"),
    }
}

/// Returns why the instance that holds the definition's volumes takes no task, if that is so.
pub(super) async fn volume_obstacle(
    session: &Session,
    definition: &Definition,
) -> Result<Option<String>, Error> {
    if definition.volumes().next().is_none() {
        return Ok(None);
    }

    let recorded = super::volumes::recorded(session).await?;
    let unavailable = definition.volumes().find_map(|name| {
        let view = recorded.get(&name).filter(|view| view.home_status != "ACTIVE")?;
        let host = &view.volume.as_ref()?.home_name;
        Some(format!(
            "waiting for {host}, which holds the volume {name} and is {}",
            view.home_status.to_lowercase()
        ))
    });
    Ok(unavailable)
}
