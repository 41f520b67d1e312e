//! CreateCapacityProvider.

use barque_gateway::Caller;
use barque_model::Invalid;
use barque_model::capacity_provider::{ManagedScaling, ProviderSettings};

use super::{operation, principal};
use crate::Ecs;
use crate::decode::capacity::{scaling, switch};
use crate::decode::tag::tags;
use crate::encode::capacity::capacity_provider;
use crate::error::ApiError;
use crate::shapes::{CreateCapacityProviderRequest, CreateCapacityProviderResponse};

operation!("CreateCapacityProvider", ["name", "autoScalingGroupProvider", "tags"]);

async fn run(
    ecs: &Ecs,
    input: CreateCapacityProviderRequest,
    caller: Caller,
) -> Result<CreateCapacityProviderResponse, ApiError> {
    let group = input
        .auto_scaling_group_provider
        .ok_or_else(|| Invalid::parameter("autoScalingGroupProvider is required."))?;
    let settings = ProviderSettings {
        scaling: scaling(group.managed_scaling, ManagedScaling::default())?,
        termination_protection: switch(group.managed_termination_protection.as_deref(), false),
        draining: switch(group.managed_draining.as_deref(), true),
    };
    let caller = principal(caller);
    let name = input.name.unwrap_or_default();
    let group = group.auto_scaling_group_arn.unwrap_or_default();
    let tags = tags(input.tags);
    let view = ecs.operations.create_capacity_provider(&caller, &name, &group, settings, tags).await?;
    Ok(CreateCapacityProviderResponse { capacity_provider: Some(capacity_provider(&view, true)) })
}
