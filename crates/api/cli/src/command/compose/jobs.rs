//! Services that run to completion. A job runs again only if it failed or its task definition has changed.

use super::services::Definition;
use super::session::Session;
use super::status::{Status, Watch, stop_reason, volume_obstacle};
use crate::command::lb::items;
use crate::error::Error;
use crate::invoke::text;
use crate::wait::{self, Progress};
use barque_compose::Service;
use barque_proto::control::v1::{ListTasksRequest, TaskView};
use barque_proto::types::v1::Task;
use serde_json::{Value, json};

fn started_by(session: &Session) -> String {
    format!("compose/{:.120}", session.names.project)
}

/// Returns the tasks of the project's jobs. The masters forget a task an hour after it has stopped.
pub(super) async fn list(session: &Session) -> Result<Vec<TaskView>, Error> {
    let request = ListTasksRequest {
        cluster: session.names.cluster.clone(),
        started_by: started_by(session),
        desired_status: "ALL".into(),
        ..ListTasksRequest::default()
    };
    Ok(session.channel.list(request).await?.tasks)
}

pub(super) async fn fetch(session: &Session, ids: &[String]) -> Result<Vec<TaskView>, Error> {
    let mut tasks = list(session).await?;
    tasks.retain(|view| view.task.as_ref().is_some_and(|task| ids.contains(&task.id)));
    Ok(tasks)
}

/// Starts a job unless it has completed or is running. Returns the run to wait for, if any.
pub(super) async fn run(
    session: &Session,
    service: &Service,
    definition: Definition,
    request: Value,
) -> Result<Option<Watch>, Error> {
    let completed = session.parameters(&session.names.jobs_path()).await?;
    if completed.get(&service.name) == Some(&definition.digest) || service.replicas == 0 {
        return Ok(None);
    }
    let tasks = list(session).await?.into_iter().filter_map(|view| view.task);
    let running = tasks.filter(|it| {
        it.desired_status == "RUNNING" && format!("{}:{}", it.family, it.revision) == definition.name
    });
    let mut ids: Vec<_> = running.map(|task| task.id).collect();
    if ids.is_empty() {
        ids = start(session, service, &definition, request).await?;
    }
    Ok(Some(Watch::job(&service.name, definition, ids)))
}

/// Starts the tasks of `request`, and returns their IDs.
pub(super) async fn start(
    session: &Session,
    service: &Service,
    definition: &Definition,
    mut request: Value,
) -> Result<Vec<String>, Error> {
    request["taskDefinition"] = json!(definition.name);
    request["startedBy"] = json!(started_by(session));
    let change = format!("+ job {}", session.names.service(&service.name));
    let started = session.change(change, "ecs:RunTask", request).await?;

    if let Some(failure) = items(&started["failures"]).next() {
        let name = &service.name;
        let reason = text(&failure["reason"]);
        let explain = || format!("`barque explain {}` shows the reason for each instance", definition.name);
        let hint = volume_obstacle(session, definition).await?.unwrap_or_else(explain);
        return Err(Error::NotReached(format!("failed to place the job {name}: {reason}; {hint}")));
    }

    let id = |task: &Value| Some(task["taskArn"].as_str()?.rsplit('/').next()?.to_owned());
    Ok(items(&started["tasks"]).filter_map(id).collect())
}

/// Returns the state of one run.
pub(super) fn status(views: &[TaskView]) -> Status {
    let tasks = views.iter().filter_map(|view| view.task.as_ref());
    let (stopped, running): (Vec<_>, Vec<_>) = tasks.partition(|task| task.last_status == "STOPPED");
    let failed = stopped.iter().find(|task| {
        task.stop_code != "EssentialContainerExited"
            || task.containers.iter().any(|it| it.exit_code != Some(0))
    });
    let is_ready = failed.is_none() && running.is_empty() && !stopped.is_empty();
    let progress = if is_ready { "completed" } else { "running until it completes" };
    Status {
        running_count: running.len(),
        desired_count: views.len(),
        instances: views.iter().map(|view| view.instance_name.clone()).collect(),
        is_ready,
        has_failed: failed.is_some(),
        failed_task_count: 0,
        deployment: None,
        summary: failed.map_or_else(|| progress.to_owned(), |task| format!("the job {}", stop_reason(task))),
    }
}

/// Records that a job has completed with the task definition that has `digest`.
pub(super) async fn record(session: &Session, job: &str, digest: &str) -> Result<(), Error> {
    let name = format!("{}/{job}", session.names.jobs_path());
    let input = json!({"Name": name, "Type": "String", "Value": digest, "Overwrite": true});
    session.write("ssm:PutParameter", input).await.map(drop)
}

/// Stops the running tasks of the `selected` jobs, or of all if none is selected.
pub(super) async fn stop(session: &Session, selected: &[String], timeout_s: u64) -> Result<(), Error> {
    let is_selected = |task: &Task| {
        selected.is_empty() || selected.iter().any(|it| session.names.service(it) == task.family)
    };

    let tasks = list(session).await?.into_iter().filter_map(|view| view.task);
    for task in tasks.filter(|task| is_selected(task) && task.desired_status == "RUNNING") {
        let input = json!({"cluster": task.cluster, "task": task.id, "reason": "Stopped by barque compose"});
        session.change(format!("- task of the job {}", task.family), "ecs:StopTask", input).await?;
    }

    let stopped = wait::until(timeout_s, false, async || {
        let mut tasks =
            list(session).await?.into_iter().filter(|view| view.connected).filter_map(|view| view.task);
        let is_done = !tasks.any(|task| is_selected(&task) && task.last_status != "STOPPED");
        Ok(if is_done { Progress::Reached(()) } else { Progress::NotYet("waiting for jobs to stop".into()) })
    });
    stopped.await
}

/// Forgets the completed jobs and stops the running ones.
pub(super) async fn remove(session: &Session, timeout_s: u64) -> Result<(), Error> {
    let path = session.names.jobs_path();
    for job in session.parameters(&path).await?.keys() {
        let change = format!("- job {}", session.names.service(job));
        session.change(change, "ssm:DeleteParameter", json!({"Name": format!("{path}/{job}")})).await?;
    }
    stop(session, &[], timeout_s).await
}
