//! The alarms that a target tracking policy owns.

use barque_monitoring::{Alarm, Metric, MetricStat, alarm};
use barque_scaling::Direction;
use barque_scaling::group::LOW_RATIO;
use barque_scaling::tracking::{HIGH_PERIODS, LOW_PERIODS};
use barque_service_kit::{Error, Transaction};
use serde_json::Value;

use crate::stored::Policy;

impl Policy {
    fn configuration(&self) -> Value {
        serde_json::from_str(&self.tracking).unwrap_or_default()
    }

    pub(super) fn target(&self) -> f64 {
        self.configuration()["TargetValue"].as_f64().unwrap_or_default()
    }

    /// Returns whether this is a target tracking policy that may scale in.
    pub(super) fn tracks_downwards(&self) -> bool {
        !self.tracking.is_empty() && self.configuration()["DisableScaleIn"] != true
    }

    pub(super) fn alarm_name(&self, direction: Direction) -> String {
        let side = if direction == Direction::Out { "High" } else { "Low" };
        format!("TargetTracking-{}-Alarm{side}-{}", self.group, self.uuid)
    }

    fn metric(&self) -> Result<MetricStat, Error> {
        let configuration = self.configuration();
        let custom = &configuration["CustomizedMetricSpecification"];
        if configuration["PredefinedMetricSpecification"].is_object() == custom.is_object() {
            return Err(Error::invalid(
                "Specify either PredefinedMetricSpecification or CustomizedMetricSpecification.",
            ));
        }
        if !custom.is_object() {
            let metric =
                Metric::new("AWS/EC2", "CPUUtilization", [("AutoScalingGroupName", self.group.as_str())]);
            return Ok(MetricStat {
                metric: Some(metric),
                period_s: 60,
                stat: "Average".into(),
                unit: String::new(),
            });
        }
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        if let Some(member) =
            ["MetricName", "Namespace", "Statistic"].iter().find(|name| custom[name].is_null())
        {
            return Err(Error::invalid(format!("CustomizedMetricSpecification needs {member}.")));
        }
        let dimensions = custom["Dimensions"].as_array().into_iter().flatten();
        let metric = Metric {
            namespace: text(&custom["Namespace"]),
            name: text(&custom["MetricName"]),
            dimensions: dimensions.map(|each| (text(&each["Name"]), text(&each["Value"]))).collect(),
        };
        let period_s = match custom["Period"].as_i64().unwrap_or(60) {
            10 => 10,
            30 => 30,
            60 => 60,
            _ => return Err(Error::invalid("Period must be 10, 30 or 60 seconds.")),
        };
        Ok(MetricStat {
            metric: Some(metric),
            period_s,
            stat: text(&custom["Statistic"]),
            unit: text(&custom["Unit"]),
        })
    }
}

pub(super) fn put_alarms(tx: &mut Transaction<'_>, policy: &Policy) -> Result<(), Error> {
    let target = policy.target();
    let arn = policy.arn(tx);
    if target <= 0.0 {
        return Err(Error::invalid("TargetValue must be positive."));
    }
    let high = (Direction::Out, "GreaterThanThreshold", target, HIGH_PERIODS);
    let low = (Direction::In, "LessThanThreshold", target * LOW_RATIO, LOW_PERIODS);
    for (direction, operator, threshold, periods) in
        [high].into_iter().chain(policy.tracks_downwards().then_some(low))
    {
        let alarm = Alarm {
            name: policy.alarm_name(direction),
            description: format!("DO NOT EDIT OR DELETE. For TargetTrackingScaling policy {arn}."),
            actions_enabled: true,
            alarm_actions: vec![arn.clone()],
            metric: Some(policy.metric()?),
            comparison_operator: operator.to_owned(),
            threshold,
            evaluation_periods: periods,
            ..Alarm::default()
        };
        alarm::put(tx, alarm)?;
    }
    Ok(())
}

pub(super) fn delete_alarms(tx: &mut Transaction<'_>, policy: &Policy) -> Result<(), Error> {
    for direction in [Direction::Out, Direction::In] {
        alarm::delete(tx, &policy.alarm_name(direction))?;
    }
    Ok(())
}
