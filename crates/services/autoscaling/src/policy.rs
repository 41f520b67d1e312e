//! Scaling policies: simple, step and target tracking.

pub(crate) mod evaluate;
mod tracking;

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Empty;
use barque_monitoring::alarm;
use barque_scaling::step::{self, AdjustmentType, StepPolicy};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Transaction, View};

use crate::request::{check_room, non_empty, one_of, page, selects, signed, unsigned};
use crate::shapes::{self, PutScalingPolicyType, op};
use crate::stored::{self, Policy, Step, child_id};
use crate::{group, instance};

const SIMPLE: &str = "SimpleScaling";
const STEP: &str = "StepScaling";
const TRACKING: &str = "TargetTrackingScaling";
/// Such a policy is only recorded.
const PREDICTIVE: &str = "PredictiveScaling";
const POLICIES_MAX: usize = 50;
const STEPS_MAX: usize = 20;

impl Policy {
    fn arn(&self, view: &View<'_>) -> String {
        let Self { uuid, group, name, .. } = self;
        crate::arn(view, &format!("scalingPolicy:{uuid}:autoScalingGroupName/{group}:policyName/{name}"))
    }

    /// Returns the adjustments of a simple or step scaling policy.
    fn adjustments(&self) -> Option<StepPolicy> {
        let step =
            |step: &Step| step::Step { lower: step.lower, upper: step.upper, adjustment: step.adjustment };
        Some(StepPolicy {
            adjustment_type: AdjustmentType::parse(&self.adjustment_type)?,
            steps: self.steps.iter().map(step).collect(),
            min_adjustment_magnitude: self.min_adjustment_magnitude.unwrap_or_default(),
        })
    }

    fn describe_alarms(&self, view: &View<'_>) -> Result<Vec<shapes::Alarm>, Error> {
        let alarms = alarm::with_action(view, &self.arn(view))?.into_iter().map(|alarm| alarm.value.name);
        let describe = |name: String| shapes::Alarm {
            alarm_arn: Some(alarm::arn(view.scope(), &name)),
            alarm_name: Some(name),
        };
        Ok(alarms.map(describe).collect())
    }
}

/// Deletes a policy and the alarms that it owns.
pub(crate) fn delete(tx: &mut Transaction<'_>, policy: &Policy) -> Result<(), Error> {
    tracking::delete_alarms(tx, policy)?;
    Ok(tx.delete::<Policy>(&policy.id()).map(drop)?)
}

/// Returns the names of the group and the policy in a request, which may give the policy by its ARN.
fn names<'a>(group: Option<&'a String>, policy: &'a str) -> Result<(&'a str, &'a str), Error> {
    let in_arn = policy.strip_prefix("arn:").and_then(|arn| arn.split_once(":autoScalingGroupName/"));
    let in_arn = in_arn.and_then(|(_, names)| names.split_once(":policyName/"));
    let named = in_arn.or(group.map(|group| (group.as_str(), policy)));
    named.ok_or_else(|| Error::invalid("Specify AutoScalingGroupName, or the ARN of the policy."))
}

fn find(view: &View<'_>, (group, name): (&str, &str)) -> Result<Policy, Error> {
    let policy = stored::get(view, &child_id(&group::find(view, group)?.name, name))?;
    policy.ok_or_else(|| Error::invalid(format!("Policy {} not found", shorten(name))))
}

/// Rejects the members that do not apply to the policy's type, and requires those that define it.
fn check_members(input: &PutScalingPolicyType, kind: &str) -> Result<(), Error> {
    let has_magnitude = input.min_adjustment_magnitude.or(input.min_adjustment_step).is_some();
    let has_steps = input.step_adjustments.as_ref().is_some_and(|steps| !steps.is_empty());
    // Terraform sends zero for the periods that its configuration omits.
    let is_positive = |seconds: Option<i32>| seconds.is_some_and(|seconds| seconds != 0);
    let members: [(&str, bool, &[&str], bool); 9] = [
        (
            "PredictiveScalingConfiguration",
            input.predictive_scaling_configuration.is_some(),
            &[PREDICTIVE],
            true,
        ),
        ("AdjustmentType", input.adjustment_type.is_some(), &[SIMPLE, STEP], true),
        ("Cooldown", is_positive(input.cooldown), &[SIMPLE], false),
        ("EstimatedInstanceWarmup", is_positive(input.estimated_instance_warmup), &[STEP, TRACKING], false),
        ("MetricAggregationType", input.metric_aggregation_type.is_some(), &[STEP], false),
        ("MinAdjustmentMagnitude", has_magnitude, &[SIMPLE, STEP], false),
        ("ScalingAdjustment", input.scaling_adjustment.is_some(), &[SIMPLE], true),
        ("StepAdjustments", has_steps, &[STEP], true),
        ("TargetTrackingConfiguration", input.target_tracking_configuration.is_some(), &[TRACKING], true),
    ];
    for (member, is_set, kinds, is_required) in members {
        match (is_set, kinds.contains(&kind)) {
            (true, false) => {
                return Err(Error::invalid(format!("{member} is not supported for a {kind} policy.")));
            }
            (false, true) if is_required => {
                return Err(Error::invalid(format!("A {kind} policy needs {member}.")));
            }
            _ => {}
        }
    }
    Ok(())
}

fn parse(input: &PutScalingPolicyType) -> Result<Policy, Error> {
    let kind = input.policy_type.as_deref().unwrap_or(SIMPLE);
    one_of("PolicyType", kind, &[SIMPLE, STEP, TRACKING, PREDICTIVE])?;
    check_members(input, kind)?;
    let steps = input.step_adjustments.iter().flatten().map(|step| Step {
        lower: step.metric_interval_lower_bound,
        upper: step.metric_interval_upper_bound,
        adjustment: step.scaling_adjustment,
    });
    let aggregation = input.metric_aggregation_type.as_deref().unwrap_or("Average");
    one_of("MetricAggregationType", aggregation, &["Average", "Maximum", "Minimum"])?;
    let magnitude = input.min_adjustment_magnitude.or(input.min_adjustment_step);
    let policy = Policy {
        group: input.auto_scaling_group_name.clone(),
        name: input.policy_name.clone(),
        r#type: kind.to_owned(),
        is_enabled: input.enabled != Some(false),
        adjustment_type: input.adjustment_type.clone().unwrap_or_default(),
        adjustment: input.scaling_adjustment,
        min_adjustment_magnitude: unsigned("MinAdjustmentMagnitude", magnitude)?,
        cooldown_s: unsigned("Cooldown", input.cooldown)?.filter(|_| kind == SIMPLE),
        steps: steps.collect(),
        aggregation: if kind == STEP { aggregation.to_owned() } else { String::new() },
        warmup_s: unsigned("EstimatedInstanceWarmup", input.estimated_instance_warmup)?
            .filter(|_| kind != SIMPLE),
        tracking: input.target_tracking_configuration.as_ref().map(ToString::to_string).unwrap_or_default(),
        ..Policy::default()
    };
    if [TRACKING, PREDICTIVE].contains(&kind) {
        return Ok(policy);
    }
    let types = ["ChangeInCapacity", "ExactCapacity", "PercentChangeInCapacity"];
    one_of("AdjustmentType", &policy.adjustment_type, &types)?;
    if policy.steps.len() > STEPS_MAX {
        return Err(Error::invalid(format!("A policy can have at most {STEPS_MAX} StepAdjustments.")));
    }
    if let Some(mut adjustments) = policy.adjustments() {
        // The rules for a simple policy are those for a single step.
        let only =
            policy.adjustment.map(|adjustment| step::Step { lower: Some(0.0), upper: None, adjustment });
        adjustments.steps.extend(only);
        adjustments.validate().map_err(|error| Error::invalid(error.to_string()))?;
    }
    Ok(policy)
}

impl Mutation for op::PutScalingPolicy {
    const FIELDS: &'static [&'static str] = &[
        "AdjustmentType",
        "AutoScalingGroupName",
        "Cooldown",
        "Enabled",
        "EstimatedInstanceWarmup",
        "MetricAggregationType",
        "MinAdjustmentMagnitude",
        "MinAdjustmentStep",
        "PolicyName",
        "PolicyType",
        "ScalingAdjustment",
        "StepAdjustments",
        "TargetTrackingConfiguration.CustomizedMetricSpecification.Dimensions",
        "TargetTrackingConfiguration.CustomizedMetricSpecification.MetricName",
        "TargetTrackingConfiguration.CustomizedMetricSpecification.Namespace",
        "TargetTrackingConfiguration.CustomizedMetricSpecification.Period",
        "TargetTrackingConfiguration.CustomizedMetricSpecification.Statistic",
        "TargetTrackingConfiguration.CustomizedMetricSpecification.Unit",
        "TargetTrackingConfiguration.DisableScaleIn",
        "TargetTrackingConfiguration.PredefinedMetricSpecification.PredefinedMetricType=ASGAverageCPUUtilization",
        "TargetTrackingConfiguration.TargetValue",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group::access(view, &input.auto_scaling_group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut policy = parse(input)?;
        group::find_active(tx, &policy.group)?;
        check_room::<Policy>(tx, (&policy.group, &policy.name), (POLICIES_MAX, "scaling policies"))?;
        match stored::get::<Policy>(tx, &policy.id())? {
            Some(old) if (old.r#type == PREDICTIVE) != (policy.r#type == PREDICTIVE) => {
                return Err(Error::invalid("A policy cannot change to or from PredictiveScaling."));
            }
            Some(old) => {
                if old.tracking != policy.tracking {
                    tracking::delete_alarms(tx, &old)?;
                }
                (policy.uuid, policy.consumed) = (old.uuid, old.consumed);
            }
            None => policy.uuid = tx.uuid(),
        }
        tx.put(&policy)?;
        if policy.r#type == TRACKING {
            tracking::put_alarms(tx, &policy)?;
        }
        Ok(Self::Output { alarms: Some(policy.describe_alarms(tx)?), policy_arn: Some(policy.arn(tx)) })
    }
}

impl Mutation for op::DeletePolicy {
    const FIELDS: &'static [&'static str] = &["AutoScalingGroupName", "PolicyName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group::access(view, names(input.auto_scaling_group_name.as_ref(), &input.policy_name)?.0)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let policy = find(tx, names(input.auto_scaling_group_name.as_ref(), &input.policy_name)?)?;
        delete(tx, &policy).map(|()| Empty {})
    }
}

impl Mutation for op::ExecutePolicy {
    const FIELDS: &'static [&'static str] =
        &["AutoScalingGroupName", "BreachThreshold", "HonorCooldown", "MetricValue", "PolicyName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group::access(view, names(input.auto_scaling_group_name.as_ref(), &input.policy_name)?.0)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let policy = find(tx, names(input.auto_scaling_group_name.as_ref(), &input.policy_name)?)?;
        let mut group = group::find_active(tx, &policy.group)?;
        let now_ms = tx.now().0;
        let instances = instance::of_group(tx, &group.name)?;
        let inputs = evaluate::Inputs { group: &group, instances: &instances, now_ms };
        let resize = match (policy.r#type.as_str(), input.metric_value, input.breach_threshold) {
            (SIMPLE, None, None) => {
                group.check_cooldown(input.honor_cooldown, now_ms).map(|()| inputs.simple(&policy))?
            }
            (STEP, Some(value), Some(threshold)) if input.honor_cooldown != Some(true) => {
                inputs.step(&policy, value, threshold)
            }
            _ => {
                return Err(Error::invalid(
                    "Execute a simple scaling policy with at most HonorCooldown, or a step scaling policy with \
                     MetricValue and BreachThreshold.",
                ));
            }
        };
        if let Some(resize) = resize {
            resize.by("a user request").apply(&mut group, now_ms);
            tx.put(&group)?;
        }
        Ok(Empty {})
    }
}

fn describe(view: &View<'_>, policy: &Policy) -> Result<shapes::ScalingPolicy, Error> {
    let steps = policy.steps.iter().map(|step| shapes::StepAdjustment {
        metric_interval_lower_bound: step.lower,
        metric_interval_upper_bound: step.upper,
        scaling_adjustment: step.adjustment,
    });
    Ok(shapes::ScalingPolicy {
        adjustment_type: non_empty(&policy.adjustment_type),
        alarms: Some(policy.describe_alarms(view)?),
        auto_scaling_group_name: Some(policy.group.clone()),
        cooldown: policy.cooldown_s.map(signed),
        enabled: Some(policy.is_enabled),
        estimated_instance_warmup: policy.warmup_s.map(signed),
        metric_aggregation_type: non_empty(&policy.aggregation),
        min_adjustment_magnitude: policy.min_adjustment_magnitude.map(signed),
        policy_arn: Some(policy.arn(view)),
        policy_name: Some(policy.name.clone()),
        policy_type: Some(policy.r#type.clone()),
        scaling_adjustment: policy.adjustment,
        step_adjustments: Some(steps.collect()),
        target_tracking_configuration: serde_json::from_str(&policy.tracking).ok(),
        ..Default::default()
    })
}

impl Query for op::DescribePolicies {
    const FIELDS: &'static [&'static str] =
        &["AutoScalingGroupName", "MaxRecords", "NextToken", "PolicyNames", "PolicyTypes"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = page("policies", input.next_token.as_ref(), input.max_records)?;
        let prefix = stored::prefix(input.auto_scaling_group_name.as_deref());
        let names = input.policy_names.as_ref();
        let (policies, next_token) = page.collect(view.list::<Policy>(&prefix, page.after()), |policy| {
            let is_named = selects(names, &policy.name) || selects(names, &policy.arn(view));
            (is_named && selects(input.policy_types.as_ref(), &policy.r#type))
                .then(|| describe(view, policy))
                .transpose()
        })?;
        Ok(Self::Output { scaling_policies: Some(policies), next_token })
    }
}
