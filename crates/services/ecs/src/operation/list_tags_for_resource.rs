//! ListTagsForResource.

use barque_gateway::Caller;
use barque_operations::Consistency;

use super::operation;
use crate::Ecs;
use crate::encode::scalar::tags;
use crate::error::ApiError;
use crate::shapes::{ListTagsForResourceRequest, ListTagsForResourceResponse};

operation!("ListTagsForResource", ["resourceArn"]);

async fn run(
    ecs: &Ecs,
    input: ListTagsForResourceRequest,
    _caller: Caller,
) -> Result<ListTagsForResourceResponse, ApiError> {
    let arn = input.resource_arn.unwrap_or_default();
    let found = ecs.operations.list_tags(&arn, Consistency::Linearizable).await?;
    Ok(ListTagsForResourceResponse { tags: tags(&found, true) })
}
