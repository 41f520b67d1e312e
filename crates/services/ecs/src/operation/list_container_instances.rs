//! ListContainerInstances.

use barque_gateway::Caller;
use barque_model::InstanceStatus;
use barque_operations::Consistency;
use barque_operations::instance::InstanceFilter;

use super::operation;
use crate::Ecs;
use crate::decode::list::page;
use crate::error::ApiError;
use crate::shapes::{ListContainerInstancesRequest, ListContainerInstancesResponse};

operation!("ListContainerInstances", ["cluster", "filter", "status", "maxResults", "nextToken"]);

async fn run(
    ecs: &Ecs,
    input: ListContainerInstancesRequest,
    _caller: Caller,
) -> Result<ListContainerInstancesResponse, ApiError> {
    let status = input.status.as_deref().and_then(InstanceStatus::parse);
    let filter = InstanceFilter { filter: input.filter, status, excludes_fargate: true };
    let page = page(input.max_results, input.next_token, 100)?;
    let cluster = input.cluster.as_deref();
    let paged = ecs.operations.list_instances(cluster, &filter, &page, Consistency::Linearizable).await?;
    // Registration and deregistration are atomic, so no instance has one of ECS's transitional statuses.
    if input.status.is_some() && status.is_none() {
        return Ok(ListContainerInstancesResponse {
            container_instance_arns: Some(Vec::new()),
            next_token: None,
        });
    }
    Ok(ListContainerInstancesResponse {
        container_instance_arns: Some(paged.items.into_iter().map(|view| view.arn).collect()),
        next_token: paged.next,
    })
}
