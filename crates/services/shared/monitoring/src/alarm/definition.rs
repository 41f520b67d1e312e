//! The configuration of an alarm.

use barque_model::Arn;
use barque_scaling::alarm::{Comparison, Condition, MissingData};
use barque_service_kit::Error;
use serde_json::{Value, json};

use super::Class;
use crate::math::Plan;
use crate::stored::{Alarm, MetricQuery, MetricStat};

const NAME_LENGTH_MAX: usize = 255;
/// Maximum number of metrics, and of expressions, in one alarm.
const QUERIES_MAX: usize = 10;
const LABEL_BYTES_MAX: usize = 1024;
const HOUR_S: u64 = 3600;
const DAY_S: u64 = 24 * HOUR_S;

/// What a metric alarm evaluates.
#[derive(Debug)]
pub struct Definition {
    /// The queries. Exactly one is returned, and it yields one series.
    pub plan: Plan,
    /// The condition on that series.
    pub condition: Condition,
}

impl Definition {
    /// Parses the configuration of a metric alarm.
    ///
    /// # Errors
    ///
    /// Returns a validation error if it is invalid.
    pub fn of(alarm: &Alarm) -> Result<Self, Error> {
        // These checks come first, because they bound the cost of planning.
        let expressions = alarm.metrics.iter().filter(|query| query.metric_stat.is_none()).count();
        require(
            expressions.max(alarm.metrics.len() - expressions) <= QUERIES_MAX,
            "An alarm needs 1 to 10 metrics, and can have 10 expressions.",
        )?;
        require(
            alarm.metrics.iter().all(|query| query.label.len() <= LABEL_BYTES_MAX),
            "A label can have at most 1,024 bytes.",
        )?;
        let plan = Plan::new(queries(alarm))?;
        let period_s = alarm.period_s();
        let results: Vec<_> = plan.evaluate(0..0, &[])?.iter().map(|(_, series)| series.len()).collect();
        let span_s = u64::from(alarm.evaluation_periods) * u64::from(period_s);
        let span_s_max = if u64::from(period_s) < HOUR_S { DAY_S } else { 7 * DAY_S };
        let has_one_period = plan.metrics().all(|(stat, _)| stat.period_s == period_s)
            && alarm.metrics.iter().all(|query| [0, period_s].contains(&query.period_s));
        require(alarm.metric.is_none() || alarm.metrics.is_empty(), "Set either MetricName or Metrics.")?;
        require(plan.metrics().next().is_some(), "An alarm needs at least one metric.")?;
        require(
            results == [1],
            "Exactly one element of the metrics list should return data, as one time series.",
        )?;
        require(has_one_period, "All metrics in the list should have the same period.")?;
        require(period_s >= 10, "Period must be 10, 20, 30 or a multiple of 60.")?;
        require(
            (1..=span_s_max).contains(&span_s),
            "EvaluationPeriods * Period must be positive and at most one day, or seven days for periods of at least \
             an hour.",
        )?;
        Ok(Self { plan, condition: condition(alarm)? })
    }
}

fn queries(alarm: &Alarm) -> Vec<MetricQuery> {
    if alarm.metric.is_none() {
        return alarm.metrics.clone();
    }
    let id = "m1".to_owned();
    let metric_stat = alarm.metric.clone();
    vec![MetricQuery { id, metric_stat, return_data: true, ..MetricQuery::default() }]
}

fn condition(alarm: &Alarm) -> Result<Condition, Error> {
    let periods = alarm.evaluation_periods as usize;
    let needed = alarm.datapoints_to_alarm as usize;
    require(needed <= periods, "DatapointsToAlarm must be less than or equal to EvaluationPeriods.")?;
    require(alarm.threshold.is_finite(), "Threshold must be a finite number.")?;
    require(
        ["", "evaluate", "ignore"].contains(&alarm.evaluate_low_sample_count_percentile.as_str()),
        "EvaluateLowSampleCountPercentile must be evaluate or ignore.",
    )?;
    let comparison = Comparison::parse(&alarm.comparison_operator).ok_or_else(|| {
        let operator = &alarm.comparison_operator;
        Error::invalid(format!(
            "The ComparisonOperator {operator} needs anomaly detection, which is not supported."
        ))
    })?;
    let missing_data = MissingData::parse(&alarm.treat_missing_data).ok_or_else(|| {
        Error::invalid("TreatMissingData must be breaching, notBreaching, ignore or missing.")
    })?;
    Ok(Condition {
        comparison,
        threshold: alarm.threshold,
        evaluation_periods: periods,
        datapoints_to_alarm: if needed == 0 { periods } else { needed },
        missing_data,
    })
}

/// The kinds of actions that Barque performs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ActionKind {
    /// A policy of Application Auto Scaling or of an Auto Scaling group.
    ScalingPolicy,
    /// A Lambda function.
    Function,
    /// An SNS topic.
    Topic,
}

/// Returns the kind of the action with this ARN, or `None` if it is not supported.
#[must_use]
pub fn action_kind(arn: &str) -> Option<ActionKind> {
    let arn = Arn::parse(arn).filter(|arn| arn.partition == "aws")?;
    match (arn.service, arn.resource.split_once(':')) {
        ("autoscaling", Some(("scalingPolicy", _))) => Some(ActionKind::ScalingPolicy),
        ("lambda", Some(("function", name))) if !name.is_empty() => Some(ActionKind::Function),
        ("sns", None) if !arn.resource.is_empty() => Some(ActionKind::Topic),
        _ => None,
    }
}

/// Validates everything but the rule of a composite alarm.
pub(super) fn validate(alarm: &Alarm) -> Result<(), Error> {
    let name = &alarm.name;
    let is_composite = alarm.class() == Class::Composite;
    require(
        !name.trim().is_empty()
            && name.chars().count() <= NAME_LENGTH_MAX
            && !name.contains(char::is_control),
        "AlarmName must have 1 to 255 characters, and no control characters.",
    )?;
    for arn in alarm.all_actions() {
        let kind = action_kind(arn).ok_or_else(|| {
            Error::invalid(format!(
                "The action '{arn}' is not supported. Use an SNS topic, a scaling policy or a Lambda function, or \
                 match the alarm's events with an EventBridge rule."
            ))
        })?;
        require(
            !is_composite || kind != ActionKind::ScalingPolicy,
            "Composite alarms cannot invoke scaling policies.",
        )?;
    }
    if is_composite { Ok(()) } else { Definition::of(alarm).map(drop) }
}

fn require(is_met: bool, message: &str) -> Result<(), Error> {
    if is_met { Ok(()) } else { Err(Error::invalid(message)) }
}

/// Returns the configuration in the format of the event `CloudWatch Alarm State Change`.
#[must_use]
pub fn configuration(alarm: &Alarm) -> Value {
    let metric_stat = |MetricStat { metric, period_s, stat, .. }: &MetricStat| {
        let metric = metric.clone().unwrap_or_default();
        let metric =
            json!({"namespace": metric.namespace, "name": metric.name, "dimensions": metric.dimensions});
        json!({"metric": metric, "period": period_s, "stat": stat})
    };
    let query = |query: &MetricQuery| match &query.metric_stat {
        Some(stat) => {
            json!({"id": query.id, "metricStat": metric_stat(stat), "returnData": query.return_data})
        }
        None => json!({"id": query.id, "expression": query.expression, "returnData": query.return_data}),
    };
    let mut document = match alarm.class() {
        Class::Composite => json!({"alarmRule": alarm.rule}),
        Class::HighResolution | Class::Standard => {
            json!({"metrics": Value::from_iter(queries(alarm).iter().map(query))})
        }
    };
    if !alarm.description.is_empty() {
        document["description"] = alarm.description.as_str().into();
    }
    document
}
