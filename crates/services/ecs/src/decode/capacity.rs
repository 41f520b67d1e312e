//! Decodes capacity providers and strategies.

use barque_model::capacity_provider::{ManagedScaling, StrategyItem};
use barque_model::{ClusterCapacity, Invalid};
use barque_operations::capacity_provider::Capacity;
use barque_operations::{OperationError, Operations};

use super::number;
use crate::shapes;

/// Decodes `launchType` and `capacityProviderStrategy`, which are mutually exclusive.
pub(crate) fn capacity(
    operations: &Operations,
    launch_type: Option<&str>,
    strategy: Option<Vec<shapes::CapacityProviderStrategyItem>>,
) -> Result<Capacity, OperationError> {
    match (launch_type, strategy.filter(|items| !items.is_empty())) {
        (Some(_), Some(_)) => Err(OperationError::invalid(
            "Specifying both a launch type and capacity provider strategy is not supported. Remove one and try again.",
        )),
        (Some(_), None) => Ok(Capacity::AnyInstance),
        (None, Some(items)) => Ok(Capacity::Strategy(self::strategy(operations, items)?)),
        (None, None) => Ok(Capacity::ClusterDefault),
    }
}

/// Decodes a capacity provider strategy.
pub(crate) fn strategy(
    operations: &Operations,
    items: Vec<shapes::CapacityProviderStrategyItem>,
) -> Result<Vec<StrategyItem>, OperationError> {
    let item = |item: shapes::CapacityProviderStrategyItem| {
        Ok(StrategyItem {
            provider: operations.provider_name(&item.capacity_provider.unwrap_or_default())?,
            base: number::unsigned("base", item.base.unwrap_or_default())?,
            weight: number::unsigned("weight", item.weight.unwrap_or_default())?,
        })
    };
    items.into_iter().map(item).collect()
}

/// Decodes a cluster's capacity providers and default strategy.
pub(crate) fn cluster_capacity(
    operations: &Operations,
    providers: Option<Vec<String>>,
    default_strategy: Option<Vec<shapes::CapacityProviderStrategyItem>>,
) -> Result<ClusterCapacity, OperationError> {
    let mut capacity = ClusterCapacity {
        providers: Vec::new(),
        default_strategy: strategy(operations, default_strategy.unwrap_or_default())?,
    };
    for text in providers.unwrap_or_default() {
        let name = operations.provider_name(&text)?;
        if !capacity.providers.contains(&name) {
            capacity.providers.push(name);
        }
    }
    Ok(capacity)
}

/// Applies `managedScaling` to the current settings, keeping omitted values. An omitted status enables
/// scaling, because the other settings would otherwise have no effect.
pub(crate) fn scaling(
    input: Option<shapes::ManagedScaling>,
    current: ManagedScaling,
) -> Result<ManagedScaling, Invalid> {
    let Some(input) = input else { return Ok(current) };
    let or_current = |field: &str, value: Option<i32>, current: u32| {
        number::optional(field, value).map(|value| value.unwrap_or(current))
    };
    Ok(ManagedScaling {
        enabled: input.status.as_deref() != Some("DISABLED"),
        target_percent: or_current("targetCapacity", input.target_capacity, current.target_percent)?,
        step_min: or_current("minimumScalingStepSize", input.minimum_scaling_step_size, current.step_min)?,
        step_max: or_current("maximumScalingStepSize", input.maximum_scaling_step_size, current.step_max)?,
        warmup_s: or_current("instanceWarmupPeriod", input.instance_warmup_period, current.warmup_s)?,
    })
}

/// Decodes `ENABLED` or `DISABLED`, keeping the current value if the field is omitted.
pub(crate) fn switch(input: Option<&str>, current: bool) -> bool {
    input.map_or(current, |input| input == "ENABLED")
}
