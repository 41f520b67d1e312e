//! PutMetricAlarm and PutCompositeAlarm.

use barque_aws_protocol::shape::Empty;
use barque_monitoring::{Alarm, MetricStat, Statistic, alarm};
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View, tags};

use super::{access, access_all, composite, tag};
use crate::convert::{self, unit_name, unsigned};
use crate::shapes::{PutCompositeAlarmInput, PutMetricAlarmInput, Tag, op};

fn put_access(
    view: &View<'_>,
    name: &str,
    actions: [&Option<Vec<String>>; 3],
    tags: Option<&[Tag]>,
) -> Result<Vec<Access>, Error> {
    let tags = tag::decode(tags.unwrap_or_default());
    let actions = actions.into_iter().flatten().flatten();
    let own = access(view, name)?.request_tags(&tags);
    let tagging = (!tags.is_empty()).then(|| own.clone().action("cloudwatch:TagResource"));
    Ok([own.key_values("cloudwatch:AlarmActions", actions.cloned().collect())]
        .into_iter()
        .chain(tagging)
        .collect())
}

/// Stores an alarm. As on AWS, tags apply only if it is new.
fn put(tx: &mut Transaction<'_>, alarm: Alarm, tags: Option<&[Tag]>) -> Result<(), Error> {
    let name = alarm.name.clone();
    let is_new = tx.get::<Alarm>(&alarm.name)?.is_none();
    alarm::put(tx, alarm)?;
    tags.filter(|_| is_new).map_or(Ok(()), |tags| tags::add::<Alarm>(tx, &name, tag::decode(tags)))
}

impl Mutation for op::PutMetricAlarm {
    const FIELDS: &'static [&'static str] = &[
        "AlarmName",
        "AlarmDescription",
        "ActionsEnabled",
        "OKActions",
        "AlarmActions",
        "InsufficientDataActions",
        "Namespace",
        "MetricName",
        "Dimensions",
        "Statistic",
        "ExtendedStatistic",
        "Period",
        "Unit",
        "Metrics.Id",
        "Metrics.MetricStat",
        "Metrics.Expression",
        "Metrics.Label",
        "Metrics.ReturnData",
        "Metrics.Period",
        "EvaluationPeriods",
        "DatapointsToAlarm",
        "Threshold",
        "ComparisonOperator",
        "TreatMissingData",
        "EvaluateLowSampleCountPercentile",
        "Tags",
    ];

    fn access(view: &View<'_>, input: &PutMetricAlarmInput) -> Result<Vec<Access>, Error> {
        let actions = [&input.ok_actions, &input.alarm_actions, &input.insufficient_data_actions];
        put_access(view, &input.alarm_name, actions, input.tags.as_deref())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &PutMetricAlarmInput) -> Result<Empty, Error> {
        let required = |member: &str| Error::invalid(format!("The parameter {member} is required."));
        let comparison = input.comparison_operator.ok_or_else(|| required("ComparisonOperator"))?;
        let alarm = Alarm {
            name: input.alarm_name.clone(),
            description: input.alarm_description.clone().unwrap_or_default(),
            actions_enabled: input.actions_enabled.unwrap_or(true),
            ok_actions: input.ok_actions.clone().unwrap_or_default(),
            alarm_actions: input.alarm_actions.clone().unwrap_or_default(),
            insufficient_data_actions: input.insufficient_data_actions.clone().unwrap_or_default(),
            metric: single_metric(input)?,
            metrics: input.metrics.iter().flatten().map(convert::query).collect::<Result<_, _>>()?,
            comparison_operator: comparison.as_str().to_owned(),
            threshold: input.threshold.ok_or_else(|| required("Threshold"))?,
            evaluation_periods: unsigned(input.evaluation_periods),
            datapoints_to_alarm: unsigned(input.datapoints_to_alarm),
            treat_missing_data: input.treat_missing_data.clone().unwrap_or_default(),
            evaluate_low_sample_count_percentile: input
                .evaluate_low_sample_count_percentile
                .clone()
                .unwrap_or_default(),
            ..Alarm::default()
        };
        put(tx, alarm, input.tags.as_deref()).map(|()| Empty {})
    }
}

/// Returns the metric of an alarm without metric math.
fn single_metric(input: &PutMetricAlarmInput) -> Result<Option<MetricStat>, Error> {
    let PutMetricAlarmInput { namespace, metric_name, statistic, extended_statistic, period, unit, .. } =
        input;
    let dimensions = input.dimensions.as_deref().filter(|all| !all.is_empty());
    if matches!(
        (namespace, metric_name, dimensions, statistic, extended_statistic, period, unit),
        (None, None, None, None, None, None, None)
    ) {
        return Ok(None);
    }
    let (Some(namespace), Some(name), Some(_)) = (namespace, metric_name, period) else {
        return Err(Error::invalid("Set either Metrics, or Namespace, MetricName and Period."));
    };
    let is_percentile = |text: &str| matches!(Statistic::parse(text), Some(Statistic::Percentile(_)));
    let stat = match (statistic, extended_statistic) {
        (Some(statistic), None) => statistic.as_str().to_owned(),
        (None, Some(percentile)) if is_percentile(percentile) => percentile.clone(),
        _ => return Err(Error::invalid("Set either Statistic, or an ExtendedStatistic from p0 to p100.")),
    };
    let metric = Some(convert::metric(namespace, name, dimensions)?);
    Ok(Some(MetricStat {
        metric,
        period_s: unsigned(*period),
        stat,
        unit: unit_name(*unit).unwrap_or_default(),
    }))
}

impl Mutation for op::PutCompositeAlarm {
    const FIELDS: &'static [&'static str] = &[
        "AlarmName",
        "AlarmDescription",
        "AlarmRule",
        "ActionsEnabled",
        "OKActions",
        "AlarmActions",
        "InsufficientDataActions",
        "Tags",
    ];

    fn access(view: &View<'_>, input: &PutCompositeAlarmInput) -> Result<Vec<Access>, Error> {
        let actions = [&input.ok_actions, &input.alarm_actions, &input.insufficient_data_actions];
        // The rule reveals the states of the children, and prevents their deletion.
        let children = access_all(view, &composite::children(view, &input.alarm_rule).unwrap_or_default())?;
        Ok([put_access(view, &input.alarm_name, actions, input.tags.as_deref())?, children].concat())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &PutCompositeAlarmInput) -> Result<Empty, Error> {
        let alarm = Alarm {
            name: input.alarm_name.clone(),
            description: input.alarm_description.clone().unwrap_or_default(),
            actions_enabled: input.actions_enabled.unwrap_or(true),
            ok_actions: input.ok_actions.clone().unwrap_or_default(),
            alarm_actions: input.alarm_actions.clone().unwrap_or_default(),
            insufficient_data_actions: input.insufficient_data_actions.clone().unwrap_or_default(),
            rule: input.alarm_rule.clone(),
            children: composite::children(tx, &input.alarm_rule)?,
            ..Alarm::default()
        };
        composite::check_children(tx, &alarm)?;
        put(tx, alarm, input.tags.as_deref())?;
        composite::evaluate(tx, &input.alarm_name).map(|()| Empty {})
    }
}
