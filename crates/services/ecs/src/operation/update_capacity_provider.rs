//! UpdateCapacityProvider.

use barque_gateway::Caller;
use barque_model::capacity_provider::ProviderSettings;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::capacity::{scaling, switch};
use crate::encode::capacity::capacity_provider;
use crate::error::ApiError;
use crate::shapes::{UpdateCapacityProviderRequest, UpdateCapacityProviderResponse};

operation!("UpdateCapacityProvider", ["name", "autoScalingGroupProvider"]);

async fn run(
    ecs: &Ecs,
    input: UpdateCapacityProviderRequest,
    caller: Caller,
) -> Result<UpdateCapacityProviderResponse, ApiError> {
    let group = input.auto_scaling_group_provider.unwrap_or_default();
    let caller = principal(caller);
    let name = input.name.unwrap_or_default();
    let change = |current: ProviderSettings| {
        Ok(ProviderSettings {
            scaling: scaling(group.managed_scaling, current.scaling)?,
            termination_protection: switch(
                group.managed_termination_protection.as_deref(),
                current.termination_protection,
            ),
            draining: switch(group.managed_draining.as_deref(), current.draining),
        })
    };
    let view = ecs.operations.update_capacity_provider(&caller, &name, change).await?;
    Ok(UpdateCapacityProviderResponse { capacity_provider: Some(capacity_provider(&view, true)) })
}
