//! Thousands of simulated instances on three masters: how fast they join, what they cost while nothing happens, how fast their tasks
//! start and are replaced, and what becomes of them when the leader dies and when a third of them does.
//!
//! Each size has masters and instances of its own, in each round; sizes take turns.

mod faults;
mod shape;

use crate::control::{Control, small, until};
use crate::load::largest;
use crate::measure::{Measure, medians};
use crate::options::{Growing, Wanted};
use crate::peers::{Masters, run};
use crate::processes::{Memory, shares, used_s};
use barque_proto::control::v1::CreateServiceRequest;
use futures::future::try_join_all;
use shape::Shape;
use std::time::Duration;
use tokio::process::Child;
use tokio::time::Instant;

/// The silence after which an instance is lost. It sends eight heartbeats in so long: one a second, as usual, or one in ten.
const LOST_AFTER: Duration = Duration::from_secs(8);
const LOST_AFTER_LONG: Duration = Duration::from_secs(80);
/// The instances live in so many processes, of which one can be killed.
const PROCESSES: u32 = 3;
const FAMILY: &str = "load";
/// How long anything may take, and how often to look.
const PATIENCE: (Duration, Duration) = (Duration::from_secs(900), Duration::from_millis(50));

/// Masters with their instances.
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

pub(crate) fn measure(wanted: &Wanted) -> anyhow::Result<Vec<Measure>> {
    run(async {
        let mut measures = Vec::new();
        for &growing in &wanted.growing {
            for size in growing.sizes(wanted).repeat(wanted.rounds()) {
                eprintln!("fleet: {size} {}", growing.name());
                let mut of_fleet = Vec::new();
                // What was measured before something went wrong still counts.
                if let Err(why) = live(wanted, growing, size, &mut of_fleet).await {
                    eprintln!("fleet: {size} {}: {why:#}", growing.name());
                }
                measures.extend(of_fleet.into_iter().map(|measure| measure.with(size, growing.name())));
            }
        }
        Ok(medians(measures))
    })
}

async fn live(
    wanted: &Wanted,
    growing: Growing,
    size: u32,
    measures: &mut Vec<Measure>,
) -> anyhow::Result<()> {
    let rest = Duration::from_secs(if wanted.quick { 3 } else { 10 });
    let mut fleet = Fleet::start(wanted, growing.shape(size), LOST_AFTER).await?;
    let joined = fleet.join().await?;
    if growing == Growing::Instances {
        measures.extend(joined);
        measures.extend(fleet.rest("a heartbeat a second", rest).await?);
    }
    fleet.control.register(FAMILY, "", small("any")).await?;
    let (created, lost_at_first) = fleet.counting_lost(fleet.create()).await?;
    measures.extend(created);
    if growing == Growing::Tasks {
        measures.extend(fleet.rest("all tasks running", rest).await?);
    }
    let (updated, lost) = fleet.counting_lost(fleet.update()).await?;
    measures.extend(updated);
    let lost = f64::from(lost.max(lost_at_first));
    measures.push(
        Measure::new("instances called lost while tasks started or were replaced", lost, "").aiming_at(0.0),
    );
    measures.extend(Memory::largest(&fleet.masters.processes())?.measures("largest master after that", None));
    measures.extend(fleet.kill_leader().await?);
    measures.push(fleet.lose_a_third().await?);
    fleet.stop().await?;
    if growing == Growing::Instances && !wanted.quick {
        let mut fleet = Fleet::start(wanted, growing.shape(size), LOST_AFTER_LONG).await?;
        fleet.join().await?;
        measures.extend(fleet.rest("one in ten seconds", rest).await?);
        // Heartbeats take the more of the machine the more instances there are: this is how the work itself grows.
        fleet.control.register(FAMILY, "", small("any")).await?;
        fleet.create().await?;
        for measure in fleet.update().await? {
            measures
                .push(Measure { name: format!("{}: a heartbeat in ten seconds", measure.name), ..measure });
        }
        fleet.stop().await?;
    }
    Ok(())
}

impl Fleet {
    async fn start(wanted: &Wanted, shape: Shape, lost_after: Duration) -> anyhow::Result<Self> {
        let lost_after_ms = lost_after.as_millis().to_string();
        let options = ["--agents", "0", "--runtime", "sim", "--lost-after-ms", &lost_after_ms];
        let masters = Masters::start_with(wanted.program.clone(), &options).await?;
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

    /// Processor time that all masters have used, in seconds.
    fn masters_used_s(&self) -> anyhow::Result<f64> {
        self.masters.processes().into_iter().map(used_s).sum()
    }

    async fn join(&mut self) -> anyhow::Result<Vec<Measure>> {
        let (begun, used) = (Instant::now(), self.masters_used_s()?);
        for (number, count) in shape::shares(self.count, PROCESSES).enumerate() {
            self.instances.push(self.masters.simulate(&format!("fleet-{number}"), count)?);
        }
        let (control, count) = (&self.control, self.count);
        until("all instances have joined", PATIENCE, async || {
            Ok(control.status().await?.connected_instance_count == count)
        })
        .await?;
        let rate = f64::from(count) / begun.elapsed().as_secs_f64();
        let each = (self.masters_used_s()? - used) * 1e3 / f64::from(count);
        Ok(vec![
            Measure::new("instances joined", rate, "/s").aiming_at(1_000.0),
            Measure::new("processor time of all masters for one that joins", each, "ms"),
        ])
    }

    /// Nothing happens but heartbeats.
    async fn rest(&self, how: &str, lasts: Duration) -> anyhow::Result<Vec<Measure>> {
        let masters = self.masters.processes();
        let busiest = largest(shares(&masters, lasts).await?);
        let mut measures =
            vec![Measure::new(format!("busiest master at rest, share of a core: {how}"), busiest, "%")];
        measures.extend(Memory::largest(&masters)?.measures(&format!("largest idle master, {how}"), None));
        Ok(measures)
    }

    async fn create(&self) -> anyhow::Result<Vec<Measure>> {
        let (begun, used) = (Instant::now(), self.masters_used_s()?);
        let requests = self.services.iter().map(|service| CreateServiceRequest {
            name: service.name.clone(),
            task_definition: FAMILY.to_owned(),
            desired_count: service.tasks,
            ..CreateServiceRequest::default()
        });
        try_join_all(requests.map(|request| self.control.create_service(request))).await?;
        let mut committed = None;
        until("all tasks run", PATIENCE, async || {
            let status = self.control.status().await?;
            if status.running_task_count + status.pending_task_count == self.total() {
                committed.get_or_insert_with(|| begun.elapsed());
            }
            Ok(status.running_task_count == self.total())
        })
        .await?;
        let total = f64::from(self.total());
        let took_s = begun.elapsed().as_secs_f64();
        let committed_s = committed.map_or(took_s, |after| after.as_secs_f64());
        let each = (self.masters_used_s()? - used) * 1e3 / total;
        Ok(vec![
            Measure::new("tasks: placed and committed", total / committed_s, "/s"),
            Measure::new("tasks: delivered and reported RUNNING", total / took_s, "/s").aiming_at(3_000.0),
            Measure::new("services created until all tasks are RUNNING", took_s, "s"),
            Measure::new("processor time of all masters for a task that starts", each, "ms"),
        ])
    }

    async fn update(&self) -> anyhow::Result<Vec<Measure>> {
        let (begun, used) = (Instant::now(), self.masters_used_s()?);
        self.redeploy().await?;
        self.until_steady().await?;
        let took_s = begun.elapsed().as_secs_f64();
        let each = (self.masters_used_s()? - used) * 1e3 / f64::from(self.total());
        Ok(vec![
            Measure::new("all tasks replaced in a rolling update", took_s, "s"),
            Measure::new("processor time of all masters for a task that is replaced", each, "ms"),
        ])
    }

    async fn redeploy(&self) -> anyhow::Result<()> {
        try_join_all(self.services.iter().map(|service| self.control.redeploy(&service.name))).await.map(drop)
    }

    /// Waits until each service has all its tasks, of one deployment.
    async fn until_steady(&self) -> anyhow::Result<()> {
        for service in &self.services {
            until("all tasks are replaced", PATIENCE, async || {
                let view = self.control.service(&service.name).await?;
                Ok(view.running_count == service.tasks && view.deployments.len() == 1)
            })
            .await?;
        }
        Ok(())
    }
}
