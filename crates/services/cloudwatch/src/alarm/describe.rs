//! DescribeAlarms and DescribeAlarmsForMetric.

use barque_aws_protocol::shape::Timestamp;
use barque_monitoring::alarm::{self, Class};
use barque_monitoring::{Alarm, MetricStat};
use barque_service_kit::{Access, Error, Page, Query, View};

use super::access_all;
use crate::convert::{self, non_empty, non_zero, unsigned};
use crate::shapes::{
    self, AlarmType, ComparisonOperator, CompositeAlarm, DescribeAlarmsForMetricInput,
    DescribeAlarmsForMetricOutput, DescribeAlarmsInput, DescribeAlarmsOutput, MetricAlarm, StandardUnit,
    StateValue, Statistic, op,
};

/// Returns whether a type is selected. As on AWS, the default is metric alarms only.
pub(super) fn is_selected(types: Option<&[AlarmType]>, name: &str) -> bool {
    let types = types.filter(|types| !types.is_empty()).unwrap_or(&[AlarmType::MetricAlarm]);
    types.iter().any(|each| each.as_str() == name)
}

/// Returns the operation's permission on all alarms.
pub(super) fn access_any(view: &View<'_>) -> Vec<Access> {
    vec![Access::on(alarm::arn(view.scope(), "*"))]
}

impl Query for op::DescribeAlarms {
    const FIELDS: &'static [&'static str] = &[
        "AlarmNames",
        "AlarmNamePrefix",
        "AlarmTypes",
        "ChildrenOfAlarmName",
        "ParentsOfAlarmName",
        "StateValue",
        "ActionPrefix",
        "MaxRecords",
        "NextToken",
    ];

    fn access(view: &View<'_>, input: &DescribeAlarmsInput) -> Result<Vec<Access>, Error> {
        match input.alarm_names.as_deref() {
            Some(names @ [_, ..]) => access_all(view, names),
            _ => Ok(access_any(view)),
        }
    }

    fn run(view: &View<'_>, input: &DescribeAlarmsInput) -> Result<DescribeAlarmsOutput, Error> {
        let parent = input.children_of_alarm_name.as_ref();
        let child = input.parents_of_alarm_name.as_ref();
        let names = input.alarm_names.clone().filter(|names| !names.is_empty());
        let selectors =
            [names.is_some(), input.alarm_name_prefix.is_some(), parent.is_some(), child.is_some()];
        if selectors.into_iter().filter(|is_set| *is_set).count() > 1 {
            let rule =
                "Set only one of AlarmNames, AlarmNamePrefix, ChildrenOfAlarmName and ParentsOfAlarmName.";
            return Err(Error::invalid(rule));
        }
        let mut names = match parent {
            Some(parent) => {
                Some(view.get::<Alarm>(parent)?.map(|parent| parent.value.children).unwrap_or_default())
            }
            None => names,
        };
        names.iter_mut().for_each(|names| names.sort());
        names.iter_mut().for_each(Vec::dedup);
        let page = Page::new("alarms", input.next_token.as_deref(), input.max_records.unwrap_or(50))?;
        let candidates: Box<dyn Iterator<Item = _>> = match (&names, child) {
            (Some(names), _) => Box::new(names.iter().filter_map(|name| view.get::<Alarm>(name).transpose())),
            (None, Some(child)) => Box::new(view.find(alarm::CHILD_INDEX, child, page.after())),
            (None, None) => {
                Box::new(view.list(input.alarm_name_prefix.as_deref().unwrap_or_default(), page.after()))
            }
        };
        let (alarms, next_token) = page.collect(candidates, |alarm| {
            let has_action = |prefix: &String| alarm.all_actions().any(|arn| arn.starts_with(prefix));
            let matches = (parent.or(child).is_some()
                || is_selected(input.alarm_types.as_deref(), alarm.type_name()))
                && input.state_value.is_none_or(|state| state.as_str() == alarm.state().as_str())
                && input.action_prefix.as_ref().is_none_or(has_action);
            Ok(matches.then(|| alarm.value.clone()))
        })?;
        let (composite, metric): (Vec<_>, Vec<_>) =
            alarms.iter().partition(|alarm| alarm.class() == Class::Composite);
        Ok(DescribeAlarmsOutput {
            composite_alarms: Some(composite.into_iter().map(|alarm| composite_alarm(view, alarm)).collect()),
            log_alarms: None,
            metric_alarms: Some(metric.into_iter().map(|alarm| metric_alarm(view, alarm)).collect()),
            next_token,
        })
    }
}

impl Query for op::DescribeAlarmsForMetric {
    const FIELDS: &'static [&'static str] =
        &["Namespace", "MetricName", "Dimensions", "Statistic", "ExtendedStatistic", "Period", "Unit"];

    fn access(_: &View<'_>, _: &DescribeAlarmsForMetricInput) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(
        view: &View<'_>,
        input: &DescribeAlarmsForMetricInput,
    ) -> Result<DescribeAlarmsForMetricOutput, Error> {
        let metric =
            Some(convert::metric(&input.namespace, &input.metric_name, input.dimensions.as_deref())?);
        let matches = |stat: &MetricStat| {
            stat.metric == metric
                && input.statistic.is_none_or(|statistic| statistic.as_str() == stat.stat)
                && input.extended_statistic.as_ref().is_none_or(|percentile| *percentile == stat.stat)
                && [0, stat.period_s].contains(&unsigned(input.period))
                && input.unit.is_none_or(|unit| unit.as_str() == stat.unit)
        };
        let mut found = Vec::new();
        for alarm in view.list::<Alarm>("", None) {
            let alarm = alarm?;
            found.extend(alarm.metric.as_ref().is_some_and(matches).then(|| metric_alarm(view, &alarm)));
        }
        Ok(DescribeAlarmsForMetricOutput { metric_alarms: Some(found) })
    }
}

fn metric_alarm(view: &View<'_>, alarm: &Alarm) -> MetricAlarm {
    let status = alarm.status.clone().unwrap_or_default();
    let stat = alarm.metric.clone().unwrap_or_default();
    let shapes::Metric { namespace, metric_name, dimensions } = stat.metric.unwrap_or_default().into();
    let statistic = Statistic::parse(&stat.stat);
    MetricAlarm {
        actions_enabled: Some(alarm.actions_enabled),
        alarm_actions: Some(alarm.alarm_actions.clone()),
        alarm_arn: Some(alarm::arn(view.scope(), &alarm.name)),
        alarm_configuration_updated_timestamp: Some(Timestamp::from_ms(alarm.configured_at_ms)),
        alarm_description: non_empty(&alarm.description),
        alarm_name: Some(alarm.name.clone()),
        comparison_operator: ComparisonOperator::parse(&alarm.comparison_operator),
        datapoints_to_alarm: non_zero(alarm.datapoints_to_alarm),
        dimensions,
        evaluate_low_sample_count_percentile: non_empty(&alarm.evaluate_low_sample_count_percentile),
        evaluation_periods: non_zero(alarm.evaluation_periods),
        extended_statistic: non_empty(&stat.stat).filter(|_| statistic.is_none()),
        insufficient_data_actions: Some(alarm.insufficient_data_actions.clone()),
        metric_name,
        metrics: alarm.metric.is_none().then(|| alarm.metrics.iter().map(Into::into).collect()),
        namespace,
        ok_actions: Some(alarm.ok_actions.clone()),
        period: non_zero(stat.period_s),
        state_reason: Some(status.reason),
        state_reason_data: non_empty(&status.reason_data),
        state_transitioned_timestamp: Some(Timestamp::from_ms(status.changed_at_ms)),
        state_updated_timestamp: Some(Timestamp::from_ms(status.changed_at_ms)),
        state_value: StateValue::parse(&status.value),
        statistic,
        threshold: Some(alarm.threshold),
        treat_missing_data: non_empty(&alarm.treat_missing_data),
        unit: StandardUnit::parse(&stat.unit),
        ..MetricAlarm::default()
    }
}

fn composite_alarm(view: &View<'_>, alarm: &Alarm) -> CompositeAlarm {
    let status = alarm.status.clone().unwrap_or_default();
    CompositeAlarm {
        actions_enabled: Some(alarm.actions_enabled),
        alarm_actions: Some(alarm.alarm_actions.clone()),
        alarm_arn: Some(alarm::arn(view.scope(), &alarm.name)),
        alarm_configuration_updated_timestamp: Some(Timestamp::from_ms(alarm.configured_at_ms)),
        alarm_description: non_empty(&alarm.description),
        alarm_name: Some(alarm.name.clone()),
        alarm_rule: Some(alarm.rule.clone()),
        insufficient_data_actions: Some(alarm.insufficient_data_actions.clone()),
        ok_actions: Some(alarm.ok_actions.clone()),
        state_reason: Some(status.reason),
        state_reason_data: non_empty(&status.reason_data),
        state_transitioned_timestamp: Some(Timestamp::from_ms(status.changed_at_ms)),
        state_updated_timestamp: Some(Timestamp::from_ms(status.changed_at_ms)),
        state_value: StateValue::parse(&status.value),
        ..CompositeAlarm::default()
    }
}
