//! Exports the stored metrics in the text format of Prometheus.
//!
//! All of them are one gauge, with the namespace and name as labels. Deriving metric names from them instead would
//! merge metrics that differ only in characters that Prometheus does not allow.

use barque_context::access::Requester;
use barque_context::{Consistency, MasterContext};
use barque_monitoring::{EVALUATION_DELAY_MS, MINUTE_MS, Metric, Selection, Series, Statistic, query};
use barque_service_kit::{Error, Guard, StoreError, read};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

const HEADER: &str = "# HELP cloudwatch_metric A statistic of a CloudWatch metric in the last complete minute.\n\
                      # TYPE cloudwatch_metric gauge\n";
const STATISTICS: [(&str, Statistic); 5] = [
    ("Average", Statistic::Average),
    ("Maximum", Statistic::Maximum),
    ("Minimum", Statistic::Minimum),
    ("SampleCount", Statistic::SampleCount),
    ("Sum", Statistic::Sum),
];

/// Returns the statistics of the last minute that was complete at `now_ms`, for every series of `namespaces` that has
/// points in it. An empty set selects all namespaces. The requester needs `cloudwatch:GetMetricData`.
///
/// # Errors
///
/// Returns an error if access is denied or some points cannot be read.
pub async fn export(
    master: &MasterContext,
    requester: &Requester,
    namespaces: &BTreeSet<String>,
    now_ms: u64,
) -> Result<String, Error> {
    let guard = Guard { master, requester, action: "cloudwatch:GetMetricData", is_audited: false };
    guard.run(|_| Ok(Vec::new()), render(master, namespaces, now_ms)).await
}

async fn render(master: &MasterContext, namespaces: &BTreeSet<String>, now_ms: u64) -> Result<String, Error> {
    let end_ms = now_ms.saturating_sub(EVALUATION_DELAY_MS) / MINUTE_MS * MINUTE_MS;
    let start_ms = end_ms.saturating_sub(MINUTE_MS);
    let mut selections = read(master, Consistency::Stale, |view| {
        let selection = |metric| Selection { metric, unit: None, start_ms, end_ms, period_ms: MINUTE_MS };
        let all = view.list::<Series>("", None).map(|series| Ok(selection(Metric::from_id(&series?.id))));
        all.collect::<Result<Vec<_>, StoreError>>()
    })
    .await?;
    selections.retain(|selection| namespaces.is_empty() || namespaces.contains(&selection.metric.namespace));

    // Prometheus rejects repeated labels, so of two series whose dimensions map to the same ones, the first is kept.
    let mut series = BTreeMap::new();
    for (selection, datapoints) in selections.iter().zip(query(master, &selections).await?) {
        for datapoint in datapoints {
            series.entry(labels(&selection.metric, &datapoint.unit)).or_insert(datapoint.statistics);
        }
    }
    let mut text = HEADER.to_owned();
    for (labels, statistics) in series {
        tokio::task::coop::consume_budget().await;
        for (name, value) in
            STATISTICS.iter().filter_map(|(name, each)| Some((name, statistics.value(*each)?)))
        {
            let _infallible = writeln!(text, "cloudwatch_metric{{{labels}statistic=\"{name}\"}} {value:?}");
        }
    }
    Ok(text)
}

/// Returns the labels of a series, each followed by a comma.
fn labels(metric: &Metric, unit: &str) -> String {
    let own = [("namespace", metric.namespace.as_str()), ("metric_name", &metric.name), ("unit", unit)];
    let mut labels = BTreeMap::from(own.map(|(name, value)| (name.to_owned(), value)));
    for (name, value) in &metric.dimensions {
        let mut label = format!("dimension_{}", snake_case(name));
        while labels.contains_key(&label) {
            label.push('_');
        }
        labels.insert(label, value);
    }
    let escape = |value: &str| value.replace('\\', "\\\\").replace('"', "\\\"");
    labels.iter().map(|(name, value)| format!("{name}=\"{}\",", escape(value))).collect()
}

fn snake_case(name: &str) -> String {
    let mut text = String::new();
    let mut previous = '_';
    for next in name.chars() {
        if next.is_ascii_uppercase() && previous.is_ascii_lowercase() {
            text.push('_');
        }
        text.push(if next.is_ascii_alphanumeric() { next.to_ascii_lowercase() } else { '_' });
        previous = next;
    }
    text
}
