//! ListMetrics.

use barque_context::{Consistency, MasterContext};
use barque_monitoring::{HOUR_MS, METRICS, Metric, Series, active_since};
use barque_service_kit::{Action, Context, Error, Page, read};
use std::collections::BTreeSet;

use super::Metrics;
use crate::shapes::{DimensionFilter, ListMetricsInput, ListMetricsOutput, op};

const PAGE_SIZE: i32 = 500;

impl Action<op::ListMetrics> for Metrics {
    const FIELDS: &'static [&'static str] =
        &["Namespace", "MetricName", "Dimensions", "RecentlyActive", "NextToken"];
    const IS_AUDITED: bool = false;

    async fn run(&self, context: &Context, input: &ListMetricsInput) -> Result<ListMetricsOutput, Error> {
        let page = Page::new("metrics", input.next_token.as_deref(), PAGE_SIZE)?;
        let recent = match input.recently_active {
            Some(_) => Some(recent_ids(&context.master, input.namespace.as_ref()).await?),
            None => None,
        };
        let prefix = input.namespace.as_ref().map(|namespace| format!("{namespace}\n")).unwrap_or_default();
        let (metrics, next_token) = read(&context.master, Consistency::Linearizable, |view| {
            page.collect(view.list::<Series>(&prefix, page.after()), |series| {
                let metric = Metric::from_id(&series.id);
                let is_recent = recent.as_ref().is_none_or(|recent| recent.contains(&series.id));
                Ok((is_recent && matches(&metric, input)).then(|| metric.into()))
            })
        })
        .await?;
        Ok(ListMetricsOutput { metrics: Some(metrics), next_token, owning_accounts: None })
    }
}

fn matches(metric: &Metric, input: &ListMetricsInput) -> bool {
    let has = |DimensionFilter { name, value }: &DimensionFilter| {
        metric.dimensions.get(name).is_some_and(|own| value.as_ref().is_none_or(|value| value == own))
    };
    input.metric_name.as_ref().is_none_or(|name| *name == metric.name)
        && input.dimensions.iter().flatten().all(has)
}

/// Returns the IDs of the series that have points in the last three hours.
async fn recent_ids(master: &MasterContext, namespace: Option<&String>) -> Result<BTreeSet<String>, Error> {
    let start_ms = master.replica().now().0.saturating_sub(3 * HOUR_MS);
    let mut ids = BTreeSet::new();
    for partition in METRICS.partitions(master) {
        if namespace.is_none_or(|namespace| *namespace == partition) {
            ids.extend(active_since(master, &partition, start_ms).await?);
        }
    }
    Ok(ids)
}
