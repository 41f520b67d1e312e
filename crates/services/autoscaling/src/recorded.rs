//! The settings of groups and policies that are only recorded.

use crate::group;
use crate::request::one_of;
use crate::shapes::{EnabledMetric, op};
use crate::stored::{Group, Policy, child_id};
use barque_aws_protocol::shape::Empty;
use barque_service_kit::recorded::{Field, RecordedFields, RecordedKind};
use barque_service_kit::{Access, Caller, Error, Mutation, Resource as _, Transaction, View};
use serde_json::json;
use std::collections::BTreeSet;

const NO_PLACEMENT: &str = "The machine driver alone decides where a machine runs.";

pub(crate) static GROUP: RecordedFields = RecordedFields {
    kind: Group::KIND,
    id: |_, group| group["AutoScalingGroupName"].as_str().map(str::to_owned),
    fields: &[
        Field::new("AvailabilityZoneImpairmentPolicy", "No zone is ever marked as impaired."),
        Field::new("CapacityRebalance", "No machine is replaced ahead of an interruption."),
        Field::new("CapacityReservationSpecification", NO_PLACEMENT),
        Field::new(
            "HealthCheckType",
            "An instance is replaced only if its agent is lost or it is marked unhealthy.",
        )
        .default_json(r#""EC2""#),
        Field::new(
            "InstanceMaintenancePolicy",
            "Only the preferences of an instance refresh limit replacements.",
        )
        .default_json(r#"{"MaxHealthyPercentage": -1, "MinHealthyPercentage": -1}"#),
        Field::new("MaxInstanceLifetime", "No instance is replaced because of its age.").default_json("0"),
        Field::new("PlacementGroup", NO_PLACEMENT),
        Field::new("ServiceLinkedRoleARN", "The group acts without a role."),
    ],
    written_by: &["CreateAutoScalingGroup", "UpdateAutoScalingGroup"],
    returned_by: &[("DescribeAutoScalingGroups", "AutoScalingGroups")],
};

pub(crate) static POLICY: RecordedFields = RecordedFields {
    kind: Policy::KIND,
    id: |_, policy| Some(child_id(policy["AutoScalingGroupName"].as_str()?, policy["PolicyName"].as_str()?)),
    fields: &[Field::new(
        "PredictiveScalingConfiguration",
        "Nothing is forecast, and the policy never scales.",
    )],
    written_by: &["PutScalingPolicy"],
    returned_by: &[("DescribePolicies", "ScalingPolicies")],
};

/// The names of a group's enabled metrics, under the name of the group.
pub(crate) const METRICS: RecordedKind =
    RecordedKind { name: "autoscaling:metrics-collection", consequence: "The group publishes no metrics." };

const GRANULARITY: &str = "1Minute";
/// What a request without `Metrics` enables.
const DEFAULT_METRICS: [&str; 8] = [
    "GroupDesiredCapacity",
    "GroupInServiceInstances",
    "GroupMaxSize",
    "GroupMinSize",
    "GroupPendingInstances",
    "GroupStandbyInstances",
    "GroupTerminatingInstances",
    "GroupTotalInstances",
];

fn metric_names(view: &View<'_>, group: &str) -> Result<BTreeSet<String>, Error> {
    Ok(METRICS.get(view, group)?.and_then(|names| serde_json::from_value(names).ok()).unwrap_or_default())
}

pub(crate) fn enabled_metrics(view: &View<'_>, group: &str) -> Result<Vec<EnabledMetric>, Error> {
    let describe = |name| EnabledMetric { metric: Some(name), granularity: Some(GRANULARITY.to_owned()) };
    Ok(metric_names(view, group)?.into_iter().map(describe).collect())
}

fn change_metrics(
    tx: &mut Transaction<'_>,
    group: &str,
    change: impl FnOnce(&mut BTreeSet<String>),
) -> Result<Empty, Error> {
    let mut names = metric_names(tx, &group::find(tx, group)?.name)?;
    change(&mut names);

    if names.is_empty() {
        METRICS.delete(tx, group)?;
    } else {
        METRICS.put(tx, group, &json!(names), Some(Group::key(group)))?;
    }
    Ok(Empty {})
}

impl Mutation for op::EnableMetricsCollection {
    const FIELDS: &'static [&'static str] = &["AutoScalingGroupName", "Granularity", "Metrics"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group::access(view, &input.auto_scaling_group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        one_of("Granularity", &input.granularity, &[GRANULARITY])?;
        let named = input.metrics.clone().filter(|names| !names.is_empty());
        let enabled = named.unwrap_or_else(|| DEFAULT_METRICS.map(str::to_owned).into());

        change_metrics(tx, &input.auto_scaling_group_name, |names| names.extend(enabled))
    }
}

impl Mutation for op::DisableMetricsCollection {
    const FIELDS: &'static [&'static str] = &["AutoScalingGroupName", "Metrics"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group::access(view, &input.auto_scaling_group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let is_kept = |name: &String| !crate::request::selects(input.metrics.as_ref(), name);
        change_metrics(tx, &input.auto_scaling_group_name, |names| names.retain(is_kept))
    }
}
