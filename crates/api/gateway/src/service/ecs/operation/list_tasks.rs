//! ListTasks.

use barque_model::DesiredStatus;
use barque_operations::task::TaskFilter;
use barque_operations::{Consistency, Page};

use super::operation;
use crate::credentials::Caller;
use crate::error::ApiError;
use crate::service::ecs::Ecs;
use crate::service::ecs::decode::launch;
use crate::service::ecs::decode::list::page;
use crate::service::ecs::shapes::{ListTasksRequest, ListTasksResponse};

operation!(
    "ListTasks",
    [
        "cluster",
        "containerInstance",
        "family",
        "serviceName",
        "startedBy",
        "desiredStatus",
        "launchType",
        "maxResults",
        "nextToken",
    ]
);

async fn run(ecs: &Ecs, input: ListTasksRequest, _caller: Caller) -> Result<ListTasksResponse, ApiError> {
    let named = |text: Option<String>| text.filter(|text| !text.is_empty());
    // ECS has the filter PENDING but never a task with that desired status, and launch types that nothing here has: the list
    // is empty, and only the rest of the request is checked.
    let launch_type = launch::filter(input.launch_type.as_deref());
    let never = input.desired_status.as_deref() == Some("PENDING") || launch_type.is_none();
    let desired_status = input.desired_status.as_deref().and_then(DesiredStatus::parse);
    let filter = TaskFilter {
        service: named(input.service_name),
        family: named(input.family),
        instance: named(input.container_instance),
        desired_status: Some(desired_status.unwrap_or(DesiredStatus::Running)),
        started_by: named(input.started_by),
        launch_type: launch_type.flatten(),
    };
    let page = page(input.max_results, input.next_token, 100)?;
    let page = if never { Page { limit: 1, ..page } } else { page };
    let cluster = input.cluster.as_deref();
    let paged = ecs.operations.list_task_arns(cluster, &filter, &page, Consistency::Linearizable).await?;
    if never {
        return Ok(ListTasksResponse { task_arns: Some(Vec::new()), next_token: None });
    }
    Ok(ListTasksResponse { task_arns: Some(paged.items), next_token: paged.next })
}
