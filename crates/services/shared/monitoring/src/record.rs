//! The records of the chunk family `metrics`, and their roll-up.

use barque_chunks::{Family, Record};
use prost::Message;
use std::collections::BTreeMap;

use crate::statistics::Statistics;
use crate::stored::SeriesPoints;
use crate::{DAY_MS, HOUR_MS, MINUTE_MS};

/// How long points are kept.
pub const RETENTION_MS: u64 = 455 * DAY_MS;
const FIVE_MINUTES_KEPT_MS: u64 = 63 * DAY_MS;
const MINUTES_KEPT_MS: u64 = 15 * DAY_MS;
const SECONDS_KEPT_MS: u64 = 3 * HOUR_MS;
/// The size after which a series continues in another record.
const RECORD_BYTES: usize = 256 << 10;

/// The chunks of points. A record's partition is the namespace, and its key is the hash of the series.
pub static METRICS: Family = Family {
    name: "metrics",
    expires_before_ms: |view, _| Ok(view.now().0.saturating_sub(RETENTION_MS)),
    describe: |_, namespace| Ok(format!("namespace {namespace}")),
    alarm: barque_chunks::AlarmKind::MetricsEvicted,
    merge: Some(roll_up),
    merge_ages_ms: &[SECONDS_KEPT_MS, MINUTES_KEPT_MS, FIVE_MINUTES_KEPT_MS],
};

/// Returns the shortest period that is available for points of this age. The steps are AWS's.
#[must_use]
pub const fn resolution_ms(age_ms: u64) -> u64 {
    if age_ms > FIVE_MINUTES_KEPT_MS {
        HOUR_MS
    } else if age_ms > MINUTES_KEPT_MS {
        5 * MINUTE_MS
    } else if age_ms > SECONDS_KEPT_MS {
        MINUTE_MS
    } else {
        1000
    }
}

/// Returns the key of a series' records: the FNV-1a hash of its ID.
pub(crate) fn key(id: &str) -> u64 {
    id.bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}

/// Values by the ID of their series, their unit and their time.
#[derive(Default)]
pub(crate) struct Batch(pub(crate) BTreeMap<(String, String), BTreeMap<u64, Statistics>>);

impl Batch {
    /// Encodes the values. A record covers at most `span_ms`, so that readers of recent points can skip most.
    pub(crate) fn into_records(self, span_ms: u64) -> Vec<Record> {
        let mut records = Vec::new();
        for ((id, unit), points) in self.0 {
            let partition = id.split('\n').next().unwrap_or_default();
            let mut points = points.into_iter().peekable();
            while let Some(&(start_ms, _)) = points.peek() {
                let mut series = SeriesPoints { id: id.clone(), unit: unit.clone(), points: Vec::new() };
                let mut end_ms = start_ms;
                let mut size_bytes = 0;
                while let Some((at_ms, statistics)) = points
                    .next_if(|(at_ms, _)| at_ms / span_ms == start_ms / span_ms && size_bytes < RECORD_BYTES)
                {
                    let point = statistics.into_stored(at_ms);
                    (end_ms, size_bytes) = (at_ms, size_bytes + point.encoded_len());
                    series.points.push(point);
                }
                let partition = partition.to_owned();
                let data = series.encode_to_vec().into();
                records.push(Record { partition, key: key(&id), start_ms, end_ms, data });
            }
        }
        records
    }
}

/// Merges the records of each series, at the resolution for their age.
fn roll_up(records: Vec<Record>, now_ms: u64) -> Vec<Record> {
    let age_ms = now_ms.saturating_sub(records.iter().map(|record| record.end_ms).max().unwrap_or_default());
    let mut batch = Batch::default();
    let mut undecodable = Vec::new();
    for record in records {
        // A shorter encoding means fields from a later release, which merging would drop.
        let decoded = SeriesPoints::decode(record.data.clone()).ok();
        let Some(series) = decoded.filter(|series| series.encoded_len() == record.data.len()) else {
            undecodable.push(record);
            continue;
        };
        let points = batch.0.entry((series.id, series.unit)).or_default();
        for point in series.points {
            let at_ms = point.at_ms - point.at_ms % resolution_ms(now_ms.saturating_sub(point.at_ms));
            points.entry(at_ms).or_default().merge(&point.into());
        }
    }
    undecodable.extend(batch.into_records(if age_ms > DAY_MS { DAY_MS } else { HOUR_MS }));
    undecodable
}
