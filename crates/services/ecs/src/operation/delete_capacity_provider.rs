//! DeleteCapacityProvider.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::encode::capacity::capacity_provider;
use crate::error::ApiError;
use crate::shapes::{DeleteCapacityProviderRequest, DeleteCapacityProviderResponse};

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
