//! PutAttributes.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::attribute::changes;
use crate::encode::attribute::attributes;
use crate::error::ApiError;
use crate::shapes::{PutAttributesRequest, PutAttributesResponse};

operation!("PutAttributes", ["cluster", "attributes"]);

async fn run(
    ecs: &Ecs,
    input: PutAttributesRequest,
    caller: Caller,
) -> Result<PutAttributesResponse, ApiError> {
    let changes = changes(input.attributes.unwrap_or_default())?;
    let caller = principal(caller);
    let cluster = input.cluster.as_deref();
    let views = ecs.operations.put_attributes(&caller, cluster, &changes).await?;
    Ok(PutAttributesResponse { attributes: Some(attributes(&views)) })
}
