//! ListServices.

use barque_gateway::Caller;
use barque_model::SchedulingStrategy;
use barque_operations::service::ServiceFilter;
use barque_operations::{Consistency, Page};

use super::operation;
use crate::Ecs;
use crate::decode::launch::filter;
use crate::decode::list::page;
use crate::error::ApiError;
use crate::shapes::{ListServicesRequest, ListServicesResponse};

operation!(
    "ListServices",
    ["cluster", "launchType", "schedulingStrategy", "maxResults", "nextToken", "resourceManagementType",]
);

/// Default page size, which is smaller than that of most ECS lists.
const PAGE_DEFAULT: usize = 10;

async fn run(
    ecs: &Ecs,
    input: ListServicesRequest,
    _caller: Caller,
) -> Result<ListServicesResponse, ApiError> {
    let page = page(input.max_results, input.next_token, PAGE_DEFAULT)?;
    let launch_type = filter(input.launch_type.as_deref());
    let filter = ServiceFilter {
        launch_type: launch_type.unwrap_or_default(),
        scheduling_strategy: input.scheduling_strategy.as_deref().and_then(SchedulingStrategy::parse),
    };
    // No service has an unsupported launch type or ECS-managed resources, but the rest of the request is still
    // validated.
    let matches_nothing = launch_type.is_none() || input.resource_management_type.as_deref() == Some("ECS");
    let page = if matches_nothing { Page { limit: 1, ..page } } else { page };
    let cluster = input.cluster.as_deref();
    let paged = ecs.operations.list_services(cluster, filter, &page, Consistency::Linearizable).await?;
    if matches_nothing {
        return Ok(ListServicesResponse { service_arns: Some(Vec::new()), next_token: None });
    }
    Ok(ListServicesResponse {
        service_arns: Some(paged.items.into_iter().map(|view| view.arn).collect()),
        next_token: paged.next,
    })
}
