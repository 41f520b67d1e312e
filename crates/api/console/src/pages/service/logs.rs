//! The log of a service. It comes from CloudWatch Logs if a container uses `awslogs`, and else from the instances.

use std::cmp::Reverse;

use barque_proto::control::v1::ListTasksRequest;
use barque_proto::types::v1::{ContainerDefinition, Service, Task};
use futures::future::join_all;

use crate::api::ApiError;
use crate::context::Context;
use crate::pages::widget::{div, log};
use crate::pages::{task, task_definition};
use crate::ui::{Html, format};
use crate::url::Url;

/// The number of tasks whose logs are merged. Each costs one call to an instance.
const TASKS_MAX: usize = 10;
/// The number of tasks from which those are selected.
const LISTED_TASKS_MAX: u32 = 200;

pub(super) async fn tab(context: &Context, service: &Service) -> Result<Html, ApiError> {
    let definition =
        task_definition::get(context, &format!("{}:{}", service.family, service.revision)).await?;
    let containers = definition.spec.unwrap_or_default().containers;

    let is_selected = |each: &&ContainerDefinition| each.name == context.query("container");
    let has_group = |each: &&ContainerDefinition| log::destination(each).is_some();
    let selected = containers.iter().find(is_selected).or_else(|| containers.iter().find(has_group));
    let Some(container) = selected.or(containers.first()) else { return Ok(Html::default()) };

    let names = containers.iter().map(|each| (&each.name, &each.name));
    let filter = log::search(context).choice("container", "Container", &container.name, names);

    let body = match log::destination(container) {
        Some((group, prefix)) => {
            let group_link = Html::link(&Url::new(["log-groups", &group]), &group);
            let scope = Html::text(format!("All streams that start with '{prefix}' in ")).and(group_link);
            Html::from(log::stored(context, &group, &prefix).await).and(Html::muted(scope))
        }
        None => from_instances(context, service, &container.name).await.into(),
    };
    Ok(div("logs tall", [filter.into(), body]))
}

/// Returns the newest tasks that have run `container`. Half of the places are kept for running tasks, which a crash
/// loop would otherwise displace.
async fn latest_tasks(context: &Context, service: &Service, container: &str) -> Result<Vec<Task>, ApiError> {
    let mut groups = Vec::new();
    for status in ["RUNNING", "STOPPED"] {
        let request = ListTasksRequest {
            cluster: service.cluster.clone(),
            service: service.name.clone(),
            desired_status: status.into(),
            page_size: LISTED_TASKS_MAX,
            stale: context.stale,
            ..Default::default()
        };
        let views = context.api.tasks().list_tasks(request).await?.into_inner().tasks;

        let mut tasks: Vec<Task> = views.into_iter().filter_map(|view| view.task).collect();
        tasks.retain(|task| {
            task.containers.iter().any(|it| it.name == container && !it.runtime_id.is_empty())
        });
        tasks.sort_by_key(|task| Reverse(task.created_at_ms));
        groups.extend(tasks.into_iter().enumerate());
    }

    groups.sort_by_key(|(rank, _)| *rank);
    Ok(groups.into_iter().take(TASKS_MAX).map(|(_, task)| task).collect())
}

async fn from_instances(context: &Context, service: &Service, container: &str) -> Result<Html, ApiError> {
    let tasks = latest_tasks(context, service, container).await?;
    let filter = context.url.with("container", container).query;
    let reads: Vec<_> =
        tasks.iter().map(|task| task::logs::read(context, task, &filter, log::PAGE_LINES)).collect();

    let mut lines = Vec::new();
    let mut error = None;
    for (task, result) in tasks.iter().zip(join_all(reads).await) {
        match result {
            Ok((own, _)) => {
                let source = format::short_id(&task.id);
                lines.extend(own.into_iter().map(|line| log::Line { source: source.to_owned(), ..line }));
            }
            // An instance removes the logs of stopped tasks after a while.
            Err(cause) if cause.code == tonic::Code::NotFound => {}
            Err(cause) => error = Some(cause),
        }
    }
    lines.sort_by_key(|line| line.at_ms);
    lines.drain(..lines.len().saturating_sub(log::PAGE_LINES));

    let note = format!(
        "From the instances of the latest {}. Use the awslogs log driver to keep logs. Times are in UTC.",
        format::plural(tasks.len() as u64, "task")
    );
    Ok(Html::from(error).and(log::viewer(context, &lines)).and(log::footer(&note, Html::default())))
}
