//! DeleteAttributes.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::attribute::changes;
use crate::encode::attribute::attributes;
use crate::error::ApiError;
use crate::shapes::{DeleteAttributesRequest, DeleteAttributesResponse};

operation!("DeleteAttributes", ["cluster", "attributes"]);

async fn run(
    ecs: &Ecs,
    input: DeleteAttributesRequest,
    caller: Caller,
) -> Result<DeleteAttributesResponse, ApiError> {
    let changes = changes(input.attributes.unwrap_or_default())?;
    let caller = principal(caller);
    let cluster = input.cluster.as_deref();
    let views = ecs.operations.delete_attributes(&caller, cluster, &changes).await?;
    Ok(DeleteAttributesResponse { attributes: Some(attributes(&views)) })
}
