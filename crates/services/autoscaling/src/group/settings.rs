//! Creates and updates groups.

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Empty;
use barque_model::{Attribute, attribute, fargate};
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};
use std::collections::{BTreeMap, BTreeSet};

use super::{check_sizes, find_active, managing_provider, permission, tag};
use crate::request::{one_of, unsigned};
use crate::shapes::{code, op};
use crate::source::Requested;
use crate::stored::Group;
use crate::{hook, refresh};

const COOLDOWN_DEFAULT_S: u32 = 300;
const ZONES_MAX: usize = 32;
const TERMINATION_POLICIES: [&str; 5] =
    ["Default", "NewestInstance", "OldestInstance", "OldestLaunchConfiguration", "OldestLaunchTemplate"];

/// The members that both requests have.
struct Settings<'a> {
    source: Requested<'a>,
    min: Option<i32>,
    max: Option<i32>,
    desired: Option<i32>,
    cooldown_s: Option<i32>,
    grace_period_s: Option<i32>,
    warmup_s: Option<i32>,
    zones: &'a [String],
    subnets: Option<&'a str>,
    termination_policies: &'a [String],
    protects_new_instances: Option<bool>,
}

macro_rules! settings {
    ($input:ident) => {
        Settings {
            source: Requested {
                template: $input.launch_template.as_ref(),
                configuration: $input.launch_configuration_name.as_ref(),
                mixed_instances: $input.mixed_instances_policy.as_ref(),
            },
            min: $input.min_size.into(),
            max: $input.max_size.into(),
            desired: $input.desired_capacity,
            cooldown_s: $input.default_cooldown,
            grace_period_s: $input.health_check_grace_period,
            warmup_s: $input.default_instance_warmup,
            zones: $input.availability_zones.as_deref().unwrap_or_default(),
            subnets: $input.vpc_zone_identifier.as_deref().filter(|list| !list.is_empty()),
            termination_policies: $input.termination_policies.as_deref().unwrap_or_default(),
            protects_new_instances: $input.new_instances_protected_from_scale_in,
        }
    };
}

/// Returns the given fields followed by those of [`Settings`].
macro_rules! with_settings_fields {
    ($($field:literal),*) => {
        &[
            $($field,)*
            "AutoScalingGroupName",
            "AvailabilityZoneDistribution.CapacityDistributionStrategy=balanced-best-effort",
            "AvailabilityZones",
            "DefaultCooldown",
            "DefaultInstanceWarmup",
            "DeletionProtection=none",
            "DesiredCapacity",
            "DesiredCapacityType=units",
            "HealthCheckGracePeriod",
            "LaunchConfigurationName",
            "LaunchTemplate",
            "MaxSize",
            "MinSize",
            "MixedInstancesPolicy.InstancesDistribution",
            "MixedInstancesPolicy.LaunchTemplate.LaunchTemplateSpecification",
            "MixedInstancesPolicy.LaunchTemplate.Overrides.ImageId",
            "MixedInstancesPolicy.LaunchTemplate.Overrides.InstanceRequirements",
            "MixedInstancesPolicy.LaunchTemplate.Overrides.InstanceType",
            "MixedInstancesPolicy.LaunchTemplate.Overrides.WeightedCapacity",
            "NewInstancesProtectedFromScaleIn",
            "TerminationPolicies",
            "VPCZoneIdentifier",
        ]
    };
}

impl Settings<'_> {
    fn access(&self, view: &View<'_>, mut group: Access) -> Result<Vec<Access>, Error> {
        for (key, size) in [("autoscaling:MinSize", self.min), ("autoscaling:MaxSize", self.max)] {
            group = size.into_iter().fold(group, |access, size| access.key(key, size));
        }
        Ok([group].into_iter().chain(self.source.access(view)?).collect())
    }

    fn apply(&self, view: &View<'_>, group: &mut Group) -> Result<(), Error> {
        if let Some(source) = self.source.find(view)? {
            group.source = Some(source);
        }
        group.min = unsigned("MinSize", self.min)?.unwrap_or(group.min);
        group.max = unsigned("MaxSize", self.max)?.unwrap_or(group.max);
        let desired = unsigned("DesiredCapacity", self.desired)?;
        check_sizes(Some(group.min), Some(group.max), desired)?;
        group.resize(desired.unwrap_or(group.desired), "a user request", view.now().0);
        group.cooldown_s = unsigned("DefaultCooldown", self.cooldown_s)?.unwrap_or(group.cooldown_s);
        group.grace_period_s =
            unsigned("HealthCheckGracePeriod", self.grace_period_s)?.unwrap_or(group.grace_period_s);
        group.warmup_s = match self.warmup_s {
            Some(-1) => None,
            other => unsigned("DefaultInstanceWarmup", other)?.or(group.warmup_s),
        };
        group.protects_new_instances = self.protects_new_instances.unwrap_or(group.protects_new_instances);
        if self.termination_policies.len() > TERMINATION_POLICIES.len() {
            return Err(Error::invalid("TerminationPolicies cannot repeat a policy."));
        }
        for policy in self.termination_policies {
            one_of("TerminationPolicies", policy, &TERMINATION_POLICIES)?;
            group.termination_policies = self.termination_policies.to_vec();
        }
        self.place(view, group)
    }

    /// Sets the zones and subnets.
    fn place(&self, view: &View<'_>, group: &mut Group) -> Result<(), Error> {
        let requested = BTreeSet::from_iter(self.zones.iter().cloned());
        if let Some(list) = self.subnets {
            group.subnets = subnets(view, list)?;
        }
        let of_subnets = BTreeSet::from_iter(group.subnets.values().cloned());
        if !requested.is_empty() && !of_subnets.is_empty() && requested != of_subnets {
            return Err(Error::invalid(
                "The availability zones of the specified subnets and the group do not match.",
            ));
        }
        if let Some(zone) = requested.iter().take(ZONES_MAX).find(|zone| !is_zone(view, zone)) {
            return Err(Error::invalid(format!("The availability zone '{}' does not exist.", shorten(zone))));
        }
        if !requested.is_empty() || !of_subnets.is_empty() {
            group.zones = requested.union(&of_subnets).cloned().collect();
        }
        if !(1..=ZONES_MAX).contains(&group.zones.len()) {
            return Err(Error::invalid(format!(
                "Specify 1 to {ZONES_MAX} AvailabilityZones, or a VPCZoneIdentifier."
            )));
        }
        Ok(())
    }
}

/// Returns the zone of each subnet in a comma-separated list.
fn subnets(view: &View<'_>, list: &str) -> Result<BTreeMap<String, String>, Error> {
    let mut zones = BTreeMap::new();
    let mut vpcs = BTreeSet::new();
    for id in list.split(',').map(str::trim) {
        let subnet = id.parse().ok().and_then(|id| view.network().subnet(id));
        let subnet = subnet
            .ok_or_else(|| Error::invalid(format!("The subnet ID '{}' does not exist", shorten(id))))?;
        zones.insert(id.to_owned(), subnet.zone.clone());
        vpcs.insert(subnet.vpc);
    }
    if vpcs.len() > 1 {
        return Err(Error::invalid("All subnets of a group must belong to the same VPC."));
    }
    Ok(zones)
}

/// Returns whether a zone has a subnet or a name that AWS could give to a zone of the region.
fn is_zone(view: &View<'_>, zone: &str) -> bool {
    let letter = zone.strip_prefix(&view.scope().region).map(str::as_bytes);
    matches!(letter, Some([b'a'..=b'z'])) || view.network().all_subnets().any(|subnet| subnet.zone == zone)
}

/// The name becomes the value of an attribute, a part of ARNs and an argument of drivers.
fn check_name(name: &str) -> Result<(), Error> {
    let attribute = Attribute { name: attribute::INSTANCE_GROUP.into(), value: Some(name.to_owned()) };
    let is_valid =
        attribute.validate().is_ok() && !name.contains([':', '/', '\\']) && !name.starts_with(['.', '-']);
    if !is_valid || fargate::is_group(name) {
        return Err(Error::invalid(
            "AutoScalingGroupName must have at most 128 letters, digits, inner spaces and the characters - _ . @, \
             and must not begin with a period, a hyphen or FARGATE-.",
        ));
    }
    Ok(())
}

impl Mutation for op::CreateAutoScalingGroup {
    const FIELDS: &'static [&'static str] = with_settings_fields!(
        "LifecycleHookSpecificationList.DefaultResult",
        "LifecycleHookSpecificationList.HeartbeatTimeout",
        "LifecycleHookSpecificationList.LifecycleHookName",
        "LifecycleHookSpecificationList.LifecycleTransition",
        "LifecycleHookSpecificationList.NotificationMetadata",
        "LifecycleHookSpecificationList.NotificationTargetARN",
        "LifecycleHookSpecificationList.RoleARN",
        "Tags"
    );

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = Vec::from_iter(input.tags.iter().flatten().map(tag::parse));
        let own = permission(view, &input.auto_scaling_group_name)?.request_tags(&tags);
        let hooks = input.lifecycle_hook_specification_list.iter().flatten();

        let mut required = settings!(input).access(view, own)?;
        required.extend(hooks.filter_map(|each| hook::pass_role(view, each.role_arn.as_ref())));
        Ok(required)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let name = &input.auto_scaling_group_name;
        check_name(name)?;
        let has_fleet = managing_provider(tx, name).is_some_and(|provider| provider.fleet.size > 0);
        if tx.get::<Group>(name)?.is_some() || has_fleet {
            let message = format!("A group already exists with the name {name}");
            return Err(Error::new(code::ALREADY_EXISTS_FAULT, message));
        }
        let mut group = Group {
            name: name.clone(),
            uuid: tx.uuid(),
            created_at_ms: tx.now().0,
            cooldown_s: COOLDOWN_DEFAULT_S,
            termination_policies: vec!["Default".to_owned()],
            ..Group::default()
        };
        settings!(input).apply(tx, &mut group)?;
        if group.source.is_none() {
            return Err(crate::source::not_exactly_one());
        }
        tx.put(&group)?;
        tag::add(tx, group, input.tags.as_deref().unwrap_or_default())?;
        for each in input.lifecycle_hook_specification_list.iter().flatten() {
            hook::put(tx, name, &hook::Request::of_specification(each))?;
        }
        Ok(Empty {})
    }
}

impl Mutation for op::UpdateAutoScalingGroup {
    const FIELDS: &'static [&'static str] = with_settings_fields!();

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        settings!(input).access(view, permission(view, &input.auto_scaling_group_name)?)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let mut group = find_active(tx, &input.auto_scaling_group_name)?;
        let source = group.source.clone();
        settings!(input).apply(tx, &mut group)?;
        if group.source != source
            && refresh::active(tx, &group)?.is_some_and(|refresh| refresh.source.is_some())
        {
            // Terraform recognizes this message, and cancels the refresh.
            return Err(Error::invalid(
                "An active instance refresh with a desired configuration exists. All configuration options derived \
                 from the desired configuration are not available for update while the instance refresh is active.",
            ));
        }
        tx.put(&group)?;
        Ok(Empty {})
    }
}
