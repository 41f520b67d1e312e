//! ListTaskDefinitions.

use barque_gateway::Caller;
use barque_model::TaskDefinitionStatus;
use barque_operations::Consistency;
use barque_operations::task_definition::TaskDefinitionFilter;

use super::operation;
use crate::Ecs;
use crate::decode::list::page;
use crate::error::ApiError;
use crate::shapes::{ListTaskDefinitionsRequest, ListTaskDefinitionsResponse};

operation!("ListTaskDefinitions", ["familyPrefix", "status", "sort", "maxResults", "nextToken"]);

async fn run(
    ecs: &Ecs,
    input: ListTaskDefinitionsRequest,
    _caller: Caller,
) -> Result<ListTaskDefinitionsResponse, ApiError> {
    let filter = TaskDefinitionFilter {
        family: input.family_prefix.filter(|family| !family.is_empty()),
        status: input.status.as_deref().and_then(TaskDefinitionStatus::parse),
        descending: input.sort.as_deref() == Some("DESC"),
    };
    let page = page(input.max_results, input.next_token, 100)?;
    let paged = ecs.operations.list_task_definitions(&filter, &page, Consistency::Linearizable).await?;
    let arn = |definition: &barque_model::TaskDefinition| ecs.scope().task_definition(&definition.id);
    Ok(ListTaskDefinitionsResponse {
        task_definition_arns: Some(paged.items.iter().map(|definition| arn(definition)).collect()),
        next_token: paged.next,
    })
}
