//! One sample of the reservation and utilization of all clusters and services, with ECS's formulas.
//!
//! A task without a usage report is left out of both sides of a ratio, so it never counts as idle. If a master did
//! not respond and may hold that report, the ratio has no value at all.

use std::collections::BTreeMap;

use barque_context::resource_usage::ResourceUsage;
use barque_model::id::ServiceKey;
use barque_model::{
    ClusterName, ContainerInsights, InstanceId, Resources, Service, ServiceStatus, Task, TaskId, TaskStatus,
    Timestamp,
};
use barque_state::State;
use barque_streams::UsageReports;

use super::Reading;
use crate::Metric;

const NAMESPACE: &str = "AWS/ECS";
/// The time within which an agent reports the usage of a new task.
const FIRST_REPORT_MS: u64 = 30_000;
/// The time after a task's start in which its report can be the first. That one spreads the cost of starting over
/// a short interval, and so overstates the load.
const WARM_UP_MS: u64 = 20_000;

/// CPU units and MiB of memory.
type Amounts = [f64; 2];

fn amounts(resources: Resources) -> Amounts {
    [resources.cpu_units.into(), resources.memory_mib.into()]
}

/// The sums behind a percentage.
#[derive(Debug, Clone, Copy, Default)]
struct Ratio {
    part: f64,
    whole: f64,
    terms: u32,
    /// The lowest and highest percentage of one term.
    range: Option<(f64, f64)>,
}

/// The ratios of CPU and memory.
#[derive(Debug, Clone, Copy, Default)]
struct Ratios {
    ratios: [Ratio; 2],
    is_unknown: bool,
}

impl Ratios {
    fn add(&mut self, part: Amounts, whole: Amounts) {
        for ((ratio, part), whole) in
            self.ratios.iter_mut().zip(part).zip(whole).filter(|(_, whole)| *whole > 0.0)
        {
            let percent = 100.0 * part / whole;
            let (low, high) = ratio.range.unwrap_or((percent, percent));
            let range = Some((low.min(percent), high.max(percent)));
            *ratio =
                Ratio { part: ratio.part + part, whole: ratio.whole + whole, terms: ratio.terms + 1, range };
        }
    }

    /// Returns the readings of CPU and memory. `is_per_task` keeps the count and range of the terms.
    fn readings(&self, is_per_task: bool) -> [Option<Reading>; 2] {
        self.ratios.map(|ratio| {
            let (minimum, maximum) = ratio.range.filter(|_| !self.is_unknown)?;
            let total = single(100.0 * ratio.part / ratio.whole, "Percent");
            Some(if is_per_task {
                Reading { minimum, maximum, count: ratio.terms.into(), ..total }
            } else {
                total
            })
        })
    }
}

const fn single(value: f64, unit: &'static str) -> Reading {
    Reading { value, minimum: value, maximum: value, count: 1.0, unit, is_high_resolution: false }
}

#[derive(Debug, Default)]
struct ServiceTotals {
    utilization: Ratios,
    /// The usage of the tasks that reserve none of a resource, and so have no utilization.
    unreserved: Ratios,
    running: u32,
    pending: u32,
}

/// Accumulates one sample, instance by instance.
#[derive(Debug, Default)]
pub struct Sampler {
    used: BTreeMap<TaskId, Amounts>,
    is_complete: bool,
    now: Timestamp,
    /// Reservation and utilization.
    clusters: BTreeMap<ClusterName, [Ratios; 2]>,
    /// Utilization by Auto Scaling group.
    groups: BTreeMap<String, Ratios>,
    services: BTreeMap<ServiceKey, ServiceTotals>,
}

impl Sampler {
    /// Starts a sample of the agents' latest reports.
    #[must_use]
    pub fn new(reports: &UsageReports, now: Timestamp) -> Self {
        let used = reports.tasks.iter().filter_map(|report| {
            let id = report.task[..].try_into().ok()?;
            let used = ResourceUsage::from_report(report);
            let memory_mib = used.memory_bytes as f64 / f64::from(1 << 20);
            Some((TaskId(u128::from_be_bytes(id)), [used.cpu_units as f64, memory_mib]))
        });
        Self { used: used.collect(), is_complete: reports.is_complete, now, ..Self::default() }
    }

    /// Adds an instance and its tasks.
    pub fn add_instance(&mut self, state: &State, id: InstanceId) {
        let Some(instance) = state.instance(id) else { return };
        let is_connected = state.instance_summary(id).is_some_and(|summary| summary.connected);
        let mut total = Amounts::default();
        let mut is_measured = is_connected;
        for task in state.tasks_on(id).filter(|task| is_connected && task.last_status <= TaskStatus::Running)
        {
            let used = self.used.get(&task.id).copied();
            let is_overdue = task.times.started_at.is_some_and(|at| self.now.since_ms(at) > FIRST_REPORT_MS);
            let is_missing = used.is_none() && is_overdue && !task.is_terminating();
            total = std::array::from_fn(|index| total[index] + used.unwrap_or_default()[index]);
            is_measured &= !is_missing;
            self.add_task(task, used, is_missing);
        }
        let registered = amounts(instance.registered);
        let [reservation, utilization] = self.clusters.entry(instance.cluster.clone()).or_default();
        // Once its tasks are given up, a lost instance would count as spare capacity.
        if is_connected || state.tasks_on(id).any(|task| !task.is_terminating()) {
            reservation
                .add(amounts(state.usage(id).map(|usage| usage.reserved).unwrap_or_default()), registered);
        }
        let has_group = !instance.group().is_empty() && !instance.is_fargate();
        let group = has_group.then(|| self.groups.entry(instance.group().to_owned()).or_default());
        for ratios in [utilization].into_iter().chain(group) {
            ratios.is_unknown |= is_connected && !is_measured && !self.is_complete;
            if is_measured {
                ratios.add(total, registered);
            }
        }
    }

    fn add_task(&mut self, task: &Task, used: Option<Amounts>, is_missing: bool) {
        let Some((name, _)) = &task.service else { return };
        let key = ServiceKey { cluster: task.cluster.clone(), name: name.clone() };
        let totals = self.services.entry(key).or_default();
        totals.running += u32::from(task.last_status == TaskStatus::Running);
        totals.pending += u32::from(task.last_status < TaskStatus::Running);
        totals.utilization.is_unknown |= is_missing && !self.is_complete;
        totals.unreserved.is_unknown = totals.utilization.is_unknown;
        // A draining task receives no new work, and would understate the load on the others.
        let is_serving = !task.is_terminating();
        let is_warm = task.times.started_at.is_some_and(|at| self.now.since_ms(at) > WARM_UP_MS);
        if let Some(used) = used.filter(|_| is_serving && is_warm) {
            let reserved = amounts(task.reserved);
            totals.utilization.add(used, reserved);
            // A percentage of 100 is the amount itself.
            totals.unreserved.add(used, reserved.map(|amount| if amount > 0.0 { 0.0 } else { 100.0 }));
        }
    }

    /// Returns the readings of all metrics that have a value.
    #[must_use]
    pub fn finish(self, state: &State) -> Vec<(Metric, Reading)> {
        let mut all = Vec::new();
        for (cluster, [reservation, utilization]) in &self.clusters {
            let names = ["CPUReservation", "MemoryReservation", "CPUUtilization", "MemoryUtilization"];
            let readings = reservation.readings(false).into_iter().chain(utilization.readings(false));
            let metric = |name| Metric::new(NAMESPACE, name, [("ClusterName", cluster.as_str())]);
            all.extend(
                names.into_iter().zip(readings).filter_map(|(name, reading)| Some((metric(name), reading?))),
            );
        }
        for (group, utilization) in &self.groups {
            let metric = Metric::new("AWS/EC2", "CPUUtilization", [("AutoScalingGroupName", group)]);
            all.extend(utilization.readings(true)[0].map(|reading| (metric, reading)));
        }
        let none = ServiceTotals::default();
        for service in state.services().filter(|service| service.status == ServiceStatus::Active) {
            let insights = state.cluster(&service.key.cluster).and_then(|it| it.settings.container_insights);
            let has_insights = insights.is_some_and(|setting| setting != ContainerInsights::Disabled);
            add_service(&mut all, service, self.services.get(&service.key).unwrap_or(&none), has_insights);
        }
        all
    }
}

fn add_service(
    all: &mut Vec<(Metric, Reading)>,
    service: &Service,
    totals: &ServiceTotals,
    has_insights: bool,
) {
    let dimensions =
        [("ClusterName", service.key.cluster.as_str()), ("ServiceName", service.key.name.as_str())];
    let periods_s = service.settings.monitoring.unwrap_or_default().periods_s();
    for ((name, period_s), reading) in periods_s.into_iter().zip(totals.utilization.readings(true)) {
        let reading = reading.map(|reading| Reading { is_high_resolution: period_s < 60, ..reading });
        all.extend(reading.map(|reading| (Metric::new(NAMESPACE, name, dimensions), reading)));
    }
    let absolute = [("CpuUtilized", "None"), ("MemoryUtilized", "Megabytes")];
    for ((name, unit), reading) in absolute.into_iter().zip(totals.unreserved.readings(true)) {
        let reading = reading.map(|reading| Reading { unit, ..reading });
        all.extend(reading.map(|reading| (Metric::new(NAMESPACE, name, dimensions), reading)));
    }
    all.push((Metric::new(NAMESPACE, "LiveTaskCount", dimensions), single(totals.running.into(), "Count")));
    let counts = [
        ("DesiredTaskCount", service.desired_count),
        ("RunningTaskCount", totals.running),
        ("PendingTaskCount", totals.pending),
    ];
    for (name, count) in counts.into_iter().filter(|_| has_insights) {
        all.push((Metric::new("ECS/ContainerInsights", name, dimensions), single(count.into(), "Count")));
    }
}
