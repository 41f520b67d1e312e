//! GetMetricStatistics and GetMetricData.

use barque_aws_protocol::shape::Timestamp;
use barque_monitoring::math::{Plan, TimeSeries, is_valid_period};
use barque_monitoring::{MINUTE_MS, RETENTION_MS, Selection, Statistic, query, resolution_ms};
use barque_service_kit::{Action, Code, Context, Error, Page};
use std::collections::BTreeMap;
use std::ops::Range;

use super::Metrics;
use crate::convert::{self, invalid_combination, invalid_value, to_ms, unit_name, unsigned};
use crate::shapes::{
    self, Datapoint, GetMetricDataInput, GetMetricDataOutput, GetMetricStatisticsInput,
    GetMetricStatisticsOutput, MessageData, MetricDataResult, ScanBy, StandardUnit, StatusCode, op,
};

const STATISTICS_DATAPOINTS_MAX: u64 = 1440;
const PAGE_DATAPOINTS_MAX: i32 = 100_800;
const QUERIES_MAX: usize = 500;

/// A requested time range, with its start rounded down as AWS does.
struct Window {
    range: Range<u64>,
    /// The resolution of the oldest points in the range.
    resolution_ms: u64,
    expired_before_ms: u64,
}

impl Window {
    fn new(
        context: &Context,
        start: Timestamp,
        end: Timestamp,
        shortest_period_s: u32,
    ) -> Result<Self, Error> {
        let now_ms = context.master.replica().now().0;
        let start_ms = to_ms(start);
        let end_ms = to_ms(end);
        if start_ms >= end_ms {
            return Err(invalid_value("The parameter StartTime must be less than parameter EndTime."));
        }
        // The allowance lets a request for exactly the last three hours arrive late.
        let resolution_ms = resolution_ms(now_ms.saturating_sub(start_ms + MINUTE_MS));
        let step_ms = MINUTE_MS.min(u64::from(shortest_period_s) * 1000).max(resolution_ms);
        let expired_before_ms = now_ms.saturating_sub(RETENTION_MS);
        Ok(Self { range: start_ms - start_ms % step_ms..end_ms, resolution_ms, expired_before_ms })
    }

    /// Skips expired periods. Empties the selection and returns `false` if its period is too short for its age.
    fn restrict(&self, selection: &mut Selection) -> bool {
        let is_available = selection.period_ms.is_multiple_of(self.resolution_ms);
        let expired_ms = self.expired_before_ms.saturating_sub(selection.start_ms);
        selection.start_ms += expired_ms - expired_ms % selection.period_ms;
        if !is_available {
            selection.end_ms = 0;
        }
        is_available
    }
}

impl Action<op::GetMetricStatistics> for Metrics {
    const FIELDS: &'static [&'static str] = &[
        "Namespace",
        "MetricName",
        "Dimensions",
        "StartTime",
        "EndTime",
        "Period",
        "Statistics",
        "ExtendedStatistics",
        "Unit",
    ];
    const IS_AUDITED: bool = false;

    async fn run(
        &self,
        context: &Context,
        input: &GetMetricStatisticsInput,
    ) -> Result<GetMetricStatisticsOutput, Error> {
        let period_s = unsigned(Some(input.period));
        let percentiles = percentiles(input)?;
        if !is_valid_period(period_s) {
            return Err(invalid_value("The parameter Period must be 1, 5, 10, 20, 30 or a multiple of 60."));
        }
        let window = Window::new(context, input.start_time, input.end_time, period_s)?;
        let period_ms = u64::from(period_s) * 1000;
        let periods = (window.range.end - to_ms(input.start_time)) / period_ms;
        if periods > STATISTICS_DATAPOINTS_MAX {
            return Err(invalid_combination(format!(
                "You have requested up to {periods} datapoints, which exceeds the limit of 1,440. Increase Period, or \
                 decrease the time range."
            )));
        }
        let metric = convert::metric(&input.namespace, &input.metric_name, input.dimensions.as_deref())?;
        let unit = unit_name(input.unit);
        let Range { start: start_ms, end: end_ms } = window.range.clone();
        let mut selection = Selection { metric, unit, start_ms, end_ms, period_ms };
        window.restrict(&mut selection);
        let found = query(&context.master, &[selection]).await?.into_iter().flatten();

        let datapoints = found.map(|barque_monitoring::Datapoint { at_ms, unit, statistics, .. }| {
            let value = |wanted: shapes::Statistic| {
                let is_requested = input.statistics.iter().flatten().any(|each| *each == wanted);
                statistics.value(Statistic::parse(wanted.as_str()).filter(|_| is_requested)?)
            };
            let extended = percentiles
                .iter()
                .filter_map(|(name, each)| Some(((*name).clone(), statistics.value(*each)?)));
            Datapoint {
                average: value(shapes::Statistic::Average),
                extended_statistics: Some(extended.collect::<BTreeMap<_, _>>()).filter(|all| !all.is_empty()),
                maximum: value(shapes::Statistic::Maximum),
                minimum: value(shapes::Statistic::Minimum),
                sample_count: value(shapes::Statistic::SampleCount),
                sum: value(shapes::Statistic::Sum),
                timestamp: Some(Timestamp::from_ms(at_ms)),
                unit: StandardUnit::parse(&unit),
            }
        });
        Ok(GetMetricStatisticsOutput {
            datapoints: Some(datapoints.collect()),
            label: Some(input.metric_name.clone()),
        })
    }
}

fn percentiles(input: &GetMetricStatisticsInput) -> Result<Vec<(&String, Statistic)>, Error> {
    if input.statistics.is_none() && input.extended_statistics.is_none() {
        return Err(invalid_combination(
            "At least one of Statistics and ExtendedStatistics must be specified.",
        ));
    }
    let names = input.extended_statistics.iter().flatten();
    names
        .map(|name| match Statistic::parse(name) {
            Some(percentile @ Statistic::Percentile(_)) => Ok((name, percentile)),
            _ => Err(invalid_value(format!(
                "The extended statistic {name:.40} is not supported. Use p0 to p100."
            ))),
        })
        .collect()
}

impl Action<op::GetMetricData> for Metrics {
    const FIELDS: &'static [&'static str] = &[
        "MetricDataQueries.Id",
        "MetricDataQueries.MetricStat",
        "MetricDataQueries.Expression",
        "MetricDataQueries.Label",
        "MetricDataQueries.ReturnData",
        "MetricDataQueries.Period",
        "StartTime",
        "EndTime",
        "NextToken",
        "ScanBy",
        "MaxDatapoints",
    ];
    const IS_AUDITED: bool = false;

    async fn run(&self, context: &Context, input: &GetMetricDataInput) -> Result<GetMetricDataOutput, Error> {
        if !(1..=QUERIES_MAX).contains(&input.metric_data_queries.len()) {
            return Err(Error::invalid(format!("MetricDataQueries must have 1 to {QUERIES_MAX} members.")));
        }
        let size = input.max_datapoints.unwrap_or(PAGE_DATAPOINTS_MAX).min(PAGE_DATAPOINTS_MAX);
        if size < 1 {
            return Err(Error::invalid("MaxDatapoints must be positive."));
        }
        let page = Page::new("metric-data", input.next_token.as_deref(), size)?;
        let queries = input.metric_data_queries.iter().map(convert::query).collect::<Result<_, _>>()?;
        let plan = blocking(|| Ok(Plan::new(queries)?)).await?;
        let shortest_period_s = plan.metrics().map(|(stat, _)| stat.period_s).min().unwrap_or(60);
        let window = Window::new(context, input.start_time, input.end_time, shortest_period_s)?;
        let mut selections = plan.selections(&window.range);
        let unavailable =
            selections.iter_mut().map(|selection| window.restrict(selection)).filter(|is| !is).count();
        let data = query(&context.master, &selections).await?;

        let is_ascending = input.scan_by == Some(ScanBy::TimestampAscending);
        let message = (unavailable > 0).then(|| MessageData {
            code: Some("PeriodTooShort".to_owned()),
            value: Some(format!(
                "Data of this age needs a period that is a multiple of {} s.",
                window.resolution_ms / 1000
            )),
        });
        blocking(move || {
            let results = plan.evaluate(window.range, &data)?;
            let results = results
                .iter()
                .flat_map(|(index, all)| all.iter().map(|series| (&plan.queries()[*index].id, series)));
            let (results, next_token) = paginate(&Vec::from_iter(results), &page, is_ascending)?;
            Ok(GetMetricDataOutput {
                messages: Some(Vec::from_iter(message)),
                metric_data_results: Some(results),
                next_token,
            })
        })
        .await
    }
}

/// Returns every result with those of its datapoints that are on the page.
fn paginate(
    all: &[(&String, &TimeSeries)],
    page: &Page,
    is_ascending: bool,
) -> Result<(Vec<MetricDataResult>, Option<String>), Error> {
    let entries = all.iter().enumerate().flat_map(|(position, (_, series))| {
        let mut points = series.points.iter();
        let ordered =
            std::iter::from_fn(move || if is_ascending { points.next() } else { points.next_back() });
        ordered.map(move |(at_ms, value)| {
            let order = if is_ascending { *at_ms } else { !*at_ms };
            Ok((format!("{position:08x}{order:016x}"), (position, *at_ms, *value)))
        })
    });
    let (points, next_token) = page.fill(entries)?;
    let first_partial =
        points.last().filter(|_| next_token.is_some()).map_or(all.len(), |(position, ..)| *position);
    let results = all.iter().enumerate().map(|(position, (id, series))| {
        let [start, end] =
            [position, position + 1].map(|bound| points.partition_point(|(own, ..)| *own < bound));
        MetricDataResult {
            id: Some((*id).clone()),
            label: Some(series.label.clone()),
            messages: None,
            status_code: Some(if position < first_partial {
                StatusCode::Complete
            } else {
                StatusCode::PartialData
            }),
            timestamps: Some(
                points[start..end].iter().map(|(_, at_ms, _)| Timestamp::from_ms(*at_ms)).collect(),
            ),
            values: Some(points[start..end].iter().map(|(.., value)| *value).collect()),
        }
    });
    Ok((results.collect(), next_token))
}

/// Runs metric math outside the runtime's worker threads.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let interrupted = |_| Error::new(Code::Internal, "The computation was interrupted. Retry the request.");
    tokio::task::spawn_blocking(work).await.map_err(interrupted)?
}
