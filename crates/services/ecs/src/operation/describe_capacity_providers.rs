//! DescribeCapacityProviders.

use barque_gateway::Caller;
use barque_operations::Consistency;

use super::operation;
use crate::Ecs;
use crate::decode::list::short_page;
use crate::decode::tag::includes;
use crate::encode::capacity::capacity_provider;
use crate::encode::scalar::failures;
use crate::error::ApiError;
use crate::shapes::{DescribeCapacityProvidersRequest, DescribeCapacityProvidersResponse};

operation!(
    "DescribeCapacityProviders",
    ["capacityProviders", "cluster", "include", "maxResults", "nextToken"]
);

async fn run(
    ecs: &Ecs,
    input: DescribeCapacityProvidersRequest,
    _caller: Caller,
) -> Result<DescribeCapacityProvidersResponse, ApiError> {
    let tags = includes(input.include.as_ref(), "TAGS");
    let cluster = input.cluster.as_deref();
    if let Some(names) = input.capacity_providers.filter(|names| !names.is_empty()) {
        let described =
            ecs.operations.describe_capacity_providers(cluster, &names, Consistency::Linearizable).await?;
        return Ok(DescribeCapacityProvidersResponse {
            capacity_providers: Some(
                described.found.iter().map(|view| capacity_provider(view, tags)).collect(),
            ),
            failures: failures(described.failures),
            next_token: None,
        });
    }
    let page = short_page(input.max_results, input.next_token)?;
    let paged = ecs.operations.list_capacity_providers(cluster, &page, Consistency::Linearizable).await?;
    Ok(DescribeCapacityProvidersResponse {
        capacity_providers: Some(paged.items.iter().map(|view| capacity_provider(view, tags)).collect()),
        failures: failures(Vec::new()),
        next_token: paged.next,
    })
}
