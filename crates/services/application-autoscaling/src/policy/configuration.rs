//! The configuration of a policy, and its translation into the pure rules.

use barque_monitoring::Trigger;
use barque_scaling::service::{Policy, Rule};
use barque_scaling::step::{AdjustmentType, Step, StepPolicy};
use barque_service_kit::{Code, Error};

use crate::shapes::{
    self, MetricAggregationType, PolicyType, PutScalingPolicyRequest, StepScalingPolicyConfiguration,
    TargetTrackingScalingPolicyConfiguration,
};
use crate::stored::ScalingPolicy;

/// AWS's default cooldown for ECS services.
const DEFAULT_COOLDOWN_S: i32 = 300;
/// Maximum number of step adjustments per policy.
const STEPS_MAX: usize = 20;

pub(crate) enum Configuration {
    Step(StepScalingPolicyConfiguration),
    Tracking(Box<TargetTrackingScalingPolicyConfiguration>),
}

impl ScalingPolicy {
    /// Returns `None` for a predictive policy, whose configuration is only recorded.
    pub(crate) fn configuration(&self) -> Result<Option<Configuration>, Error> {
        if self.step_json.is_empty() && self.tracking_json.is_empty() {
            return Ok(None);
        }

        let parsed = if self.step_json.is_empty() {
            serde_json::from_str(&self.tracking_json).map(Configuration::Tracking)
        } else {
            serde_json::from_str(&self.step_json).map(Configuration::Step)
        };
        parsed.map(Some).map_err(|error| {
            Error::new(Code::Internal, format!("failed to decode the policy {}: {error}", self.arn))
        })
    }

    /// Validates and stores the configuration of a request.
    pub(super) fn configure(&mut self, input: &PutScalingPolicyRequest, is_new: bool) -> Result<(), Error> {
        let step = input.step_scaling_policy_configuration.as_ref();
        let tracking = input.target_tracking_scaling_policy_configuration.as_ref();
        // JSON has no representation for other numbers.
        let steps = step.iter().flat_map(|step| step.step_adjustments.iter().flatten());
        let bounds =
            steps.flat_map(|step| [step.metric_interval_lower_bound, step.metric_interval_upper_bound]);
        if !bounds.flatten().chain(tracking.map(|tracking| tracking.target_value)).all(f64::is_finite) {
            return Err(Error::invalid("The target value and the bounds of steps must be finite."));
        }
        let is_predictive = input.predictive_scaling_policy_configuration.is_some();
        if self.configuration()?.is_none() != is_predictive && !is_new {
            return Err(Error::invalid("A policy cannot change to or from PredictiveScaling."));
        }

        let encoded = match (input.policy_type, step, tracking, is_predictive) {
            (None | Some(PolicyType::PredictiveScaling), None, None, true) => Ok(Default::default()),
            (None | Some(PolicyType::StepScaling), Some(step), None, false) => {
                serde_json::to_string(step).map(|json| (json, String::new()))
            }
            (None | Some(PolicyType::TargetTrackingScaling), None, Some(tracking), false) => {
                serde_json::to_string(tracking).map(|json| (String::new(), json))
            }
            _ => {
                return Err(Error::invalid(
                    "Specify exactly one configuration, which must match PolicyType.",
                ));
            }
        };
        (self.step_json, self.tracking_json) =
            encoded.map_err(|error| Error::new(Code::Internal, error.to_string()))?;
        self.configuration()?.iter().try_for_each(|configuration| configuration.to_policy().map(drop))
    }
}

impl Configuration {
    /// Returns the pure policy, without signals. Fails with a validation error if the configuration is invalid.
    pub(crate) fn to_policy(&self) -> Result<Policy, Error> {
        let (rule, out_s, in_s) = match self {
            Self::Step(step) => (Rule::Step(step_policy(step)?), step.cooldown, step.cooldown),
            Self::Tracking(tracking) if tracking.target_value <= 0.0 => {
                return Err(Error::invalid("TargetValue must be greater than 0."));
            }
            Self::Tracking(tracking) => {
                let can_scale_in = tracking.disable_scale_in != Some(true);
                let rule = Rule::Tracking { target: tracking.target_value, can_scale_in };
                (rule, tracking.scale_out_cooldown, tracking.scale_in_cooldown)
            }
        };
        let cooldown_ms = |seconds: Option<i32>| {
            let seconds = u64::try_from(seconds.unwrap_or(DEFAULT_COOLDOWN_S));
            seconds
                .map(|seconds| seconds * 1000)
                .map_err(|_| Error::invalid("A cooldown cannot be negative."))
        };
        let scale_out_cooldown_ms = cooldown_ms(out_s)?;
        let scale_in_cooldown_ms = cooldown_ms(in_s)?;
        Ok(Policy { rule, scale_out_cooldown_ms, scale_in_cooldown_ms, signals: Vec::new() })
    }

    /// Returns the metric value that the policy takes from a trigger.
    pub(crate) fn value(&self, trigger: &Trigger) -> Option<f64> {
        let Self::Step(step) = self else { return trigger.values.last().copied() };
        let values = trigger.values.iter().copied();
        let aggregate = match step.metric_aggregation_type.unwrap_or(MetricAggregationType::Average) {
            MetricAggregationType::Average => {
                values.reduce(|a, b| a + b).map(|sum| sum / trigger.values.len() as f64)
            }
            MetricAggregationType::Minimum => values.reduce(f64::min),
            MetricAggregationType::Maximum => values.reduce(f64::max),
        };
        // An alarm that fires without data, as after SetAlarmState, selects the step at its threshold.
        Some(aggregate.unwrap_or(trigger.threshold))
    }

    /// Returns whether the policy tracks a metric that exists without tasks, and can therefore scale from zero.
    pub(crate) fn tracks_custom_metric(&self) -> bool {
        matches!(self, Self::Tracking(tracking) if tracking.customized_metric_specification.is_some())
    }
}

fn step_policy(configuration: &StepScalingPolicyConfiguration) -> Result<StepPolicy, Error> {
    let adjustment_type = configuration.adjustment_type.and_then(|name| AdjustmentType::parse(name.as_str()));
    let to_step = |step: &shapes::StepAdjustment| Step {
        lower: step.metric_interval_lower_bound,
        upper: step.metric_interval_upper_bound,
        adjustment: step.scaling_adjustment,
    };
    let policy = StepPolicy {
        adjustment_type: adjustment_type.ok_or_else(|| Error::invalid("AdjustmentType is required."))?,
        steps: configuration.step_adjustments.iter().flatten().map(to_step).collect(),
        min_adjustment_magnitude: u32::try_from(configuration.min_adjustment_magnitude.unwrap_or(0))
            .map_err(|_| Error::invalid("MinAdjustmentMagnitude cannot be negative."))?,
    };
    if policy.steps.len() > STEPS_MAX {
        return Err(Error::invalid(format!("A policy can have at most {STEPS_MAX} step adjustments.")));
    }
    policy.validate().map_err(|error| Error::invalid(error.to_string()))?;
    Ok(policy)
}
