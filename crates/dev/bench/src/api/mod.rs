//! What a caller waits for with many tasks in the state: one task described, a page of them listed, a task run; through the AWS
//! endpoint, signed, and through gRPC.
//!
//! Clients have connections of their own, spread over the masters, and each asks for a task of its own.

mod aws;
mod grpc;
mod operation;

pub(crate) use operation::Operation;

use crate::control::said;
use crate::load::{Caller, Sample, pace, saturate};
use crate::measure::{CLIENTS as CLIENTS_COUNTED, Measure, medians};
use crate::options::Wanted;
use crate::peers::{CLIENTS, run};
use crate::population::{Population, SERVICE};
use crate::processes::used_s;
use clap::ValueEnum;
use std::time::Duration;
use tonic::Status;

#[derive(Debug, Clone, Copy)]
enum Surface {
    Aws,
    Grpc,
}

/// A client of either surface.
enum Client {
    Aws(Box<aws::Client>),
    Grpc(grpc::Client),
}

impl Caller for Client {
    async fn call(&self, _number: u64) -> anyhow::Result<()> {
        match self {
            Self::Aws(client) => client.call().await,
            Self::Grpc(client) => client.call().await.map_err(said_by_operation),
        }
    }
}

fn said_by_operation(status: Status) -> anyhow::Error {
    anyhow::anyhow!("gRPC: {}", said(status))
}

pub(crate) fn measure(wanted: &Wanted) -> anyhow::Result<Vec<Measure>> {
    let (tasks, lasts) =
        if wanted.quick { (10_000, Duration::from_secs(1)) } else { (100_000, Duration::from_secs(3)) };
    run(async {
        let tasks = wanted.sizes(&[tasks]).into_iter().max().unwrap_or(tasks);
        let population = Population::start(wanted, tasks).await?;
        let known = population.control.tasks(SERVICE, "RUNNING").await.map_err(said)?;
        let known: Vec<String> = known.into_iter().filter_map(|view| Some(view.task?.id)).collect();
        let bench = Bench { population, known, lasts };
        let mut measures = Vec::new();
        let is_wanted = |operation: &&Operation| wanted.calls.is_empty() || wanted.calls.contains(operation);
        for operation in Operation::value_variants().iter().copied().filter(|it| is_wanted(&it)) {
            for surface in [Surface::Aws, Surface::Grpc].repeat(wanted.rounds()) {
                measures.extend(bench.measure(operation, surface).await?);
            }
        }
        bench.population.masters.stop().await?;
        Ok(medians(measures))
    })
}

struct Bench {
    population: Population,
    /// Tasks to ask for.
    known: Vec<String>,
    lasts: Duration,
}

impl Bench {
    async fn measure(&self, operation: Operation, surface: Surface) -> anyhow::Result<Vec<Measure>> {
        let surface_name = match surface {
            Surface::Aws => "AWS",
            Surface::Grpc => "gRPC",
        };
        let name = |what: &str| format!("{operation:?}{what}: {surface_name}");
        let (mut measures, mut best) = (Vec::new(), (0.0, 1));
        for count in CLIENTS {
            self.population.settle().await?;
            let masters = self.population.masters.processes();
            let used = || masters.iter().map(|pid| used_s(*pid)).sum::<Result<f64, _>>();
            let clients = self.clients(operation, surface, count).await?;
            let before = used()?;
            let Sample { per_second, p50_ms, p99_ms, .. } = saturate(clients, self.lasts).await?;
            // They work a little longer than is counted.
            let calls = per_second * self.lasts.as_secs_f64() * 1.25;
            let of_one = [
                Measure::new(name(""), per_second, "/s"),
                Measure::new(name(", p50"), p50_ms, "ms"),
                Measure::new(name(", p99"), p99_ms, "ms"),
                Measure::new(name(", processor time of all masters"), (used()? - before) * 1e3 / calls, "ms"),
            ];
            measures.extend(of_one.into_iter().map(|measure| measure.with(count, CLIENTS_COUNTED)));
            if per_second > best.0 {
                best = (per_second, count);
            }
        }
        if operation != Operation::RunTask {
            let clients = self.clients(operation, surface, best.1).await?;
            let half = pace(clients, best.0 / 2.0, self.lasts).await?;
            measures.push(
                Measure::new(name(" at half of its highest rate, p99"), half.p99_ms, "ms").aiming_at(5.0),
            );
        }
        Ok(measures)
    }

    async fn clients(
        &self,
        operation: Operation,
        surface: Surface,
        count: u32,
    ) -> anyhow::Result<Vec<Client>> {
        let access = self.population.masters.access()?;
        let mut clients = Vec::new();
        for (number, task) in (0..count as usize).zip(self.known.iter().cycle()) {
            clients.push(match surface {
                Surface::Aws => {
                    Client::Aws(Box::new(aws::Client::connect(&access, number, operation, task).await?))
                }
                Surface::Grpc => {
                    let addresses = self.population.masters.addresses();
                    let address = &addresses[number % addresses.len()];
                    Client::Grpc(grpc::Client::connect(address, operation, task).await?)
                }
            });
        }
        Ok(clients)
    }
}
