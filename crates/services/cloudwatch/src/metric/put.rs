//! PutMetricData.

use barque_aws_protocol::shape::Empty;
use barque_monitoring::{BUILT_IN_PREFIX, CUSTOM_SERIES_MAX, DAY_MS, HOUR_MS, Point, Statistics};
use barque_service_kit::{Access, Action, Context, Error, View};

use super::Metrics;
use crate::convert::{self, invalid_combination, invalid_value, to_ms, unit_name};
use crate::shapes::{MetricDatum, PutMetricDataInput, code, op};

const DATA_MAX: usize = 1000;
const VALUES_MAX: usize = 150;
/// 2 to the power of 360, the largest magnitude that AWS accepts.
const MAGNITUDE_MAX: f64 = 2.348_542_582_773_833e108;

impl Action<op::PutMetricData> for Metrics {
    // `StrictEntityValidation` applies only to `EntityMetricData`, which is rejected.
    const FIELDS: &'static [&'static str] = &["Namespace", "MetricData", "StrictEntityValidation"];
    const IS_AUDITED: bool = false;

    fn access(_: &View<'_>, input: &PutMetricDataInput) -> Result<Vec<Access>, Error> {
        Ok(vec![Access::default().key("cloudwatch:namespace", &input.namespace)])
    }

    async fn run(&self, context: &Context, input: &PutMetricDataInput) -> Result<Empty, Error> {
        let data = input.metric_data.as_deref().unwrap_or_default();
        if input.namespace.starts_with(BUILT_IN_PREFIX) {
            return Err(invalid_value("The value AWS/ for parameter Namespace is invalid."));
        }
        if data.is_empty() {
            return Err(Error::new(
                code::MISSING_REQUIRED_PARAMETER,
                "The parameter MetricData is required.",
            ));
        }
        if data.len() > DATA_MAX {
            return Err(invalid_value(format!(
                "The collection MetricData must not have a size greater than {DATA_MAX}."
            )));
        }
        let now_ms = context.master.replica().now().0;
        let points = data.iter().zip(1..).map(|(datum, number)| {
            point(&input.namespace, datum, now_ms).map_err(|error| {
                Error::new(error.code, format!("MetricData.member.{number}: {}", error.message))
            })
        });
        let points = points.collect::<Result<_, _>>()?;
        let rejected = barque_monitoring::put(&context.master, points).await?.rejected;
        if rejected > 0 {
            let message = format!(
                "{rejected} of {} data were not stored, because the quota of {CUSTOM_SERIES_MAX} custom metrics is \
                 used up. The others were stored. Use fewer combinations of dimensions; a metric stops counting 15 \
                 days after its last point.",
                data.len()
            );
            return Err(Error::new(code::LIMIT_EXCEEDED_FAULT, message));
        }
        Ok(Empty {})
    }
}

fn point(namespace: &str, datum: &MetricDatum, now_ms: u64) -> Result<Point, Error> {
    let at_ms = datum.timestamp.map_or(now_ms, to_ms);
    if at_ms + 14 * DAY_MS < now_ms || at_ms > now_ms + 2 * HOUR_MS {
        return Err(invalid_value("Timestamp must be within the past two weeks or the next two hours."));
    }
    let metric = convert::metric(namespace, &datum.metric_name, datum.dimensions.as_deref())?;
    let mut point = Point::with_statistics(metric, at_ms, statistics(datum)?);
    point.unit = unit_name(datum.unit).unwrap_or(point.unit);
    match datum.storage_resolution {
        None | Some(60) => Ok(point),
        Some(1) => Ok(point.high_resolution()),
        Some(_) => Err(invalid_value("StorageResolution must be 1 or 60.")),
    }
}

fn statistics(datum: &MetricDatum) -> Result<Statistics, Error> {
    let [values, counts] = [&datum.values, &datum.counts].map(|list| list.as_deref().unwrap_or_default());
    let summary =
        datum.statistic_values.as_ref().map(|set| [set.sample_count, set.sum, set.minimum, set.maximum]);
    let mut numbers = datum.value.iter().chain(values).chain(counts).chain(summary.iter().flatten());
    if !numbers.all(|number| number.abs() <= MAGNITUDE_MAX) {
        return Err(invalid_value("Values must be numbers from -2^360 to 2^360."));
    }
    if values.len() > VALUES_MAX
        || counts.iter().any(|count| *count < 0.0)
        || ![0, values.len()].contains(&counts.len())
    {
        let rule = "Values can have 150 members, and Counts must have one for each, which is not negative.";
        return Err(invalid_value(rule));
    }
    let mut statistics = Statistics::default();
    match (datum.value, summary, values) {
        (Some(value), None, []) => statistics.add(value, 1.0),
        (None, Some([count, sum, minimum, maximum]), []) if count > 0.0 && minimum <= maximum => {
            statistics = Statistics::summary(count, sum, minimum, maximum);
        }
        (None, Some(_), []) => {
            return Err(invalid_value("SampleCount must be positive, and Minimum must not exceed Maximum."));
        }
        (None, None, [_, ..]) => {
            let counts = counts.iter().copied().chain(std::iter::repeat(1.0));
            values.iter().zip(counts).for_each(|(value, count)| statistics.add(*value, count));
        }
        _ => {
            return Err(invalid_combination("Exactly one of Value, Values and StatisticValues must be set."));
        }
    }
    Ok(statistics)
}
