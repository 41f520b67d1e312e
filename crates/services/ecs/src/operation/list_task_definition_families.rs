//! ListTaskDefinitionFamilies.

use barque_gateway::Caller;
use barque_operations::Consistency;
use barque_operations::task_definition::FamilyFilter;

use super::operation;
use crate::Ecs;
use crate::decode::list::page;
use crate::error::ApiError;
use crate::shapes::{ListTaskDefinitionFamiliesRequest, ListTaskDefinitionFamiliesResponse};

operation!("ListTaskDefinitionFamilies", ["familyPrefix", "status", "maxResults", "nextToken"]);

async fn run(
    ecs: &Ecs,
    input: ListTaskDefinitionFamiliesRequest,
    _caller: Caller,
) -> Result<ListTaskDefinitionFamiliesResponse, ApiError> {
    let filter = FamilyFilter {
        prefix: input.family_prefix.unwrap_or_default(),
        active: input.status.as_deref().and_then(FamilyFilter::parse_status).flatten(),
    };
    let page = page(input.max_results, input.next_token, 100)?;
    let paged =
        ecs.operations.list_task_definition_families(&filter, &page, Consistency::Linearizable).await?;
    Ok(ListTaskDefinitionFamiliesResponse { families: Some(paged.items), next_token: paged.next })
}
