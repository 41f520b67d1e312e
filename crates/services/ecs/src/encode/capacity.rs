//! Encodes capacity providers and strategies.

use barque_model::capacity_provider::StrategyItem;
use barque_model::fargate;
use barque_operations::capacity_provider::CapacityProviderView;

use super::scalar::{count, tags};
use crate::shapes;

pub(crate) fn capacity_provider(view: &CapacityProviderView, include_tags: bool) -> shapes::CapacityProvider {
    let provider = &view.provider;
    let settings = &view.provider.settings;
    let scaling = settings.scaling;
    if fargate::is_provider(&provider.name) {
        return shapes::CapacityProvider {
            capacity_provider_arn: Some(view.arn.clone()),
            name: Some(provider.name.to_string()),
            status: Some("ACTIVE".to_owned()),
            r#type: Some(provider.name.to_string()),
            tags: Some(Vec::new()),
            ..Default::default()
        };
    }
    // Changes complete before the call returns. Terraform waits for UPDATE_COMPLETE after an update.
    let is_updated = provider.version > provider.predecessor_version + 1;
    let (status, update_status) = match (view.is_deleted, is_updated) {
        (true, _) => ("INACTIVE", "DELETE_COMPLETE"),
        (false, false) => ("ACTIVE", "CREATE_COMPLETE"),
        (false, true) => ("ACTIVE", "UPDATE_COMPLETE"),
    };
    shapes::CapacityProvider {
        capacity_provider_arn: Some(view.arn.clone()),
        name: Some(provider.name.to_string()),
        status: Some(status.to_owned()),
        r#type: Some("EC2_AUTOSCALING".to_owned()),
        update_status: Some(update_status.to_owned()),
        auto_scaling_group_provider: Some(shapes::AutoScalingGroupProvider {
            auto_scaling_group_arn: Some(provider.group.clone()),
            managed_scaling: Some(shapes::ManagedScaling {
                status: Some(switch(scaling.enabled)),
                target_capacity: count(scaling.target_percent),
                minimum_scaling_step_size: count(scaling.step_min),
                maximum_scaling_step_size: count(scaling.step_max),
                instance_warmup_period: count(scaling.warmup_s),
            }),
            managed_termination_protection: Some(switch(settings.termination_protection)),
            managed_draining: Some(switch(settings.draining)),
        }),
        tags: Some(tags(&provider.tags, include_tags).unwrap_or_default()),
        ..Default::default()
    }
}

fn switch(on: bool) -> String {
    if on { "ENABLED".to_owned() } else { "DISABLED".to_owned() }
}

pub(crate) fn strategy(strategy: &[StrategyItem]) -> Vec<shapes::CapacityProviderStrategyItem> {
    let item = |item: &StrategyItem| shapes::CapacityProviderStrategyItem {
        capacity_provider: Some(item.provider.to_string()),
        base: count(item.base),
        weight: count(item.weight),
    };
    strategy.iter().map(item).collect()
}
