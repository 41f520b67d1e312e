//! `barque service show` and `barque service ls`.

use super::{CommonArgs, ServiceArgs, scaling};
use crate::command::lb::balancer::service_urls;
use crate::command::task::list_service_tasks;
use crate::diagnosis::{last_lines, summarize};
use crate::error::Error;
use crate::invoke::{Invoker, error_code};
use crate::output::{age, key_values, now_ms, print, table, time};
use barque_client::{Channel, DeploymentFailures, TaskFailure};
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::{GetServiceRequest, ListServicesRequest, ListTasksRequest, ServiceView};
use barque_proto::types::v1::Task;
use std::collections::BTreeMap;

/// The failures of each service that has some, by its name.
type Failures<'a> = BTreeMap<&'a str, DeploymentFailures<'a>>;

pub(super) async fn one(ServiceArgs { service: name, scope }: ServiceArgs) -> Result<(), Error> {
    let channel = scope.target.connect().await?;
    let request = GetServiceRequest { cluster: scope.cluster.clone(), service: name, stale: false };
    let found = ServiceServiceClient::new(channel.clone()).get_service(request).await?.into_inner();
    if scope.output.is_json() {
        return scope.output.print(&found, |_| String::new());
    }

    let view = found.service.unwrap_or_default();
    let service = view.service.clone().unwrap_or_default();
    let tasks = if_allowed(list_service_tasks(&channel, &scope.cluster, &service.name).await)?;
    let urls = if_allowed(service_urls(&channel, &service).await)?;
    let scaling = if_allowed(scaling::describe(&Invoker::new(channel.clone()), &view.arn).await)?;

    let mut sections = Vec::new();
    if let Some(failures) =
        DeploymentFailures::of(&service, tasks.iter().flat_map(|view| &view.task), now_ms())
    {
        let summary = console::style(summarize(&failures)).red().bold();
        sections.push(format!("{summary}{}", last_lines(&channel, failures.task).await));
    }
    sections.push(render_details(&view, urls));
    sections.extend(scaling);
    print(&sections.join("\n\n"))
}

pub(super) async fn list(scope: CommonArgs) -> Result<(), Error> {
    let channel = scope.target.connect().await?;
    let all =
        channel.list(ListServicesRequest { cluster: scope.cluster.clone(), ..Default::default() }).await?;
    if scope.output.is_json() {
        return scope.output.print(&all, |_| String::new());
    }

    let tasks = if_allowed(tasks_by_service(&channel, &scope.cluster).await.map(Some))?;
    let failures = tasks.as_ref().map(|tasks| {
        let services = all.services.iter().flat_map(|view| &view.service);
        let failures = services.filter_map(|service| {
            Some((
                service.name.as_str(),
                DeploymentFailures::of(service, tasks.get(&service.name)?, now_ms())?,
            ))
        });
        failures.collect::<Failures<'_>>()
    });
    print(&render_table(&all.services, failures.as_ref()))?;

    for (name, failures) in failures.iter().flatten() {
        eprintln!(
            "\n{name}: {}\n  `barque service show {name}` has its last log lines.",
            summarize(failures)
        );
    }
    Ok(())
}

/// Returns the cluster's tasks. If none has failed, it omits the running ones, which can be many.
async fn tasks_by_service(channel: &Channel, cluster: &str) -> Result<BTreeMap<String, Vec<Task>>, Error> {
    let request = |status: &str| ListTasksRequest {
        cluster: cluster.into(),
        desired_status: status.into(),
        ..ListTasksRequest::default()
    };
    let is_failed = |task: &Task| !task.service.is_empty() && TaskFailure::of(task).is_some();

    let mut views = channel.list(request("STOPPED")).await?.tasks;
    if views.iter().flat_map(|view| &view.task).any(is_failed) {
        views.extend(channel.list(request("RUNNING")).await?.tasks);
    }

    let mut tasks = BTreeMap::<_, Vec<_>>::new();
    for task in views.into_iter().filter_map(|view| view.task) {
        tasks.entry(task.service.clone()).or_default().push(task);
    }
    Ok(tasks)
}

/// Omits a detail that the caller may not read, because the service is still of use without it.
pub(super) fn if_allowed<T: Default>(result: Result<T, Error>) -> Result<T, Error> {
    match result {
        Err(error) if error_code(&error).is_some_and(|code| code.starts_with("AccessDenied")) => {
            Ok(T::default())
        }
        result => result,
    }
}

/// Formats a task definition. A service with an external controller may not have one yet.
fn definition(family: &str, revision: u32) -> String {
    if family.is_empty() { "-".into() } else { format!("{family}:{revision}") }
}

/// Renders services as a table. With `failures`, it has a column for the number of failed tasks.
pub(super) fn render_table(services: &[ServiceView], failures: Option<&Failures<'_>>) -> String {
    let rows = services.iter().map(|view| {
        let service = view.service.clone().unwrap_or_default();
        let rollout =
            service.deployments.first().map(|first| first.rollout_state.clone()).unwrap_or_default();
        let failed = failures.map(|failures| failures.get(service.name.as_str()).map_or(0, |it| it.count));
        let mut row = vec![
            service.name,
            service.status,
            definition(&service.family, service.revision),
            service.desired_count.to_string(),
            view.running_count.to_string(),
            view.pending_count.to_string(),
            if rollout.is_empty() { "-".into() } else { rollout },
            age(service.created_at_ms),
        ];
        row.extend(failed.map(|count| count.to_string()));
        row
    });

    let mut header =
        vec!["service", "status", "definition", "desired", "running", "pending", "rollout", "age"];
    header.extend(failures.map(|_| "failed"));
    table(&header, rows)
}

fn render_details(view: &ServiceView, urls: Vec<String>) -> String {
    let service = view.service.clone().unwrap_or_default();
    let configuration = service.deployment_configuration.unwrap_or_default();
    let mut facts = vec![
        ("service", service.name.clone()),
        ("arn", view.arn.clone()),
        ("status", service.status.clone()),
        ("definition", definition(&service.family, service.revision)),
        (
            "tasks",
            format!(
                "{} desired, {} running, {} pending",
                service.desired_count, view.running_count, view.pending_count
            ),
        ),
        (
            "deployments",
            format!(
                "at least {} % healthy, at most {} %",
                configuration.minimum_healthy_percent(),
                configuration.maximum_percent()
            ),
        ),
        ("created", time(service.created_at_ms)),
    ];
    facts.splice(1..1, urls.into_iter().map(|url| ("url", url)));
    let head = key_values(&facts);

    let rows = service.deployments.iter().map(|deployment| {
        let counts =
            view.deployments.iter().find(|counts| counts.id == deployment.id).copied().unwrap_or_default();
        vec![
            format!("ecs-svc/{}", deployment.id),
            deployment.status.clone(),
            format!("{}:{}", deployment.family, deployment.revision),
            deployment.desired_count.to_string(),
            counts.running_count.to_string(),
            counts.pending_count.to_string(),
            deployment.rollout_state.clone(),
        ]
    });
    let deployments =
        table(&["deployment", "status", "definition", "desired", "running", "pending", "rollout"], rows);
    let events = service.events.iter().take(20).map(|event| vec![age(event.at_ms), event.message.clone()]);
    format!("{head}\n{deployments}\n\n{}", table(&["age", "event"], events))
}
