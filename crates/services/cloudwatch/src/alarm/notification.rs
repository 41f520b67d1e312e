//! The message that an alarm publishes to an SNS topic.

use barque_monitoring::{Alarm, MetricQuery, MetricStat, alarm};
use barque_outbox::{Authority, Payload, Target};
use barque_service_kit::{Error, Transaction};
use serde_json::{Value, json};

use super::transition::format_time;

/// The principal that a topic's policy must allow.
const PRINCIPAL: &str = "cloudwatch.amazonaws.com";
const SUBJECT_LENGTH_MAX: usize = 100;

/// Queues the message about an alarm's new state, and returns whether its queue had room.
pub(super) fn publish(
    tx: &mut Transaction<'_>,
    alarm: &Alarm,
    topic_arn: &str,
    old_state: &str,
) -> Result<bool, Error> {
    let status = alarm.status.clone().unwrap_or_default();
    let source_arn = alarm::arn(tx.scope(), &alarm.name);
    let time = format_time(status.changed_at_ms);

    let text = format!(
        "The alarm \"{}\" has changed from {old_state} to {}.\n\n{}\n\nDescription: {}\nTime: {time}\nAlarm: {source_arn}",
        alarm.name, status.value, status.reason, alarm.description
    );
    let mut document = json!({
        "AlarmName": alarm.name,
        "AlarmDescription": Some(&alarm.description).filter(|description| !description.is_empty()),
        "AlarmArn": source_arn,
        "AlarmConfigurationUpdatedTimestamp": format_time(alarm.configured_at_ms),
        "AWSAccountId": tx.scope().account,
        "NewStateValue": status.value,
        "NewStateReason": status.reason,
        "OldStateValue": old_state,
        "Region": tx.scope().region,
        "StateChangeTime": time,
    });

    // A transaction can store only a small payload, so a large definition is omitted.
    let payload = |document: &Value| {
        Payload::inline(json!({"default": document.to_string(), "email": text}).to_string())
    };
    let short =
        payload(&document).or_else(|| Payload::inline(json!({"default": document.to_string()}).to_string()));
    if alarm.rule.is_empty() {
        document["Trigger"] = trigger(alarm);
    } else {
        document["AlarmRule"] = alarm.rule.as_str().into();
    }
    let Some(payload) = payload(&document).or(short) else { return Ok(false) };

    let subject = format!("{}: \"{}\" in {}", status.value, alarm.name, tx.scope().region);
    let subject: String = subject.chars().take(SUBJECT_LENGTH_MAX).collect();
    let parameters = json!({"Subject": subject, "MessageStructure": "json"});
    let target = Target::topic(topic_arn, Authority::Service { name: PRINCIPAL, source_arn }, &parameters);
    Ok(barque_outbox::deliver(tx, &target, &payload)?)
}

/// Describes what a metric alarm evaluates.
fn trigger(alarm: &Alarm) -> Value {
    let mut trigger = match &alarm.metric {
        Some(stat) if stat.stat.starts_with('p') => {
            with_statistic(stat, "ExtendedStatistic", stat.stat.clone())
        }
        Some(stat) => {
            with_statistic(stat, "Statistic", stat.stat.to_uppercase().replace("SAMPLEC", "SAMPLE_C"))
        }
        None => json!({"Metrics": Value::from_iter(alarm.metrics.iter().map(query))}),
    };

    trigger["Period"] = alarm.period_s().into();
    trigger["EvaluationPeriods"] = alarm.evaluation_periods.into();
    trigger["ComparisonOperator"] = alarm.comparison_operator.as_str().into();
    trigger["Threshold"] = alarm.threshold.into();
    trigger["TreatMissingData"] = alarm.treat_missing_data.as_str().into();
    trigger["EvaluateLowSampleCountPercentile"] = alarm.evaluate_low_sample_count_percentile.as_str().into();
    if alarm.datapoints_to_alarm > 0 {
        trigger["DatapointsToAlarm"] = alarm.datapoints_to_alarm.into();
    }
    trigger
}

fn with_statistic(stat: &MetricStat, member: &str, name: String) -> Value {
    let mut described = metric(stat);
    described["StatisticType"] = member.into();
    described[member] = name.into();
    described["Unit"] = json!(Some(&stat.unit).filter(|unit| !unit.is_empty()));
    described
}

fn metric(stat: &MetricStat) -> Value {
    let metric = stat.metric.clone().unwrap_or_default();
    let dimensions = metric.dimensions.iter().map(|(name, value)| json!({"name": name, "value": value}));
    json!({"MetricName": metric.name, "Namespace": metric.namespace, "Dimensions": Value::from_iter(dimensions)})
}

fn query(query: &MetricQuery) -> Value {
    let mut described = json!({"Id": query.id, "ReturnData": query.return_data});
    match &query.metric_stat {
        Some(stat) => {
            described["MetricStat"] =
                json!({"Metric": metric(stat), "Period": stat.period_s, "Stat": stat.stat})
        }
        None => described["Expression"] = query.expression.as_str().into(),
    }
    described
}
