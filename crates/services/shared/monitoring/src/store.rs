//! Writes and reads points.

use barque_chunks::{ChunkError, Record};
use barque_context::MasterContext;
use barque_service_kit::{Code, Error, StoreError};
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::metric::Point;
use crate::record::{Batch, METRICS, key};
use crate::statistics::Statistics;
use crate::stored::{Metric, SeriesPoints};
use crate::{HOUR_MS, MINUTE_MS, series};

/// The size after which a put continues in another append. PutMetricData never reaches it.
const APPEND_BYTES: usize = 6 << 20;
/// Maximum memory of the result of a query, which is about 500,000 datapoints.
const RESULT_BYTES_MAX: usize = 64 << 20;

/// A failed write or read of points.
#[derive(Debug, Clone, thiserror::Error)]
pub enum MetricError {
    /// The chunks are unavailable, or the write was throttled.
    #[error(transparent)]
    Chunk(#[from] ChunkError),
    /// The list of series is unavailable.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A record is corrupt.
    #[error("Failed to decode stored points: {0}")]
    Undecodable(#[from] prost::DecodeError),
}

impl From<MetricError> for Error {
    fn from(error: MetricError) -> Self {
        match error {
            MetricError::Chunk(error) => error.into(),
            MetricError::Store(error) => error.into(),
            MetricError::Undecodable(_) => Self::new(Code::Internal, error.to_string()),
        }
    }
}

/// The result of [`put`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PutOutcome {
    /// Number of points that were invalid or whose series exceeded its quota. The others were stored.
    pub rejected: usize,
}

/// Stores points durably. Points of one series and time add up. Rejected points are counted and logged.
///
/// # Errors
///
/// Returns an error if the write was throttled or the masters are unavailable.
pub async fn put(master: &MasterContext, points: Vec<Point>) -> Result<PutOutcome, MetricError> {
    let total = points.len();
    let is_valid = |point: &Point| point.statistics.is_valid() && point.metric.validate().is_ok();
    let valid: Vec<_> = points.into_iter().filter(is_valid).map(|point| (point.metric.id(), point)).collect();
    let over_quota = series::activate(master, valid.iter().map(|(id, _)| id.as_str()).collect()).await?;

    let mut batch = Batch::default();
    let mut rejected = total - valid.len();
    for (id, point) in &valid {
        if over_quota.contains(id.as_str()) {
            rejected += 1;
        } else if !point.statistics.is_empty() {
            let at_ms = point.at_ms - point.at_ms % if point.is_high_resolution { 1000 } else { MINUTE_MS };
            let points = batch.0.entry((id.clone(), point.unit.clone())).or_default();
            points.entry(at_ms).or_default().merge(&point.statistics);
        }
    }
    report(master, rejected, over_quota.first().copied());

    let mut records = batch.into_records(HOUR_MS).into_iter().peekable();
    while records.peek().is_some() {
        let mut size_bytes = 0;
        let next = || {
            let record = records.next_if(|_| size_bytes < APPEND_BYTES)?;
            size_bytes += size_of::<Record>() + record.partition.len() + record.data.len();
            Some(record)
        };
        let appended = std::iter::from_fn(next).collect();
        METRICS.append(master, appended).await?;
    }
    Ok(PutOutcome { rejected })
}

/// The minute in which this master last logged rejected points.
#[derive(Default)]
struct LastWarning(AtomicU64);

fn report(master: &MasterContext, rejected: usize, over_quota: Option<&str>) {
    if rejected == 0 {
        return;
    }
    if let Some(metrics) = barque_telemetry::metrics::master() {
        metrics.points_rejected.inc_by(rejected as u64);
    }
    let minute = master.replica().now().0 / MINUTE_MS;
    if master.local::<LastWarning>().0.swap(minute, Relaxed) != minute {
        let example = over_quota.map(Metric::from_id);
        tracing::warn!(
            rejected,
            ?example,
            "rejected metric points that are invalid or exceed the quota on series"
        );
    }
}

/// The points that [`query`] aggregates.
#[derive(Debug, Clone, PartialEq)]
pub struct Selection {
    /// The metric.
    pub metric: Metric,
    /// The unit of the points; `None` selects all.
    pub unit: Option<String>,
    /// The start of the first period, in milliseconds since the Unix epoch.
    pub start_ms: u64,
    /// The exclusive end.
    pub end_ms: u64,
    /// The length of a period.
    pub period_ms: u64,
}

/// The values of one unit in one period.
#[derive(Debug, Clone, PartialEq)]
pub struct Datapoint {
    /// The start of the period.
    pub at_ms: u64,
    /// The timestamp of the newest point in the period.
    pub newest_at_ms: u64,
    /// The unit.
    pub unit: String,
    /// The values.
    pub statistics: Statistics,
}

/// Returns the datapoints of each selection, oldest first. A period without points has none. The result includes every
/// point that was acknowledged before the call.
///
/// # Errors
///
/// Returns an error if the object of some point cannot be read. Only a chunk whose row cannot be decoded is omitted.
pub async fn query(
    master: &MasterContext,
    selections: &[Selection],
) -> Result<Vec<Vec<Datapoint>>, MetricError> {
    let mut reads = BTreeMap::<_, BTreeMap<String, Vec<usize>>>::new();
    for (index, Selection { metric, start_ms, end_ms, .. }) in selections.iter().enumerate() {
        if start_ms < end_ms {
            let read = reads.entry((&metric.namespace, *start_ms, *end_ms)).or_default();
            read.entry(metric.id()).or_default().push(index);
        }
    }
    let mut results = vec![BTreeMap::<(u64, String), (u64, Statistics)>::new(); selections.len()];
    let mut size_bytes = 0;
    for ((partition, start_ms, end_ms), wanted) in reads {
        let keys = Vec::from_iter(wanted.keys().map(|id| key(id)).collect::<BTreeSet<_>>());
        let records = barque_chunks::Selection { partition, time_ms: start_ms..=end_ms - 1, keys: &keys };
        for record in METRICS.read(master, &records).await? {
            tokio::task::coop::consume_budget().await;
            let SeriesPoints { id, unit, points } = SeriesPoints::decode(record.data)?;
            let indexes = wanted.get(&id).map_or(&[][..], Vec::as_slice);
            for point in points.into_iter().filter(|point| (start_ms..end_ms).contains(&point.at_ms)) {
                let at_ms = point.at_ms;
                let statistics = Statistics::from(point);
                for &index in indexes {
                    let selection = &selections[index];
                    if selection.unit.as_ref().is_none_or(|wanted| *wanted == unit) {
                        let period_start_ms = at_ms - (at_ms - start_ms) % selection.period_ms.max(1);
                        let (newest_at_ms, merged) =
                            results[index].entry((period_start_ms, unit.clone())).or_default();
                        *newest_at_ms = at_ms.max(*newest_at_ms);

                        size_bytes -= merged.size_bytes();
                        merged.merge(&statistics);
                        size_bytes += merged.size_bytes();
                    }
                }
                if size_bytes > RESULT_BYTES_MAX {
                    return Err(ChunkError::TooLarge.into());
                }
            }
        }
    }
    let datapoint =
        |((at_ms, unit), (newest_at_ms, statistics))| Datapoint { at_ms, newest_at_ms, unit, statistics };
    Ok(results.into_iter().map(|periods| periods.into_iter().map(datapoint).collect()).collect())
}

/// Returns the IDs of the series of a namespace that have points at or after `start_ms`.
///
/// # Errors
///
/// Same as [`query`].
pub async fn active_since(
    master: &MasterContext,
    namespace: &str,
    start_ms: u64,
) -> Result<BTreeSet<String>, MetricError> {
    let selection =
        barque_chunks::Selection { partition: namespace, time_ms: start_ms..=u64::MAX, keys: &[] };
    let records = METRICS.read(master, &selection).await?.into_iter();
    let one_per_series: BTreeMap<_, _> = records.map(|record| (record.key, record.data)).collect();
    one_per_series.into_values().map(|data| Ok(SeriesPoints::decode(data)?.id)).collect()
}

/// Merges the datapoints of all units, and returns the values by the start of their period.
#[must_use]
pub fn merge_units(datapoints: &[Datapoint]) -> BTreeMap<u64, Statistics> {
    let mut merged = BTreeMap::<u64, Statistics>::new();
    for datapoint in datapoints {
        merged.entry(datapoint.at_ms).or_default().merge(&datapoint.statistics);
    }
    merged
}
