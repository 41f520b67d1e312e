//! Finds the log streams of tasks and services.

use super::stored::{Source, Streams, container_and_task};
use crate::error::Error;
use crate::invoke::{Invoker, text};
use barque_client::Channel;
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::task_definition_service_client::TaskDefinitionServiceClient;
use barque_proto::control::v1::{GetServiceRequest, GetTaskDefinitionRequest};
use barque_proto::types::v1::Task;
use serde_json::json;
use std::collections::BTreeSet;

/// The `awslogs` options of a container.
struct Configured {
    container: String,
    group: String,
    prefix: Option<String>,
    stream: Option<String>,
}

/// Returns the containers of a task definition that use `awslogs`. An empty `only` selects all of them.
async fn configured(
    channel: &Channel,
    (family, revision): (&str, u32),
    only: &str,
) -> Result<Vec<Configured>, Error> {
    let request = GetTaskDefinitionRequest { task_definition: format!("{family}:{revision}"), stale: false };
    let found =
        TaskDefinitionServiceClient::new(channel.clone()).get_task_definition(request).await?.into_inner();
    let spec = found.task_definition.and_then(|definition| definition.spec).unwrap_or_default();
    let selected = spec.containers.into_iter().filter(|container| only.is_empty() || container.name == only);
    let configured = selected.filter_map(|container| {
        let log = container.log_configuration.filter(|log| log.driver == "awslogs")?;
        let option = |name: &str| log.options.get(name).filter(|value| !value.is_empty()).cloned();
        // The log driver replaces the characters that stream names cannot contain.
        let name = |name: &str| option(name).map(|value| value.replace([':', '*'], "_"));
        let prefix = name("awslogs-stream-prefix");
        let stream = name("awslogs-stream");
        Some(Configured { container: container.name, group: option("awslogs-group")?, prefix, stream })
    });
    Ok(configured.collect())
}

/// Returns the streams of a task that the masters still know.
pub(super) async fn of_task(channel: &Channel, task: &Task, only: &str) -> Result<Vec<Source>, Error> {
    let source = |Configured { container, group, prefix, stream }| {
        let by_prefix = prefix.map(|prefix| format!("{prefix}/{container}/{}", task.id));
        let by_id =
            || task.containers.iter().find(|each| each.name == container).map(|each| each.runtime_id.clone());
        let name = stream.or(by_prefix).or_else(by_id).filter(|name| !name.is_empty())?;
        Some(Source { group, streams: Streams::Named(name) })
    };
    Ok(configured(channel, (&task.family, task.revision), only)
        .await?
        .into_iter()
        .filter_map(source)
        .collect())
}

/// Returns the streams of all tasks, past and future, that log as those of the service's deployments do.
pub(super) async fn of_service(
    channel: &Channel,
    (cluster, service): (&str, &str),
    only: &str,
) -> Result<Vec<Source>, Error> {
    let request = GetServiceRequest { cluster: cluster.into(), service: service.into(), stale: false };
    let view = ServiceServiceClient::new(channel.clone()).get_service(request).await?.into_inner().service;
    let deployments = view.and_then(|view| view.service).unwrap_or_default().deployments;
    let definitions: BTreeSet<_> =
        deployments.iter().map(|each| (each.family.as_str(), each.revision)).collect();
    let mut sources = BTreeSet::new();
    for definition in definitions {
        for Configured { container, group, prefix, stream } in configured(channel, definition, only).await? {
            let by_prefix = prefix.map(|prefix| Streams::Prefix(format!("{prefix}/{container}/")));
            sources.insert(Source {
                group,
                streams: stream.map(Streams::Named).or(by_prefix).unwrap_or(Streams::All),
            });
        }
    }
    // A whole group includes its other sources, whose events would be printed twice.
    let whole = |source: &Source| Source { group: source.group.clone(), streams: Streams::All };
    let is_needed = |source: &&Source| source.streams == Streams::All || !sources.contains(&whole(source));
    Ok(sources.iter().filter(is_needed).cloned().collect())
}

/// Searches the stream names of `group`, or of all groups, for a task that the masters have forgotten. `task` is
/// its ARN, its ID or a prefix of its ID.
pub(super) async fn search(
    invoker: &Invoker,
    group: Option<&str>,
    (task, only): (&str, &str),
) -> Result<Vec<Source>, Error> {
    let task = task.rsplit('/').next().unwrap_or(task);
    let groups = match group {
        Some(group) => vec![json!({"logGroupName": group})],
        None => invoker.list("logs:DescribeLogGroups", json!({}), ("logGroups", "nextToken")).await?,
    };
    let mut sources = Vec::new();
    let mut tasks = BTreeSet::new();
    for group in groups.iter().map(|group| text(&group["logGroupName"])) {
        let input = json!({"logGroupName": group});
        for stream in invoker.list("logs:DescribeLogStreams", input, ("logStreams", "nextToken")).await? {
            let name = text(&stream["logStreamName"]);
            let Some((container, id)) = container_and_task(&name) else { continue };
            if id.starts_with(task) && (only.is_empty() || container == only) {
                tasks.insert(id.to_owned());
                sources.push(Source { group: group.clone(), streams: Streams::Named(name) });
            }
        }
    }
    if tasks.len() > 1 {
        return Err(Error::Input(format!(
            "'{task}' matches the stored logs of several tasks; use a longer prefix"
        )));
    }
    Ok(sources)
}
