//! Scaling policies.

mod configuration;
mod metric;
mod tracking;

pub(crate) use configuration::Configuration;

use barque_aws_protocol::shape::Timestamp;
use barque_monitoring::alarm;
use barque_service_kit::recorded::{Field, RecordedFields};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Reference, Resource, Transaction, View};

use crate::selection::{self, DIMENSION, NAMESPACE};
use crate::shapes::{self, PolicyType, code, op};
use crate::stored::{ScalableTarget, ScalingPolicy};
use crate::target;

/// Maximum number of policies per target.
const POLICIES_MAX: usize = 50;

pub(crate) static RECORDED: RecordedFields = RecordedFields {
    kind: ScalingPolicy::KIND,
    id: |_, policy| Some(id(policy["ResourceId"].as_str()?, policy["PolicyName"].as_str()?)),
    fields: &[Field::new(
        "PredictiveScalingPolicyConfiguration",
        "Nothing is forecast, and the policy never scales.",
    )],
    written_by: &["PutScalingPolicy"],
    returned_by: &[("DescribeScalingPolicies", "ScalingPolicies")],
};

impl Resource for ScalingPolicy {
    const KIND: &'static str = "application-autoscaling:scaling-policy";
    const QUOTA: u32 = 20_000;

    fn id(&self) -> String {
        id(&self.resource_id, &self.name)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(ScalableTarget::key(&self.resource_id))]
    }
}

fn id(resource_id: &str, name: &str) -> String {
    selection::prefix(Some(resource_id)) + name
}

impl ScalingPolicy {
    /// Returns the policies of a target.
    pub(crate) fn of(view: &View<'_>, resource_id: &str) -> Result<Vec<Self>, Error> {
        view.list::<Self>(&selection::prefix(Some(resource_id)), None).map(|row| Ok(row?.value)).collect()
    }

    /// Lists the alarms that invoke the policy.
    fn alarms(&self, view: &View<'_>) -> Result<Vec<shapes::Alarm>, Error> {
        let to_shape = |name: &str| shapes::Alarm {
            alarm_arn: alarm::arn(view.scope(), name),
            alarm_name: name.to_owned(),
        };
        Ok(alarm::with_action(view, &self.arn)?.iter().map(|alarm| to_shape(&alarm.name)).collect())
    }

    fn to_shape(&self, view: &View<'_>) -> Result<shapes::ScalingPolicy, Error> {
        let (policy_type, step, tracking) = match self.configuration()? {
            Some(Configuration::Step(step)) => (PolicyType::StepScaling, Some(step), None),
            Some(Configuration::Tracking(tracking)) => {
                (PolicyType::TargetTrackingScaling, None, Some(*tracking))
            }
            None => (PolicyType::PredictiveScaling, None, None),
        };
        Ok(shapes::ScalingPolicy {
            policy_arn: self.arn.clone(),
            policy_name: self.name.clone(),
            service_namespace: NAMESPACE,
            scalable_dimension: DIMENSION,
            resource_id: self.resource_id.clone(),
            policy_type,
            step_scaling_policy_configuration: step,
            target_tracking_scaling_policy_configuration: tracking,
            predictive_scaling_policy_configuration: None,
            alarms: Some(self.alarms(view)?),
            creation_time: Timestamp::from_ms(self.created_at_ms),
        })
    }
}

fn create(tx: &mut Transaction<'_>, resource_id: &str, name: &str) -> ScalingPolicy {
    let uuid = tx.uuid();
    let scope = tx.scope();
    let arn = scope.arn(
        "autoscaling",
        format_args!("scalingPolicy:{uuid}:resource/ecs/{resource_id}:policyName/{name}"),
    );
    let resource_id = resource_id.to_owned();
    let name = name.to_owned();
    ScalingPolicy { resource_id, name, arn, created_at_ms: tx.now().0, ..ScalingPolicy::default() }
}

impl Mutation for op::PutScalingPolicy {
    const FIELDS: &'static [&'static str] = &[
        "ServiceNamespace=ecs",
        "ScalableDimension=ecs:service:DesiredCount",
        "ResourceId",
        "PolicyName",
        "PolicyType",
        "StepScalingPolicyConfiguration",
        "TargetTrackingScalingPolicyConfiguration",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let id = &input.resource_id;
        let mut required = vec![target::access(view, id)?, target::update_service_access(view, id)?];
        if input.target_tracking_scaling_policy_configuration.is_some() {
            let alarms = alarm::arn(view.scope(), &format!("{}*", tracking::alarm_prefix(id)));
            required.push(Access::on(alarms).action("cloudwatch:PutMetricAlarm"));
        }
        Ok(required)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let resource_id = &input.resource_id;
        let name = &input.policy_name;
        let service = target::find(tx, resource_id)?.service(tx)?;
        let service =
            service.ok_or_else(|| Error::invalid(format!("ECS service doesn't exist: {resource_id}")))?;
        let (mut same, others): (Vec<_>, Vec<_>) =
            ScalingPolicy::of(tx, resource_id)?.into_iter().partition(|policy| policy.name == *name);
        if others.len() >= POLICIES_MAX {
            let message = format!("A scalable target can have at most {POLICIES_MAX} scaling policies.");
            return Err(Error::new(code::LIMIT_EXCEEDED, message));
        }
        let is_new = same.is_empty();
        let mut policy = same.pop().unwrap_or_else(|| create(tx, resource_id, name));
        policy.configure(input, is_new)?;
        policy.delete_alarms(tx)?;
        (policy.high_alarm, policy.low_alarm, policy.detects_demand) = Default::default();
        if let Some(Configuration::Tracking(configuration)) = policy.configuration()? {
            tracking::check(&configuration, &service, &others)?;
            policy.create_alarms(tx, &configuration, service.desired_count)?;
        }
        tx.put(&policy)?;
        Ok(Self::Output { alarms: Some(policy.alarms(tx)?), policy_arn: policy.arn })
    }
}

impl Mutation for op::DeleteScalingPolicy {
    const FIELDS: &'static [&'static str] =
        &["ServiceNamespace=ecs", "ScalableDimension=ecs:service:DesiredCount", "ResourceId", "PolicyName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![target::access(view, &input.resource_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let resource_id = &input.resource_id;
        let name = &input.policy_name;
        let policy = tx.get::<ScalingPolicy>(&id(resource_id, name))?.ok_or_else(|| {
            let message =
                format!("No scaling policy named {name} was found for the resource ID {resource_id}.");
            Error::new(code::OBJECT_NOT_FOUND, message)
        })?;
        policy.delete_alarms(tx)?;
        tx.delete::<ScalingPolicy>(&policy.id())?;
        Ok(Self::Output {})
    }
}

impl Query for op::DescribeScalingPolicies {
    const FIELDS: &'static [&'static str] = &[
        "ServiceNamespace=ecs",
        "ScalableDimension=ecs:service:DesiredCount",
        "ResourceId",
        "PolicyNames",
        "MaxResults",
        "NextToken",
    ];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = selection::page("scaling-policies", input.next_token.as_deref(), input.max_results)?;
        let rows = view.list::<ScalingPolicy>(&selection::prefix(input.resource_id.as_deref()), page.after());
        let (policies, next_token) = page.collect(rows, |policy| {
            let is_selected = selection::is_selected(input.policy_names.as_deref(), &policy.name);
            is_selected.then(|| policy.to_shape(view)).transpose()
        })?;
        Ok(Self::Output { scaling_policies: Some(policies), next_token })
    }
}
