//! Eligibility of services for Availability Zone rebalancing (`availabilityZoneRebalancing`).

use crate::attribute::AVAILABILITY_ZONE;
use crate::placement::{PlacementConstraint, PlacementStrategy, SpreadField};
use crate::service::Service;
use crate::status::{DeploymentController, LaunchType, SchedulingStrategy};

/// Returns the reason why ECS does not rebalance such a service, or `None` if it is eligible.
#[must_use]
pub fn ineligibility_reason(
    controller: DeploymentController,
    scheduling_strategy: SchedulingStrategy,
    launch_type: LaunchType,
    maximum_percent: u32,
    constraints: &[PlacementConstraint],
    strategy: &[PlacementStrategy],
) -> Option<&'static str> {
    let is_zone = |first: &PlacementStrategy| matches!(first, PlacementStrategy::Spread(SpreadField::Attribute(name)) if name == AVAILABILITY_ZONE);
    let mentions_zone = |constraint: &PlacementConstraint| matches!(constraint, PlacementConstraint::MemberOf(text) if text.contains(AVAILABILITY_ZONE));
    if controller != DeploymentController::Ecs {
        Some("Availability Zone rebalancing does not support the EXTERNAL deployment controller.")
    } else if scheduling_strategy != SchedulingStrategy::Replica {
        Some("Availability Zone rebalancing does not support the daemon scheduling strategy.")
    } else if launch_type == LaunchType::External {
        Some("Availability Zone rebalancing does not support the EXTERNAL launch type.")
    } else if maximum_percent <= 100 {
        Some("Availability Zone rebalancing needs a maximumPercent above 100.")
    } else if !strategy.first().is_none_or(is_zone) {
        Some(
            "Availability Zone rebalancing needs a placement strategy that begins with a spread over \
             attribute:ecs.availability-zone, or none.",
        )
    } else if constraints.iter().any(mentions_zone) {
        Some("Availability Zone rebalancing does not support placement constraints on Availability Zones.")
    } else {
        None
    }
}

impl Service {
    /// Returns the reason why the service cannot be rebalanced, or `None` if it is eligible.
    #[must_use]
    pub fn rebalancing_ineligibility_reason(&self) -> Option<&'static str> {
        let has_subnets = self.network.as_ref().is_some_and(|network| !network.subnets.is_empty());
        if self.launch_type == LaunchType::Fargate && !has_subnets {
            return Some(
                "Availability Zone rebalancing of a FARGATE service requires subnets in its network \
             configuration.",
            );
        }
        ineligibility_reason(
            self.controller,
            self.scheduling_strategy,
            self.launch_type,
            self.deployment_configuration.maximum_percent,
            &self.placement_constraints,
            &self.placement_strategy,
        )
    }

    /// Returns whether rebalancing is enabled and the service is eligible.
    #[must_use]
    pub fn is_rebalanced(&self) -> bool {
        self.settings.availability_zone_rebalancing && self.rebalancing_ineligibility_reason().is_none()
    }
}
