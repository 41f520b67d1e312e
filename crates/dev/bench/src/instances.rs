//! Measures thousands of simulated instances on three masters: join rate, idle cost, task start and
//! replacement rates, and recovery from losing the leader or a third of the instances.
//!
//! Every round of every size starts new masters and instances. Sizes are interleaved.

mod faults;
mod shape;

use crate::control::{Control, small_container, until};
use crate::load::largest;
use crate::measure::{Measure, medians};
use crate::options::{BenchOptions, Dimension};
use crate::peers::{Masters, run};
use crate::processes::{Memory, cpu_percent, total_cpu_time_s};
use barque_proto::control::v1::CreateServiceRequest;
use futures::future::try_join_all;
use shape::Shape;
use std::time::Duration;
use tokio::process::Child;
use tokio::time::Instant;

/// Heartbeat timeouts. Agents send eight heartbeats per timeout: one per second by default, or one per ten
/// seconds.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(8);
const HEARTBEAT_TIMEOUT_LONG: Duration = Duration::from_secs(80);
/// Number of processes that host the instances, so that a third can be killed.
const PROCESSES: u32 = 3;
const FAMILY: &str = "load";
/// Timeout and poll interval of every wait.
const WAIT: (Duration, Duration) = (Duration::from_secs(900), Duration::from_millis(50));

/// Masters and their simulated instances.
struct Fleet {
    masters: Masters,
    control: Control,
    instances: Vec<Child>,
    count: u32,
    services: Vec<Service>,
}

struct Service {
    name: String,
    tasks: u32,
}

pub(crate) fn measure(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    run(async {
        let mut measures = Vec::new();
        for &growing in &options.growing {
            for size in growing.sizes(options).repeat(options.rounds()) {
                eprintln!("fleet: {size} {}", growing.name());
                let mut fleet_measures = Vec::new();
                // Keep the measurements taken before a failure.
                if let Err(reason) = run_round(options, growing, size, &mut fleet_measures).await {
                    eprintln!("fleet: {size} {}: {reason:#}", growing.name());
                }
                measures.extend(
                    fleet_measures.into_iter().map(|measure| measure.with_size(size, growing.name())),
                );
            }
        }
        Ok(medians(measures))
    })
}

async fn run_round(
    options: &BenchOptions,
    growing: Dimension,
    size: u32,
    measures: &mut Vec<Measure>,
) -> anyhow::Result<()> {
    let idle_time = Duration::from_secs(if options.quick { 3 } else { 10 });
    let mut fleet = Fleet::start(options, growing.shape(size), HEARTBEAT_TIMEOUT).await?;
    let joined = fleet.join().await?;
    if growing == Dimension::Instances {
        measures.extend(joined);
        measures.extend(fleet.measure_idle("1 s heartbeat", idle_time).await?);
    }
    fleet.control.register(FAMILY, "", small_container("any")).await?;
    let (created, lost_at_first) = fleet.counting_lost(fleet.create()).await?;
    measures.extend(created);
    if growing == Dimension::Tasks {
        measures.extend(fleet.measure_idle("all tasks running", idle_time).await?);
    }
    let (updated, lost) = fleet.counting_lost(fleet.update()).await?;
    measures.extend(updated);
    let lost = f64::from(lost.max(lost_at_first));
    measures.push(
        Measure::new("instances marked lost while tasks started or were replaced", lost, "").with_target(0.0),
    );
    measures.extend(Memory::largest(&fleet.masters.processes())?.measures("largest master after that", None));
    measures.extend(fleet.kill_leader().await?);
    measures.push(fleet.lose_a_third().await?);
    fleet.stop().await?;
    if growing == Dimension::Instances && !options.quick {
        let mut fleet = Fleet::start(options, growing.shape(size), HEARTBEAT_TIMEOUT_LONG).await?;
        fleet.join().await?;
        measures.extend(fleet.measure_idle("10 s heartbeat", idle_time).await?);
        // Heartbeat load grows with the instance count, so slow heartbeats isolate how the update itself
        // scales.
        fleet.control.register(FAMILY, "", small_container("any")).await?;
        fleet.create().await?;
        for measure in fleet.update().await? {
            measures.push(Measure { name: format!("{}: 10 s heartbeat", measure.name), ..measure });
        }
        fleet.stop().await?;
    }
    Ok(())
}

impl Fleet {
    async fn start(options: &BenchOptions, shape: Shape, lost_after: Duration) -> anyhow::Result<Self> {
        let lost_after_ms = lost_after.as_millis().to_string();
        let dev_args = ["--agents", "0", "--runtime", "sim", "--lost-after-ms", &lost_after_ms];
        let masters = Masters::start_with(options.program.clone(), &dev_args).await?;
        let control = Control::connect(&masters.addresses()).await?;
        let services = shape.services().enumerate();
        let services =
            services.map(|(number, tasks)| Service { name: format!("load-{number}"), tasks }).collect();
        Ok(Self { masters, control, instances: Vec::new(), count: shape.instances, services })
    }

    async fn stop(self) -> anyhow::Result<()> {
        drop((self.instances, self.control));
        self.masters.stop().await
    }

    fn total(&self) -> u32 {
        self.services.iter().map(|service| service.tasks).sum()
    }

    /// Returns the total CPU time of all masters, in seconds.
    fn masters_used_s(&self) -> anyhow::Result<f64> {
        total_cpu_time_s(&self.masters.processes())
    }

    async fn join(&mut self) -> anyhow::Result<Vec<Measure>> {
        let started = Instant::now();
        let cpu_before_s = self.masters_used_s()?;
        for (number, count) in shape::shares(self.count, PROCESSES).enumerate() {
            self.instances.push(self.masters.simulate(&format!("fleet-{number}"), count)?);
        }
        let control = &self.control;
        let count = self.count;
        until("all instances have joined", WAIT, async || {
            Ok(control.status().await?.connected_instance_count == count)
        })
        .await?;
        let rate = f64::from(count) / started.elapsed().as_secs_f64();
        let cpu_ms_each = (self.masters_used_s()? - cpu_before_s) * 1e3 / f64::from(count);
        Ok(vec![
            Measure::new("instances joined", rate, "/s").with_target(1_000.0),
            Measure::new("CPU time of all masters per instance joined", cpu_ms_each, "ms"),
        ])
    }

    /// Measures the masters while only heartbeats arrive.
    async fn measure_idle(&self, label: &str, duration: Duration) -> anyhow::Result<Vec<Measure>> {
        let masters = self.masters.processes();
        let busiest = largest(cpu_percent(&masters, duration).await?);
        let mut measures = vec![Measure::new(format!("busiest idle master, CPU: {label}"), busiest, "%")];
        measures.extend(Memory::largest(&masters)?.measures(&format!("largest idle master, {label}"), None));
        Ok(measures)
    }

    async fn create(&self) -> anyhow::Result<Vec<Measure>> {
        let started = Instant::now();
        let cpu_before_s = self.masters_used_s()?;
        let requests = self.services.iter().map(|service| CreateServiceRequest {
            name: service.name.clone(),
            task_definition: FAMILY.to_owned(),
            desired_count: service.tasks,
            ..CreateServiceRequest::default()
        });
        try_join_all(requests.map(|request| self.control.create_service(request))).await?;
        let mut committed = None;
        until("all tasks are running", WAIT, async || {
            let status = self.control.status().await?;
            if status.running_task_count + status.pending_task_count == self.total() {
                committed.get_or_insert_with(|| started.elapsed());
            }
            Ok(status.running_task_count == self.total())
        })
        .await?;
        let total = f64::from(self.total());
        let elapsed_s = started.elapsed().as_secs_f64();
        let committed_s = committed.map_or(elapsed_s, |after| after.as_secs_f64());
        let cpu_ms_each = (self.masters_used_s()? - cpu_before_s) * 1e3 / total;
        Ok(vec![
            Measure::new("tasks: placed and committed", total / committed_s, "/s"),
            Measure::new("tasks: delivered and reported RUNNING", total / elapsed_s, "/s")
                .with_target(3_000.0),
            Measure::new("services created until all tasks are RUNNING", elapsed_s, "s"),
            Measure::new("CPU time of all masters per task started", cpu_ms_each, "ms"),
        ])
    }

    async fn update(&self) -> anyhow::Result<Vec<Measure>> {
        let started = Instant::now();
        let cpu_before_s = self.masters_used_s()?;
        self.redeploy().await?;
        self.until_steady().await?;
        let elapsed_s = started.elapsed().as_secs_f64();
        let cpu_ms_each = (self.masters_used_s()? - cpu_before_s) * 1e3 / f64::from(self.total());
        Ok(vec![
            Measure::new("all tasks replaced in a rolling update", elapsed_s, "s"),
            Measure::new("CPU time of all masters per task replaced", cpu_ms_each, "ms"),
        ])
    }

    async fn redeploy(&self) -> anyhow::Result<()> {
        try_join_all(self.services.iter().map(|service| self.control.redeploy(&service.name))).await.map(drop)
    }

    /// Waits until each service has a single deployment with all tasks running.
    async fn until_steady(&self) -> anyhow::Result<()> {
        for service in &self.services {
            until("all tasks are replaced", WAIT, async || {
                let view = self.control.service(&service.name).await?;
                Ok(view.running_count == service.tasks && view.deployments.len() == 1)
            })
            .await?;
        }
        Ok(())
    }
}
