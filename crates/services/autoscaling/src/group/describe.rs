//! Describes groups.

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::tags::Tag;
use barque_service_kit::{Access, Error, Query, Stored, View};

use super::tag;
use crate::request::{page, selects, signed};
use crate::shapes::{
    AutoScalingGroup, AvailabilityZoneDistribution, CapacityDistributionStrategy, Filter, SuspendedProcess,
    op,
};
use crate::stored::Group;
use crate::{instance, source};

fn describe(
    view: &View<'_>,
    group: &Stored<Group>,
    includes_instances: bool,
) -> Result<AutoScalingGroup, Error> {
    let (launch_template, launch_configuration_name) = source::describe(group.source.as_ref());
    let mixed_instances_policy = source::mixed_instances(group.source.as_ref());
    let instances = includes_instances.then(|| instance::of_group(view, &group.name)).transpose()?;
    let suspended = group.suspended.iter().map(|process| SuspendedProcess {
        process_name: Some(process.clone()),
        suspension_reason: Some("Suspended by a user request".to_owned()),
    });
    Ok(AutoScalingGroup {
        auto_scaling_group_arn: Some(group.arn(view)),
        auto_scaling_group_name: group.name.clone(),
        availability_zone_distribution: Some(AvailabilityZoneDistribution {
            capacity_distribution_strategy: Some(CapacityDistributionStrategy::BalancedBestEffort),
        }),
        availability_zones: group.zones.clone(),
        created_time: Timestamp::from_ms(group.created_at_ms),
        default_cooldown: signed(group.cooldown_s),
        default_instance_warmup: group.warmup_s.map(signed),
        desired_capacity: signed(group.desired),
        enabled_metrics: Some(crate::recorded::enabled_metrics(view, &group.name)?),
        health_check_grace_period: Some(signed(group.grace_period_s)),
        health_check_type: "EC2".to_owned(),
        instances: instances.map(|instances| instances.iter().map(instance::describe).collect()),
        launch_configuration_name,
        launch_template: launch_template.filter(|_| mixed_instances_policy.is_none()),
        load_balancer_names: Some(Vec::new()),
        max_size: signed(group.max),
        min_size: signed(group.min),
        mixed_instances_policy,
        new_instances_protected_from_scale_in: Some(group.protects_new_instances),
        status: group.is_deleting.then(|| "Delete in progress".to_owned()),
        suspended_processes: Some(suspended.collect()),
        tags: Some(tag::describe(group)),
        target_group_ar_ns: Some(Vec::new()),
        termination_policies: Some(group.termination_policies.clone()),
        traffic_sources: Some(Vec::new()),
        vpc_zone_identifier: Some(Vec::from_iter(group.subnets.keys().cloned()).join(",")),
        ..Default::default()
    })
}

fn matches(tags: &[Tag], filter: &Filter) -> Result<bool, Error> {
    let name = filter.name.as_deref().unwrap_or_default();
    let values = filter.values.as_ref();
    Ok(match (name, name.strip_prefix("tag:")) {
        (_, Some(key)) => tags.iter().any(|tag| tag.key == key && selects(values, &tag.value)),
        ("tag-key", _) => tags.iter().any(|tag| selects(values, &tag.key)),
        ("tag-value", _) => tags.iter().any(|tag| selects(values, &tag.value)),
        _ => return Err(Error::invalid(format!("The filter '{}' is not supported.", shorten(name)))),
    })
}

impl Query for op::DescribeAutoScalingGroups {
    const FIELDS: &'static [&'static str] =
        &["AutoScalingGroupNames", "Filters", "IncludeInstances", "MaxRecords", "NextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let filters = input.filters.as_deref().unwrap_or_default();
        filters.iter().try_for_each(|filter| matches(&[], filter).map(drop))?;
        let page = page("groups", input.next_token.as_ref(), input.max_records)?;
        let (auto_scaling_groups, next_token) =
            page.collect(view.list::<Group>("", page.after()), |group| {
                let is_selected = selects(input.auto_scaling_group_names.as_ref(), &group.name)
                    && filters.iter().all(|filter| matches(&group.tags, filter).unwrap_or_default());
                is_selected.then(|| describe(view, group, input.include_instances != Some(false))).transpose()
            })?;
        Ok(Self::Output { auto_scaling_groups, next_token })
    }
}
