//! Quotas and capacity reservations.

use barque_routing::elb::{LoadBalancer, TargetGroup};
use barque_service_kit::{Access, Error, Query, Resource, View};

use super::shapes::{
    DescribeAccountLimitsInput, DescribeAccountLimitsOutput, DescribeCapacityReservationInput,
    DescribeCapacityReservationOutput, Limit, op,
};
use super::{Addressed, action, certificate, condition, paginate, rule};
use crate::balancer::{LISTENERS_MAX, TARGETS_MAX};

const LIMITS: &[(&str, usize)] = &[
    ("application-load-balancers", LoadBalancer::QUOTA as usize),
    ("network-load-balancers", LoadBalancer::QUOTA as usize),
    ("target-groups", TargetGroup::QUOTA as usize),
    ("targets-per-target-group", TARGETS_MAX),
    ("listeners-per-application-load-balancer", LISTENERS_MAX),
    ("listeners-per-network-load-balancer", LISTENERS_MAX),
    ("rules-per-application-load-balancer", rule::RULES_MAX),
    ("condition-values-per-alb-rule", condition::VALUES_MAX),
    ("condition-wildcards-per-alb-rule", condition::WILDCARDS_MAX),
    ("target-groups-per-action-on-application-load-balancer", action::GROUPS_MAX),
    ("target-groups-per-action-on-network-load-balancer", action::GROUPS_MAX),
    ("certificates-per-application-load-balancer", certificate::CERTIFICATES_MAX),
    ("certificates-per-network-load-balancer", certificate::CERTIFICATES_MAX),
];

impl Query for op::DescribeAccountLimits {
    const FIELDS: &'static [&'static str] = &["Marker", "PageSize"];

    fn access(_: &View<'_>, _: &DescribeAccountLimitsInput) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &DescribeAccountLimitsInput) -> Result<DescribeAccountLimitsOutput, Error> {
        let (limits, next_marker) = paginate(
            ("limits", input.marker.as_deref(), input.page_size),
            LIMITS.to_vec(),
            |(name, _)| (*name).to_owned(),
            |(name, max)| Ok(Limit { max: Some(max.to_string()), name: Some((*name).to_owned()) }),
        )?;
        Ok(DescribeAccountLimitsOutput { limits, next_marker })
    }
}

impl Query for op::DescribeCapacityReservation {
    const FIELDS: &'static [&'static str] = &["LoadBalancerArn"];

    fn access(_: &View<'_>, _: &DescribeCapacityReservationInput) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    /// Reports that nothing is reserved, because `ModifyCapacityReservation` is refused.
    fn run(
        view: &View<'_>,
        input: &DescribeCapacityReservationInput,
    ) -> Result<DescribeCapacityReservationOutput, Error> {
        LoadBalancer::find(view, &input.load_balancer_arn)?;
        Ok(DescribeCapacityReservationOutput {
            capacity_reservation_state: Some(Vec::new()),
            ..Default::default()
        })
    }
}
