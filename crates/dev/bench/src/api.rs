//! Measures the latency and throughput of `DescribeTasks`, `ListTasks`, `TagResource` and `RunTask` with many
//! tasks in the state, through the AWS endpoint and through gRPC.
//!
//! Each client has its own connection and queries its own task. Clients are spread across the masters,
//! starting at the leader. A single writer is also measured through a follower.

mod aws;
mod grpc;
mod iam;
mod operation;

pub(crate) use aws::ecs_request;
pub(crate) use operation::Operation;

use crate::control::status_message;
use crate::load::{Caller, Sample, pace, saturate};
use crate::measure::{CLIENTS as CLIENTS_COUNTED, Measure, medians};
use crate::options::BenchOptions;
use crate::peers::run;
use crate::population::{Population, SERVICE};
use crate::processes::total_cpu_time_s;
use anyhow::Context;
use clap::ValueEnum;
use iam::Principals;
use std::time::Duration;
use tonic::Status;

#[derive(Debug, Clone, Copy)]
enum Surface {
    /// Signed by the administrator.
    Aws,
    AwsAsUser,
    AwsAsRole,
    Grpc,
    /// With a read mask for the ARN and the status.
    GrpcMasked,
}

impl Surface {
    const fn for_operation(operation: Operation) -> &'static [Self] {
        match operation {
            Operation::DescribeTasks => &[Self::Aws, Self::AwsAsUser, Self::AwsAsRole, Self::Grpc],
            Operation::ListTasks => &[Self::Aws, Self::Grpc, Self::GrpcMasked],
            Operation::TagResource | Operation::RunTask => &[Self::Aws, Self::Grpc],
        }
    }
}

/// A client for either API.
enum Client {
    Aws(Box<aws::Client>),
    Grpc(grpc::Client),
}

impl Caller for Client {
    async fn call(&self, number: u64) -> anyhow::Result<()> {
        match self {
            Self::Aws(client) => client.call(number).await,
            Self::Grpc(client) => client.call(number).await.map_err(grpc_error),
        }
    }
}

fn grpc_error(status: Status) -> anyhow::Error {
    anyhow::anyhow!("gRPC: {}", status_message(status))
}

pub(crate) fn measure(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    let (tasks, duration) =
        if options.quick { (10_000, Duration::from_secs(1)) } else { (100_000, Duration::from_secs(3)) };
    run(async {
        let tasks = options.sizes(&[tasks]).into_iter().max().unwrap_or(tasks);
        let population = Population::start(options, tasks).await?;
        let task_ids = population.control.tasks(SERVICE, "RUNNING").await.map_err(status_message)?;
        let task_ids: Vec<String> = task_ids.into_iter().filter_map(|view| Some(view.task?.id)).collect();
        let principals = Principals::create(&population.masters.access()?).await?;
        let bench =
            Bench { population, principals, task_ids, duration, client_counts: options.clients.clone() };
        let mut measures = Vec::new();
        let is_selected =
            |operation: &&Operation| options.calls.is_empty() || options.calls.contains(operation);
        for operation in
            Operation::value_variants().iter().copied().filter(|operation| is_selected(&operation))
        {
            // The operations are independent, so a failure does not discard the results of the others.
            match bench.measure_rounds(operation, options.rounds()).await {
                Ok(results) => measures.extend(results),
                Err(reason) => eprintln!("api: {operation:?}: left out: {reason:#}"),
            }
        }
        bench.population.masters.stop().await?;
        Ok(medians(measures))
    })
}

struct Bench {
    population: Population,
    principals: Principals,
    /// IDs of the tasks to query.
    task_ids: Vec<String>,
    duration: Duration,
    client_counts: Vec<u32>,
}

impl Bench {
    async fn measure_rounds(&self, operation: Operation, rounds: usize) -> anyhow::Result<Vec<Measure>> {
        let mut measures = Vec::new();
        for surface in Surface::for_operation(operation).repeat(rounds) {
            measures.extend(self.measure(operation, surface).await.with_context(|| format!("{surface:?}"))?);
        }
        Ok(measures)
    }

    async fn measure(&self, operation: Operation, surface: Surface) -> anyhow::Result<Vec<Measure>> {
        let surface_name = match surface {
            Surface::Aws => "AWS",
            Surface::AwsAsUser => "AWS as IAM user",
            Surface::AwsAsRole => "AWS as assumed role",
            Surface::Grpc => "gRPC",
            Surface::GrpcMasked => "gRPC with read mask",
        };
        let name = |suffix: &str| format!("{operation:?}{suffix}: {surface_name}");
        let mut measures = Vec::new();
        let mut best = (0.0, 1);
        let leader = self.population.masters.leader().await.context("the masters have no leader")?;
        for &count in &self.client_counts {
            self.population.settle().await?;
            let masters = self.population.masters.processes();
            let cpu_time = || total_cpu_time_s(&masters);
            let clients = self.clients(operation, surface, (leader, count)).await?;
            let before = cpu_time()?;
            let Sample { per_second, p50_ms, p99_ms, .. } = saturate(clients, self.duration).await?;
            // Includes the warm-up, which adds a quarter to the measured period.
            let calls = per_second * self.duration.as_secs_f64() * 1.25;
            let results = [
                Measure::new(name(""), per_second, "/s"),
                Measure::new(name(", p50"), p50_ms, "ms"),
                Measure::new(name(", p99"), p99_ms, "ms"),
                Measure::new(name(", CPU time of all masters"), (cpu_time()? - before) * 1e3 / calls, "ms"),
            ];
            measures.extend(results.into_iter().map(|measure| measure.with_size(count, CLIENTS_COUNTED)));
            if per_second > best.0 {
                best = (per_second, count);
            }
        }
        if operation.is_write() {
            self.population.settle().await?;
            let client = self.clients(operation, surface, (leader + 1, 1)).await?;
            let rate = saturate(client, self.duration).await?.per_second;
            measures.push(Measure::new(name(" by one client of a follower"), rate, "/s"));
        } else {
            let clients = self.clients(operation, surface, (leader, best.1)).await?;
            let half = pace(clients, best.0 / 2.0, self.duration).await?;
            measures
                .push(Measure::new(name(" at half of peak rate, p99"), half.p99_ms, "ms").with_target(5.0));
        }
        Ok(measures)
    }

    /// Connects `count` clients, of which the first calls the master `first`.
    async fn clients(
        &self,
        operation: Operation,
        surface: Surface,
        (first, count): (usize, u32),
    ) -> anyhow::Result<Vec<Client>> {
        let access = self.population.masters.access()?;
        let mut clients = Vec::new();
        for (number, task) in (first..first + count as usize).zip(self.task_ids.iter().cycle()) {
            let aws = async |credentials| {
                let client = aws::Client::connect(&access, credentials, number, operation, task).await?;
                anyhow::Ok(Client::Aws(Box::new(client)))
            };
            let grpc = async |is_masked| {
                let addresses = self.population.masters.addresses();
                let address = &addresses[number % addresses.len()];
                grpc::Client::connect(address, operation, task, is_masked).await.map(Client::Grpc)
            };
            clients.push(match surface {
                Surface::Aws => aws(&self.principals.administrator).await?,
                Surface::AwsAsUser => aws(&self.principals.user).await?,
                Surface::AwsAsRole => aws(&self.principals.session).await?,
                Surface::Grpc => grpc(false).await?,
                Surface::GrpcMasked => grpc(true).await?,
            });
        }
        Ok(clients)
    }
}
