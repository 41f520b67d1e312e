//! Capacity providers and strategies.

use barque_model::capacity_provider::{ManagedScaling, StrategyItem};
use barque_model::{ClusterCapacity, Invalid};
use barque_operations::capacity_provider::Capacity;
use barque_operations::{OperationError, Operations};

use super::number;
use crate::service::ecs::shapes;

/// `launchType` and `capacityProviderStrategy` of a call: one of them, or neither.
pub(in crate::service::ecs) fn capacity(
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

/// A strategy.
pub(in crate::service::ecs) fn strategy(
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

/// The capacity providers of a cluster and its default strategy.
pub(in crate::service::ecs) fn of_cluster(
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

/// `managedScaling`: what is absent stays as it is. Without a status it is on, as the settings would mean nothing otherwise.
pub(in crate::service::ecs) fn scaling(
    given: Option<shapes::ManagedScaling>,
    before: ManagedScaling,
) -> Result<ManagedScaling, Invalid> {
    let Some(given) = given else { return Ok(before) };
    let or = |field: &str, value: Option<i32>, before: u32| {
        number::optional(field, value).map(|value| value.unwrap_or(before))
    };
    Ok(ManagedScaling {
        enabled: given.status.as_deref() != Some("DISABLED"),
        target_percent: or("targetCapacity", given.target_capacity, before.target_percent)?,
        step_min: or("minimumScalingStepSize", given.minimum_scaling_step_size, before.step_min)?,
        step_max: or("maximumScalingStepSize", given.maximum_scaling_step_size, before.step_max)?,
        warmup_s: or("instanceWarmupPeriod", given.instance_warmup_period, before.warmup_s)?,
    })
}

/// `ENABLED` or `DISABLED`; what is absent stays as it is.
pub(in crate::service::ecs) fn switch(given: Option<&str>, before: bool) -> bool {
    given.map_or(before, |given| given == "ENABLED")
}
