//! The series store and the alarm rows, which CloudWatch shares with the services that publish metrics or scale.
//!
//! ```text
//! put --> series rows (list and quota) --> chunks --> query --> math --> alarm state and trigger
//! ```
//!
//! # Invariants
//! - Points never enter the Raft log. A series costs one row, which is written at most once a day.
//! - Points of one series and period add up, whichever master stored them and in whatever order.
//! - A period without points has no datapoint, and a failed read is an error. Neither reads as zero.
//! - Custom series cannot use up the quota of the namespaces that begin with `AWS/`.
//! - Only a valid alarm is stored, and every change of its configuration adds a history item.
//!
//! # Not here
//! The API and the evaluation of alarms (`barque-cloudwatch`), and the rules of evaluation (`barque-scaling`).
#![warn(missing_docs)]

pub mod alarm;
pub mod ecs;
pub mod math;

mod metric;
mod record;
mod series;
mod statistics;
mod store;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.cloudwatch.v1.rs"));
}

pub use metric::{BUILT_IN_PREFIX, Point};
pub use record::{METRICS, RETENTION_MS, resolution_ms};
pub use series::{BUILT_IN_SERIES_MAX, CUSTOM_SERIES_MAX, expire_series};
pub use statistics::{Statistic, Statistics};
pub use store::{Datapoint, MetricError, PutOutcome, Selection, active_since, merge_units, put, query};
pub use stored::{
    Alarm, AlarmHistoryItem, AlarmStatus, EvaluatorProgress, Metric, MetricQuery, MetricStat, Series, Trigger,
};

use barque_context::Caller;
use barque_service_kit::{Kind, Resource};

/// How long after the end of a period alarms evaluate it. Sources publish their points within this time.
pub const EVALUATION_DELAY_MS: u64 = 5000;
/// One minute.
pub const MINUTE_MS: u64 = 60_000;
/// One hour.
pub const HOUR_MS: u64 = 60 * MINUTE_MS;
/// One day.
pub const DAY_MS: u64 = 24 * HOUR_MS;

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Returns the resource kinds, which `barque-cloudwatch` registers.
#[must_use]
pub const fn kinds() -> [Kind; 6] {
    [
        Kind::of::<Series>(DESCRIPTORS),
        Kind::of::<stored::SeriesUsage>(DESCRIPTORS),
        Kind::of::<Alarm>(DESCRIPTORS),
        Kind::of::<AlarmHistoryItem>(DESCRIPTORS),
        Kind::of::<stored::AlarmHistoryCursor>(DESCRIPTORS),
        Kind::of::<EvaluatorProgress>(DESCRIPTORS),
    ]
}

/// Returns the principal of CloudWatch's own writes.
#[must_use]
pub fn caller() -> Caller {
    Caller { principal: "barque:cloudwatch".to_owned() }
}

impl EvaluatorProgress {
    /// The ID of the only row.
    pub const ID: &'static str = "progress";
}

impl Resource for EvaluatorProgress {
    const KIND: &'static str = "cloudwatch:evaluator-progress";

    fn id(&self) -> String {
        Self::ID.to_owned()
    }
}
