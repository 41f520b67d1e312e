//! Line charts of CloudWatch metrics.

use std::fmt::Write as _;

use askama::Template;
use serde_json::{Value, json};

use super::{Tabs, div};
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::listing::Document as _;
use crate::ui::{Html, format};

/// The size of the SVG's coordinate system, which is stretched to the chart's box.
const WIDTH: f64 = 600.0;
const HEIGHT: f64 = 100.0;

/// A time range that the parameter `range` selects.
#[derive(Clone, Copy)]
struct Range {
    name: &'static str,
    length_s: u64,
    period_s: u64,
}

const DEFAULT_RANGE: Range = Range { name: "1h", length_s: 3600, period_s: 60 };
const RANGES: [Range; 5] = [
    Range { name: "20m", length_s: 1200, period_s: 60 },
    DEFAULT_RANGE,
    Range { name: "6h", length_s: 6 * 3600, period_s: 300 },
    Range { name: "24h", length_s: 86_400, period_s: 900 },
    Range { name: "7d", length_s: 7 * 86_400, period_s: 7200 },
];

/// One line of a chart.
pub(crate) struct Series {
    label: String,
    /// A `Metric` of the CloudWatch API.
    metric: Value,
    statistic: String,
}

impl Series {
    pub(crate) fn new(
        label: &str,
        (namespace, name): (&str, &str),
        dimensions: &[(&str, &str)],
        statistic: &str,
    ) -> Self {
        let dimensions: Vec<Value> =
            dimensions.iter().map(|(name, value)| json!({"Name": name, "Value": value})).collect();
        let metric = json!({"Namespace": namespace, "MetricName": name, "Dimensions": dimensions});
        Self { label: label.to_owned(), metric, statistic: statistic.to_owned() }
    }
}

pub(crate) struct Chart {
    title: String,
    unit: &'static str,
    series: Vec<Series>,
    threshold: Option<f64>,
    scale: Scale,
}

#[derive(Clone, Copy)]
enum Scale {
    Unchanged,
    /// Converts sums to rates, so that they do not depend on the range.
    PerMinute,
    SecondsToMilliseconds,
    CpuUnitsToVcpus,
}

impl Chart {
    pub(crate) fn new(title: &str, unit: &'static str, series: Vec<Series>) -> Self {
        Self { title: title.to_owned(), unit, series, threshold: None, scale: Scale::Unchanged }
    }

    pub(crate) fn per_minute(title: &str, series: Vec<Series>) -> Self {
        Self { scale: Scale::PerMinute, ..Self::new(title, "", series) }
    }

    /// Returns a chart of metrics whose unit is seconds.
    pub(crate) fn milliseconds(title: &str, series: Vec<Series>) -> Self {
        Self { scale: Scale::SecondsToMilliseconds, ..Self::new(title, " ms", series) }
    }

    /// Declares that the unit of the metrics is CPU units.
    pub(crate) fn in_vcpus(self) -> Self {
        Self { scale: Scale::CpuUnitsToVcpus, ..self }
    }

    pub(crate) fn threshold(self, threshold: Option<f64>) -> Self {
        Self { threshold, ..self }
    }
}

fn selected_range(context: &Context) -> Range {
    RANGES.into_iter().find(|range| range.name == context.query("range")).unwrap_or(DEFAULT_RANGE)
}

/// Returns the links that select the time range.
pub(crate) fn ranges(context: &Context) -> Html {
    let selected = selected_range(context).name;
    let links = RANGES
        .iter()
        .map(|range| (context.url.with("range", range.name), range.name, range.name == selected));
    Html::render(&Tabs { class: "segments", label: "Time range", links: links.collect() })
}

/// Draws the charts side by side, with one call for all their data. `period_s` overrides a shorter default period.
pub(crate) async fn draw(context: &Context, charts: Vec<Chart>, period_s: u64) -> Result<Html, ApiError> {
    let range = selected_range(context);
    let range = Range { period_s: range.period_s.max(period_s), ..range };
    // The current period is incomplete, so its sum would look like a drop.
    let end_s = context.now_ms / 1000 / range.period_s * range.period_s;
    let mut queries = Vec::new();
    for series in charts.iter().flat_map(|chart| &chart.series) {
        let stat = json!({"Metric": series.metric, "Period": range.period_s, "Stat": series.statistic});
        queries.push(json!({"Id": format!("m{}", queries.len()), "MetricStat": stat}));
    }
    let start_s = end_s.saturating_sub(range.length_s);
    let input = json!({"MetricDataQueries": queries, "StartTime": start_s, "EndTime": end_s, "ScanBy": "TimestampAscending"});
    let output = context.api.invoke("cloudwatch:GetMetricData", input).await?;
    let mut results = output.items("/MetricDataResults").iter();
    let figures = charts.iter().map(|chart| {
        let scale = match chart.scale {
            Scale::Unchanged => 1.0,
            Scale::PerMinute => 60.0 / range.period_s as f64,
            Scale::SecondsToMilliseconds => 1000.0,
            Scale::CpuUnitsToVcpus => 1.0 / 1024.0,
        };
        let data: Vec<Points> =
            results.by_ref().take(chart.series.len()).map(|result| points(result, scale)).collect();
        Html::render(&Figure::new(chart, &data, start_s, range))
    });
    Ok(div("charts", [figures.collect()]))
}

/// Seconds since the Unix epoch and values, oldest first.
type Points = Vec<(u64, f64)>;

fn points(result: &Value, scale: f64) -> Points {
    let pairs = result.items("/Timestamps").iter().zip(result.items("/Values"));
    pairs.filter_map(|(time, value)| Some((time.as_f64()? as u64, value.as_f64()? * scale))).collect()
}

#[derive(Template)]
#[template(path = "pages/chart.html")]
struct Figure<'a> {
    title: &'a str,
    /// The labels of the vertical axis, from the top.
    ticks: [String; 3],
    start: String,
    lines: Vec<Line<'a>>,
    /// The vertical position and the label.
    threshold: Option<(String, String)>,
    /// The left edge and the tooltip of each period with data.
    columns: Vec<(String, String)>,
    column_width: String,
}

struct Line<'a> {
    label: &'a str,
    latest: String,
    stroke: String,
    area: String,
    /// The points that have no neighbour.
    dots: String,
}

impl<'a> Figure<'a> {
    fn new(chart: &'a Chart, data: &[Points], start_s: u64, range: Range) -> Self {
        let values = || data.iter().flatten().map(|(_, value)| *value).chain(chart.threshold);
        let top = round_up(values().fold(0.0, f64::max));
        let bottom = values().fold(0.0, f64::min);
        let bottom = if bottom < 0.0 { -round_up(-bottom) } else { 0.0 };
        let width = WIDTH * range.period_s as f64 / range.length_s as f64;
        let left = |time_s: u64| time_s.saturating_sub(start_s) as f64 / range.length_s as f64 * WIDTH;
        let y = |value: f64| (top - value) / (top - bottom) * HEIGHT;
        let label = |value: f64| format!("{}{}", number(value), chart.unit);
        let mut tooltips = std::collections::BTreeMap::new();
        let mut lines = Vec::new();
        for (series, points) in chart.series.iter().zip(data) {
            let [mut stroke, mut area, mut dots] = [const { String::new() }; 3];
            // A missing period interrupts the line. A single point is a segment of length 0, drawn as a dot.
            for run in points.chunk_by(|earlier, later| later.0.saturating_sub(earlier.0) <= range.period_s) {
                let x =
                    |point: Option<&(u64, f64)>| point.map_or(0.0, |(time_s, _)| left(*time_s) + width / 2.0);
                let path: Vec<_> =
                    run.iter().map(|point| format!("{:.1},{:.1}", x(Some(point)), y(point.1))).collect();
                let path = path.join(" ");
                let _ = write!(if run.len() == 1 { &mut dots } else { &mut stroke }, "M{path}h0");
                let _ = write!(area, "M{path} {:.1},{HEIGHT} {:.1},{HEIGHT}z", x(run.last()), x(run.first()));
            }
            for (time_s, value) in points {
                let tooltip =
                    tooltips.entry(*time_s).or_insert_with(|| format::timestamp(time_s.saturating_mul(1000)));
                let _ = write!(tooltip, "\n{}: {}", series.label, label(*value));
            }
            // The legend shows a current value or none.
            let latest =
                points.last().filter(|(time_s, _)| time_s + 3 * range.period_s >= start_s + range.length_s);
            let latest = latest.map_or_else(|| "–".to_owned(), |(_, value)| label(*value));
            lines.push(Line { label: &series.label, latest, stroke, area, dots });
        }
        Self {
            title: &chart.title,
            ticks: [top, top.midpoint(bottom), bottom].map(label),
            start: format::duration(range.length_s * 1000),
            lines,
            threshold: chart.threshold.map(|value| (format!("{:.1}", y(value)), label(value))),
            columns: tooltips
                .into_iter()
                .map(|(time_s, text)| (format!("{:.1}", left(time_s)), text))
                .collect(),
            column_width: format!("{width:.1}"),
        }
    }
}

/// Returns a round upper bound for an axis, whose half is also round.
fn round_up(value: f64) -> f64 {
    if !value.is_normal() {
        return 1.0;
    }
    let magnitude = 10_f64.powf(value.log10().floor());
    let mut bounds = [1.0, 2.0, 3.0, 4.0, 6.0, 8.0].into_iter().map(|step| step * magnitude);
    bounds.find(|bound| *bound >= value).unwrap_or(10.0 * magnitude)
}

/// Formats a value with about three significant digits.
fn number(value: f64) -> String {
    let (value, suffix) = match value.abs() {
        1e12.. => return format!("{value:.1e}"),
        1e9.. => (value / 1e9, "G"),
        1e6.. => (value / 1e6, "M"),
        1e4.. => (value / 1e3, "k"),
        _ => (value, ""),
    };
    let digits = match value.abs() {
        100.0.. => return format!("{value:.0}{suffix}"),
        10.0.. => 1,
        0.1.. => 2,
        _ => 4,
    };
    format!("{}{suffix}", format!("{value:.digits$}").trim_end_matches('0').trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axes_end_at_round_numbers() {
        let axis = |value| number(round_up(value));
        assert_eq!([0.0, 0.013, 57.0, 100.0, 81_000.0].map(axis), ["1", "0.02", "60", "100", "100k"]);
        assert_eq!([0.0, -2.5, 1e100].map(number), ["0", "-2.5", "1.0e100"]);
    }

    #[test]
    fn missing_periods_interrupt_the_line() {
        let chart = Chart::new("CPU", "%", vec![Series::new("Average", ("", ""), &[], "Average")]);
        let figure = Figure::new(&chart, &[vec![(0, 0.0), (60, 100.0), (180, 50.0)]], 0, DEFAULT_RANGE);
        assert_eq!(figure.lines[0].stroke, "M5.0,100.0 15.0,0.0h0");
        assert_eq!(figure.lines[0].dots, "M35.0,50.0h0");
        assert_eq!(figure.lines[0].latest, "–", "the last point is almost an hour old");
    }
}
