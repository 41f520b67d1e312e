//! Amazon CloudWatch, API version 2010-08-01: metrics, metric alarms and composite alarms.
//!
//! # Invariants
//! - A transition is committed together with its history, its event and its actions, on condition that the alarm has
//!   not changed since it was read. A new leader therefore neither loses nor repeats one.
//! - A failed read and an outage of the masters are not missing data: the alarm keeps its state.
//! - The rules of composite alarms have no cycles.
//! - Callers cannot publish to the namespaces that begin with `AWS/`.
//! - Without alarms and series, the workers have no timers.
//!
//! # Not here
//! The series store, metric math and alarm rows (`barque-monitoring`), the rules of evaluation (`barque-scaling`), and
//! the delivery of events and actions (`barque-outbox`).
#![warn(missing_docs)]

mod alarm;
mod convert;
mod dashboard;
mod deployment;
mod evaluator;
mod export;
mod metric;
#[rustfmt::skip]
mod shapes;
mod worker;

pub use deployment::DeploymentAlarms;
pub use evaluator::{evaluate_metric_alarms, reconcile_alarm};
pub use export::export;

use barque_monitoring::METRICS;
use barque_service_kit::{Code, Service, code as generic};
use shapes::{code, op};

/// Returns the `cloudwatch` service.
#[must_use]
pub fn service() -> Service {
    let service = Service::new(include_str!("../model/cloudwatch.json"))
        .rename(Code::Internal, code::INTERNAL_SERVICE_FAULT)
        .rename(generic::CONFLICT, code::CONCURRENT_MODIFICATION)
        .rename(generic::TOO_MANY_TAGS, code::INVALID_PARAMETER_VALUE)
        .action::<op::PutMetricData>(metric::Metrics)
        .action::<op::GetMetricData>(metric::Metrics)
        .action::<op::GetMetricStatistics>(metric::Metrics)
        .action::<op::ListMetrics>(metric::Metrics)
        .mutation::<op::PutMetricAlarm>()
        .mutation::<op::PutCompositeAlarm>()
        .mutation::<op::DeleteAlarms>()
        .mutation::<op::SetAlarmState>()
        .mutation::<op::EnableAlarmActions>()
        .mutation::<op::DisableAlarmActions>()
        .mutation::<op::TagResource>()
        .mutation::<op::UntagResource>()
        .mutation::<op::PutDashboard>()
        .mutation::<op::DeleteDashboards>()
        .query::<op::GetDashboard>()
        .query::<op::ListDashboards>()
        .recorded_kind(dashboard::DASHBOARD)
        .query::<op::DescribeAlarms>()
        .query::<op::DescribeAlarmsForMetric>()
        .query::<op::DescribeAlarmHistory>()
        .query::<op::ListTagsForResource>()
        .periodic(|master| METRICS.maintainer("metric-chunks", master))
        .periodic(barque_monitoring::ecs::Publisher)
        .periodic(worker::Evaluator)
        .periodic(worker::SeriesExpiry)
        .reconciler(worker::Alarms);
    barque_monitoring::kinds().into_iter().fold(service, Service::kind)
}
