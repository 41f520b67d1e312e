//! Publishes the metrics of clusters and services.
//!
//! Every 10 seconds, the leader joins the agents' latest usage reports with the tasks in its state. High-resolution
//! metrics are stored at once, and the others as one average per minute.

mod sample;

pub use sample::Sampler;

use std::collections::BTreeMap;

use barque_context::MasterContext;
use barque_model::InstanceId;
use barque_service_kit::Resource;
use barque_service_kit::control::{Event, Leader, Periodic, ProviderError};
use barque_state::State;

use crate::{Alarm, MINUTE_MS, Metric, Point, Statistics, put};

/// The time between samples, which is also the interval of the agents' reports.
const INTERVAL_MS: u64 = 10_000;

/// A metric's value in one sample.
#[derive(Debug, Clone, Copy)]
pub struct Reading {
    /// The value over all tasks or instances.
    pub value: f64,
    /// The lowest value of one task.
    pub minimum: f64,
    /// The highest value of one task.
    pub maximum: f64,
    /// Number of tasks, or 1 for a metric that is not measured per task.
    pub count: f64,
    /// The `StandardUnit`.
    pub unit: &'static str,
    /// Whether the service has configured a period of 20 seconds for the metric.
    pub is_high_resolution: bool,
}

impl Reading {
    /// Returns the statistics of a reading that is one of `readings` in its period, so that the period's
    /// `SampleCount` is the number of tasks.
    fn statistics(&self, readings: f64) -> Statistics {
        let count = self.count / readings;
        Statistics::summary(
            count,
            self.value * count,
            self.minimum.min(self.value),
            self.maximum.max(self.value),
        )
    }
}

/// The readings of the current minute.
#[derive(Debug, Default)]
pub struct Aggregator {
    minute: u64,
    /// By the ID of the metric.
    readings: BTreeMap<String, Vec<Reading>>,
}

impl Aggregator {
    /// Adds the sample taken at `at_ms`, and returns the points that are complete.
    pub fn add(&mut self, at_ms: u64, sample: Vec<(Metric, Reading)>) -> Vec<Point> {
        let mut points = Vec::new();
        if self.minute != at_ms / MINUTE_MS {
            points = self.flush();
            self.minute = at_ms / MINUTE_MS;
        }
        for (metric, reading) in sample {
            if reading.is_high_resolution {
                let point = Point::with_statistics(metric, at_ms, reading.statistics(2.0));
                points.push(point.unit(reading.unit).high_resolution());
            } else {
                self.readings.entry(metric.id()).or_default().push(reading);
            }
        }
        if (at_ms + INTERVAL_MS) / MINUTE_MS != self.minute {
            points.extend(self.flush());
        }
        points
    }

    fn flush(&mut self) -> Vec<Point> {
        let points = std::mem::take(&mut self.readings).into_iter().filter_map(|(id, readings)| {
            let mut statistics = Statistics::default();
            readings.iter().for_each(|reading| statistics.merge(&reading.statistics(readings.len() as f64)));
            Some(
                Point::with_statistics(Metric::from_id(&id), self.minute * MINUTE_MS, statistics)
                    .unit(readings.first()?.unit),
            )
        });
        points.collect()
    }
}

/// The control loop that publishes the metrics.
#[derive(Debug)]
pub struct Publisher(pub MasterContext);

impl Periodic for Publisher {
    type Memory = Aggregator;

    const INTERVAL_MS: u64 = INTERVAL_MS;
    /// The last sample of a period is stored before alarms evaluate that period.
    const PHASE_MS: u64 = 8000;

    fn name(&self) -> &'static str {
        "ecs-metrics"
    }

    async fn is_needed(&self, leader: &Leader) -> bool {
        leader.replica.with_state(is_needed)
    }

    fn concerns(&self, state: &State, _: &Event) -> bool {
        is_needed(state)
    }

    async fn run(&self, leader: &Leader, aggregator: &mut Aggregator) -> Result<(), ProviderError> {
        let points = aggregator.add(Self::slot(leader.now()).0, sample(&self.0).await);
        if !points.is_empty() {
            put(&self.0, points).await?;
        }
        Ok(())
    }
}

/// Without tasks, only an alarm has a use for the metrics: to remove idle instances.
fn is_needed(state: &State) -> bool {
    let (tasks, stopped) = state.task_counts();
    let has_tasks = tasks > stopped;
    has_tasks || state.store().count(Alarm::KIND) > 0
}

/// Reads one instance at a time, so that a large fleet does not hold up the state machine.
async fn sample(master: &MasterContext) -> Vec<(Metric, Reading)> {
    let replica = master.replica();
    let mut sampler = Sampler::new(&master.streams().usage().await, replica.now());
    let instances: Vec<InstanceId> = replica.with_state(|state| state.instances().map(|it| it.id).collect());
    for instance in instances {
        replica.with_state(|state| sampler.add_instance(state, instance));
        tokio::task::coop::consume_budget().await;
    }
    replica.with_state(|state| sampler.finish(state))
}
