//! DeleteCapacityProvider.

use super::{operation, principal};
use crate::credentials::Caller;
use crate::error::ApiError;
use crate::service::ecs::Ecs;
use crate::service::ecs::encode::capacity::capacity_provider;
use crate::service::ecs::shapes::{DeleteCapacityProviderRequest, DeleteCapacityProviderResponse};

operation!("DeleteCapacityProvider", ["capacityProvider"]);

async fn run(
    ecs: &Ecs,
    input: DeleteCapacityProviderRequest,
    caller: Caller,
) -> Result<DeleteCapacityProviderResponse, ApiError> {
    let name = input.capacity_provider.unwrap_or_default();
    let view = ecs.operations.delete_capacity_provider(&principal(caller), &name).await?;
    Ok(DeleteCapacityProviderResponse { capacity_provider: Some(capacity_provider(&view, true)) })
}
