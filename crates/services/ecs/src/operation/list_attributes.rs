//! ListAttributes.

use barque_gateway::Caller;
use barque_operations::Consistency;
use barque_operations::attribute::AttributeFilter;

use super::operation;
use crate::Ecs;
use crate::decode::attribute::target_type;
use crate::decode::list::page;
use crate::encode::attribute::attributes;
use crate::error::ApiError;
use crate::shapes::{ListAttributesRequest, ListAttributesResponse};

operation!(
    "ListAttributes",
    ["cluster", "targetType", "attributeName", "attributeValue", "maxResults", "nextToken"]
);

async fn run(
    ecs: &Ecs,
    input: ListAttributesRequest,
    _caller: Caller,
) -> Result<ListAttributesResponse, ApiError> {
    target_type(input.target_type.as_deref())?;
    let filter = AttributeFilter { name: input.attribute_name, value: input.attribute_value };
    let page = page(input.max_results, input.next_token, 100)?;
    let cluster = input.cluster.as_deref();
    let paged = ecs.operations.list_attributes(cluster, &filter, &page, Consistency::Linearizable).await?;
    Ok(ListAttributesResponse { attributes: Some(attributes(&paged.items)), next_token: paged.next })
}
