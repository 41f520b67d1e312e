//! PutAttributes.

use super::{operation, principal};
use crate::credentials::Caller;
use crate::error::ApiError;
use crate::service::ecs::Ecs;
use crate::service::ecs::decode::attribute::changes;
use crate::service::ecs::encode::attribute::attributes;
use crate::service::ecs::shapes::{PutAttributesRequest, PutAttributesResponse};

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
