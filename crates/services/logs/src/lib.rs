//! Amazon CloudWatch Logs, API version 2014-03-28.
//!
//! The resource store holds groups, streams, filters and policies. Events are records in the chunks of [`LOGS`], with
//! the group's UID as their partition and the stream's UID as their key.
//!
//! ```text
//! PutLogEvents --+--> quota --> chunk --> acknowledgement --+--> metric and subscription filters
//! ingest --------+               |                          +--> OTLP export
//!                                +--> GetLogEvents, FilterLogEvents, StartLiveTail (any master)
//! ```
//!
//! # Invariants
//! - An acknowledged event is durable, and every master can read it.
//! - An event's ID determines its order, and is the same on every master and after compaction. A resent line of an
//!   agent gets the same ID, so reads return it once.
//! - A group or stream never shows the events of a deleted one with the same name.
//! - Ingestion writes no row per batch. The activity of streams is stored later, at a bounded rate.
//! - All queues are bounded. The export never delays ingestion.
//!
//! # Not here
//! The storage and eviction of records (`barque-chunks`), and the log driver (`barque-log-driver`).

mod access;
mod append;
mod event;
mod export;
mod filter;
mod group;
mod ingest;
mod pattern;
mod policy;
mod query_definition;
mod queue;
#[rustfmt::skip]
mod shapes;
mod shipping;
mod status;
mod stream;
mod tagging;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.logs.v1.rs"));
}

pub use append::set_group_rate;
pub use export::{ExportEndpoint, ExportError, export_endpoint, set_export};
pub use ingest::{Batch, Line, ingest};
pub use pattern::{Pattern, PatternError};
pub use shipping::LogServer;
pub use status::{Counter, counters};
pub use stream::upkeep::remove_streams;

use barque_chunks::Family;
use barque_service_kit::{Code, Error, Kind, Service, code as generic};

use shapes::{code, op};

/// The chunks of log events.
pub static LOGS: Family = Family {
    name: "logs",
    expires_before_ms: group::expires_before_ms,
    describe: group::describe_partition,
    alarm: barque_chunks::AlarmKind::LogsEvicted,
    merge: None,
    merge_ages_ms: &[],
};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Performs the operations that access chunks or this master's memory.
struct Api;

/// Returns the `logs` service.
#[must_use]
pub fn service() -> Service {
    barque_chunks::kinds()
        .into_iter()
        .fold(Service::new(include_str!("../model/logs.json")).with_resource_policies(), Service::kind)
        .rename(Code::Internal, code::SERVICE_UNAVAILABLE)
        .rename(Code::Validation, code::INVALID_PARAMETER)
        .rename(generic::CONFLICT, code::OPERATION_ABORTED)
        .rename(generic::INVALID_TOKEN, code::INVALID_PARAMETER)
        .rename(generic::LIMIT_EXCEEDED, code::LIMIT_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, code::TOO_MANY_TAGS)
        .periodic(|master| LOGS.maintainer("log-chunks", master))
        .worker(stream::activity::run)
        .periodic(stream::upkeep::Upkeep)
        .worker(filter::run)
        .worker(export::run)
        .kind(Kind::of::<stored::Group>(DESCRIPTORS))
        .kind(Kind::of::<stored::Stream>(DESCRIPTORS))
        .kind(Kind::of::<stored::MetricFilter>(DESCRIPTORS))
        .kind(Kind::of::<stored::Subscription>(DESCRIPTORS))
        .kind(Kind::of::<stored::Policy>(DESCRIPTORS))
        .mutation::<op::CreateLogGroup>()
        .mutation::<op::DeleteLogGroup>()
        .mutation::<op::PutRetentionPolicy>()
        .mutation::<op::DeleteRetentionPolicy>()
        .mutation::<op::PutLogGroupDeletionProtection>()
        .mutation::<op::CreateLogStream>()
        .mutation::<op::DeleteLogStream>()
        .mutation::<op::TagResource>()
        .mutation::<op::UntagResource>()
        .mutation::<op::TagLogGroup>()
        .mutation::<op::UntagLogGroup>()
        .mutation::<op::PutMetricFilter>()
        .mutation::<op::DeleteMetricFilter>()
        .mutation::<op::DeleteSubscriptionFilter>()
        .mutation::<op::PutResourcePolicy>()
        .mutation::<op::DeleteResourcePolicy>()
        .mutation::<op::PutQueryDefinition>()
        .mutation::<op::DeleteQueryDefinition>()
        .query::<op::DescribeQueryDefinitions>()
        .query::<op::ListLogGroups>()
        .query::<op::ListTagsForResource>()
        .query::<op::ListTagsLogGroup>()
        .query::<op::DescribeMetricFilters>()
        .query::<op::TestMetricFilter>()
        .query::<op::DescribeSubscriptionFilters>()
        .query::<op::DescribeResourcePolicies>()
        .action::<op::DescribeLogGroups>(Api)
        .action::<op::DescribeLogStreams>(Api)
        .action::<op::PutLogEvents>(Api)
        .action::<op::GetLogEvents>(Api)
        .action::<op::FilterLogEvents>(Api)
        .action::<op::PutSubscriptionFilter>(filter::subscription::Subscriber)
        .streaming::<op::StartLiveTail>(Api)
        .recorded_fields(&group::RECORDED)
        .recorded_kind(query_definition::QUERY_DEFINITION)
        // JSON can escape each byte of a full batch as six.
        .body_limit::<op::PutLogEvents>(7 << 20)
}

fn caller() -> barque_context::Caller {
    barque_context::Caller { principal: "barque:logs".to_owned() }
}

/// Converts a time or a size to AWS's `long`.
fn long(value: u64) -> Option<i64> {
    i64::try_from(value).ok()
}

/// Runs CPU-bound work outside the runtime's worker threads.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Error> {
    let failed = |error| Error::new(Code::Internal, format!("Failed to process log events: {error}"));
    tokio::task::spawn_blocking(work).await.map_err(failed)
}
