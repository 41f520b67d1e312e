//! Compares Barque with Nomad: API throughput, task start, failover and idle memory.
//!
//! Each round starts three servers and one worker of one system, measures them and stops them. The systems
//! take turns and run the same steps through [`Cluster`].

mod barque;
mod cgroups;
mod cluster;
mod wrk;

use crate::control::TIMEOUT;
use crate::daemon::{INSTALL_UTIL_LINUX, http_client, poll, require};
use crate::measure::{Measure, medians};
use crate::options::BenchOptions;
use crate::peers::{next_write, run, value};
use crate::processes::{Memory, is_running, signal, total_cpu_time_s};
use anyhow::{Context, ensure};
use http::Request;
use nix::sys::signal::Signal;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const SERVERS: usize = 3;
const CLIENTS: u32 = 64;
/// Number of distinct values that are written in rotation, so that writes change the stored value.
const VALUES: u64 = 128;
const TASK_MEMORY_MIB: u32 = 32;
/// Time limit and poll interval while tasks start.
const WAIT: (Duration, Duration) = (Duration::from_secs(300), Duration::from_millis(5));

/// Three servers and one worker. Servers are identified by their index.
trait Cluster {
    /// Returns the PIDs of the servers.
    fn servers(&self) -> Vec<u32>;
    /// Returns the PIDs of the worker and its helper processes.
    fn worker(&self) -> anyhow::Result<Vec<u32>>;
    /// Waits until the cluster can tolerate the loss of a server, and returns the leader.
    async fn leader(&self) -> anyhow::Result<usize>;
    /// Returns a request that stores `value` durably.
    fn write(&self, server: usize, value: &str) -> anyhow::Result<Request<String>>;
    /// Returns a request that reads the stored value.
    fn read(&self, server: usize) -> anyhow::Result<Request<String>>;
    /// Creates a service of `count` sleeping tasks.
    async fn create(&self, leader: usize, name: &str, count: u32) -> anyhow::Result<()>;
    /// Returns how many tasks of a service the servers report as running.
    async fn running(&self, leader: usize, name: &str) -> anyhow::Result<u32>;
    /// Restarts a killed server, unless its supervisor does.
    fn restart(&mut self, server: usize) -> anyhow::Result<()>;
}

pub(crate) fn measure(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    ensure!(nix::unistd::geteuid().is_root(), "this suite requires root, for cgroups and namespaces");
    require("nomad", "micromamba install -c conda-forge nomad")?;
    require("wrk", "apt-get install wrk")?;
    require("setpriv", INSTALL_UTIL_LINUX)?;
    require("unshare", INSTALL_UTIL_LINUX)?;
    run(async {
        let mut measures = Vec::new();
        for round in 0..options.rounds() {
            for turn in 0..2 {
                let system = ["Barque", "Nomad"][(round + turn) % 2];
                eprintln!("nomad: round {}: {system}", round + 1);
                let results = if system == "Barque" {
                    let mut cluster = barque::Barque::start(options).await?;
                    let results = run_round(&mut cluster, options).await;
                    // Remove the containers even if a step failed.
                    cluster.stop().await?;
                    results
                } else {
                    run_round(&mut cluster::Nomad::start().await?, options).await
                };
                measures.extend(results.context(system)?.into_iter().map(|measure| measure.of(system)));
            }
        }
        Ok(medians(measures))
    })
}

/// Runs all steps. The names of the measurements do not include the system yet.
async fn run_round(cluster: &mut impl Cluster, options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    let (idle_s, load_s, repetitions) = if options.quick { (1, 1, 1) } else { (10, 4, 3) };
    let leader = cluster.leader().await?;
    sleep(Duration::from_secs(idle_s)).await;
    let memory = [
        ("idle server", Memory::largest(&cluster.servers())?),
        ("idle worker", Memory::total(cluster.worker()?.into_iter())),
    ];

    let writes = (0..VALUES).map(|number| cluster.write(leader, &value(number)));
    let writes = writes.collect::<anyhow::Result<Vec<_>>>()?;
    let mut measures = load(cluster, "durable write", &writes, load_s).await?;
    measures.extend(load(cluster, "read", &[cluster.read(leader)?], load_s).await?);

    // The first task waits for the worker's one-time setup.
    start_tasks(cluster, "first", 1).await?;
    let counts = options.sizes(if options.quick { &[10] } else { &[100] });
    for (number, count) in std::iter::repeat_n(1, repetitions).chain(counts).enumerate() {
        let elapsed_s = start_tasks(cluster, &format!("service-{number}"), count).await?;
        let subject = if count == 1 { "1 task running".to_owned() } else { format!("{count} tasks running") };
        measures.push(Measure::new(subject, elapsed_s, "s").compared_with("Nomad"));
    }
    for _ in 0..repetitions {
        let elapsed_s = kill_leader(cluster).await?;
        measures.push(Measure::new("leader killed to the next write", elapsed_s, "s").compared_with("Nomad"));
    }
    for (subject, Memory { pss_mib, anonymous_mib }) in memory {
        measures.push(Measure::new(format!("{subject}, PSS"), pss_mib, "MiB").compared_with("Nomad"));
        measures.push(Measure::new(format!("{subject}, anonymous memory"), anonymous_mib, "MiB"));
    }
    Ok(measures)
}

/// Measures throughput and the CPU time of all servers per request, after a warm-up of one second.
async fn load(
    cluster: &impl Cluster,
    operation: &str,
    requests: &[Request<String>],
    duration_s: u64,
) -> anyhow::Result<Vec<Measure>> {
    let used_s = || total_cpu_time_s(&cluster.servers());
    wrk::run(requests, CLIENTS, 1).await.with_context(|| format!("{operation}s"))?;
    let before_s = used_s()?;
    let report = wrk::run(requests, CLIENTS, duration_s).await.with_context(|| format!("{operation}s"))?;
    let cpu_us = (used_s()? - before_s) * 1e6 / report.responses;
    Ok(vec![
        Measure::new(format!("{operation}s, {CLIENTS} clients"), report.per_second(), "/s")
            .compared_with("Nomad"),
        Measure::new(format!("CPU time per {operation}"), cpu_us, "us").compared_with("Nomad"),
    ])
}

/// Returns the time in seconds from creating a service until all of its tasks are reported as running.
async fn start_tasks(cluster: &impl Cluster, name: &str, count: u32) -> anyhow::Result<f64> {
    let leader = cluster.leader().await?;
    let started = Instant::now();
    cluster.create(leader, name, count).await?;
    poll("all tasks are running", WAIT, async || Ok(cluster.running(leader, name).await? == count)).await?;
    Ok(started.elapsed().as_secs_f64())
}

/// Returns the time in seconds from killing the leader until another server acknowledges a write.
async fn kill_leader(cluster: &mut impl Cluster) -> anyhow::Result<f64> {
    let http = http_client(None)?;
    let write = async |server: usize| {
        let request = cluster.write(server, &value(rand::random()))?;
        anyhow::Ok(http.execute(request.try_into()?).await?.status().is_success())
    };
    let wait = (TIMEOUT, Duration::from_millis(50));
    for server in 0..SERVERS {
        poll("all servers accept writes", wait, async || Ok(write(server).await.unwrap_or(false))).await?;
    }
    let leader = cluster.leader().await?;
    let pid = *cluster.servers().get(leader).context("the leader is not running")?;
    let started = Instant::now();
    signal(pid, Signal::SIGKILL)?;
    poll("the leader has exited", (TIMEOUT, Duration::from_millis(1)), async || Ok(!is_running(pid))).await?;
    next_write(async |other| write((leader + 1 + other) % SERVERS).await.unwrap_or(false)).await?;
    let elapsed_s = started.elapsed().as_secs_f64();
    cluster.restart(leader)?;
    Ok(elapsed_s)
}
