//! ListTasks.

use barque_gateway::Caller;
use barque_model::DesiredStatus;
use barque_operations::task::TaskFilter;
use barque_operations::{Consistency, Page};

use super::operation;
use crate::Ecs;
use crate::decode::launch;
use crate::decode::list::page;
use crate::error::ApiError;
use crate::shapes::{ListTasksRequest, ListTasksResponse};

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
    let non_empty = |text: Option<String>| text.filter(|text| !text.is_empty());
    // The desired status PENDING (as in ECS) and unsupported launch types match no task, but the rest of the
    // request is still validated.
    let launch_type = launch::filter(input.launch_type.as_deref());
    let matches_nothing = input.desired_status.as_deref() == Some("PENDING") || launch_type.is_none();
    let desired_status = input.desired_status.as_deref().and_then(DesiredStatus::parse);
    let filter = TaskFilter {
        service: non_empty(input.service_name),
        family: non_empty(input.family),
        instance: non_empty(input.container_instance),
        desired_status: Some(desired_status.unwrap_or(DesiredStatus::Running)),
        started_by: non_empty(input.started_by),
        launch_type: launch_type.flatten(),
    };
    let page = page(input.max_results, input.next_token, 100)?;
    let page = if matches_nothing { Page { limit: 1, ..page } } else { page };
    let cluster = input.cluster.as_deref();
    let paged = ecs.operations.list_task_arns(cluster, &filter, &page, Consistency::Linearizable).await?;
    if matches_nothing {
        return Ok(ListTasksResponse { task_arns: Some(Vec::new()), next_token: None });
    }
    Ok(ListTasksResponse { task_arns: Some(paged.items), next_token: paged.next })
}
