//! TagResource.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::tag::tags;
use crate::error::ApiError;
use crate::shapes::{TagResourceRequest, TagResourceResponse};

operation!("TagResource", ["resourceArn", "tags"]);

async fn run(ecs: &Ecs, input: TagResourceRequest, caller: Caller) -> Result<TagResourceResponse, ApiError> {
    let arn = input.resource_arn.unwrap_or_default();
    ecs.operations.change_tags(&principal(caller), &arn, tags(input.tags), Vec::new()).await?;
    Ok(TagResourceResponse {})
}
