//! UntagResource.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::error::ApiError;
use crate::shapes::{UntagResourceRequest, UntagResourceResponse};

operation!("UntagResource", ["resourceArn", "tagKeys"]);

async fn run(
    ecs: &Ecs,
    input: UntagResourceRequest,
    caller: Caller,
) -> Result<UntagResourceResponse, ApiError> {
    let arn = input.resource_arn.unwrap_or_default();
    let keys = input.tag_keys.unwrap_or_default();
    ecs.operations.change_tags(&principal(caller), &arn, Vec::new(), keys).await?;
    Ok(UntagResourceResponse {})
}
