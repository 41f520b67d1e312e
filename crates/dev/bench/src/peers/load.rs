//! Measures writes and linearizable reads per second at increasing client counts.

use super::{CLIENTS, Client, Members, Peer};
use crate::load::{Caller, Sample, median, saturate};
use crate::measure::Measure;
use crate::options::BenchOptions;
use crate::processes::{Memory, total_cpu_time_s, written_kib};
use anyhow::{Context, anyhow};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// The call that a client repeats.
#[derive(Debug, Clone, Copy)]
enum Call {
    Write,
    Read,
    /// A health check, which gives the baseline for this host and these clients.
    Ping,
}

struct LoadClient {
    client: Client,
    call: Call,
    /// Number of calls made by all clients.
    call_count: Arc<AtomicU32>,
}

/// Client-side results and server-side resource usage of one run.
#[derive(Debug, Clone, Copy)]
struct Cost {
    calls: Sample,
    /// CPU time of all members per call.
    cpu_us: f64,
    /// Disk writes of all members per call.
    written_kib: f64,
    /// Resident memory of the largest member after the run.
    memory: Memory,
}

impl Caller for LoadClient {
    async fn call(&self, number: u64) -> anyhow::Result<()> {
        let result = match self.call {
            Call::Write => self.client.write(number).await,
            Call::Read => self.client.read().await,
            Call::Ping => super::barque::ping(&self.client.channel).await,
        };
        self.call_count.fetch_add(1, Ordering::Relaxed);
        result.map_err(|status| anyhow!("{:?} rejected a call: {status}", self.client.peer))
    }
}

pub(super) async fn measure(
    clusters: &[(Peer, Members); 2],
    options: &BenchOptions,
) -> anyhow::Result<Vec<Measure>> {
    let rounds = options.rounds();
    let duration = Duration::from_secs(if options.quick { 2 } else { 4 });
    let mut measures = Vec::new();
    for (call, goal) in [(Call::Write, ("writes", 2.0)), (Call::Read, ("linearizable reads", 3.0))] {
        for clients in options.sizes(&CLIENTS) {
            let mut samples: [Vec<Cost>; 2] = Default::default();
            for round in 0..rounds {
                for turn in 0..2 {
                    // Alternate the order, because disk throughput may degrade over time.
                    let index = (turn + round) % 2;
                    let (peer, members) = &clusters[index];
                    samples[index].push(load(*peer, members, call, clients, duration).await?);
                }
            }
            measures.extend(comparison(call, goal, clients, &samples));
            if matches!(call, Call::Read) {
                let (peer, members) = &clusters[0];
                let rate = load(*peer, members, Call::Ping, clients, duration).await?.calls.per_second;
                measures.push(
                    Measure::new("health checks (no replication)", rate, "/s").with_size(clients, "clients"),
                );
            }
        }
    }
    Ok(measures)
}

/// Compares the reads of masters with lease reads and of masters with read index, in that order.
pub(super) async fn measure_read_modes(
    clusters: &[Members; 2],
    options: &BenchOptions,
) -> anyhow::Result<Vec<Measure>> {
    let duration = Duration::from_secs(if options.quick { 2 } else { 4 });
    let mut measures = Vec::new();
    for clients in options.sizes(&CLIENTS) {
        let mut samples: [Vec<Cost>; 2] = Default::default();
        for round in 0..options.rounds() {
            for index in [round % 2, (round + 1) % 2] {
                samples[index]
                    .push(load(Peer::Barque, &clusters[index], Call::Read, clients, duration).await?);
            }
        }
        let mut compare = |label: &str, unit, metric: fn(&Cost) -> f64| {
            let [lease, read_index] =
                samples.each_ref().map(|costs| median(costs.iter().map(metric).collect()));
            let rows = [
                Measure::new(format!("{label}: lease"), lease, unit),
                Measure::new(format!("{label}: read index"), read_index, unit),
                Measure::new(format!("{label}, lease relative to read index"), lease / read_index, "x"),
            ];
            measures.extend(rows.map(|row| row.with_size(clients, "clients")));
        };
        compare("reads", "/s", |cost| cost.calls.per_second);
        compare("reads, p50", "ms", |cost| cost.calls.p50_ms);
        compare("reads, CPU time per call", "us", |cost| cost.cpu_us);
    }
    Ok(measures)
}

fn comparison(
    call: Call,
    (label, target): (&str, f64),
    clients: u32,
    [barque, etcd]: &[Vec<Cost>; 2],
) -> Vec<Measure> {
    let median_of = |samples: &[Cost], metric: fn(&Cost) -> f64| median(samples.iter().map(metric).collect());
    let rate = |cost: &Cost| cost.calls.per_second;
    let p50 = |cost: &Cost| cost.calls.p50_ms;
    let p99 = |cost: &Cost| cost.calls.p99_ms;
    let cpu = |cost: &Cost| cost.cpu_us;
    let ratio = median_of(barque, rate) / median_of(etcd, rate).max(f64::MIN_POSITIVE);
    let mut measures = vec![
        Measure::new(format!("{label}: Barque"), median_of(barque, rate), "/s"),
        Measure::new(format!("{label}: etcd"), median_of(etcd, rate), "/s"),
        Measure::new(format!("{label}, relative to etcd"), ratio, "x").with_target(target),
        Measure::new(format!("{label}, p50: Barque"), median_of(barque, p50), "ms"),
        Measure::new(format!("{label}, p50: etcd"), median_of(etcd, p50), "ms"),
        Measure::new(format!("{label}, p99: Barque"), median_of(barque, p99), "ms"),
        Measure::new(format!("{label}, p99: etcd"), median_of(etcd, p99), "ms"),
        Measure::new(format!("{label}, CPU time per call: Barque"), median_of(barque, cpu), "us")
            .compared_with("etcd"),
        Measure::new(format!("{label}, CPU time per call: etcd"), median_of(etcd, cpu), "us"),
    ];
    if matches!(call, Call::Write) {
        let written = |cost: &Cost| cost.written_kib;
        measures.push(Measure::new("disk writes per write: Barque", median_of(barque, written), "KiB"));
        measures.push(Measure::new("disk writes per write: etcd", median_of(etcd, written), "KiB"));
        for (name, costs) in [("Barque", barque), ("etcd", etcd)] {
            let memory = Memory {
                pss_mib: median_of(costs, |cost| cost.memory.pss_mib),
                anonymous_mib: median_of(costs, |cost| cost.memory.anonymous_mib),
            };
            measures.extend(memory.measures(&format!("largest {name} member"), None));
        }
    }
    measures.into_iter().map(|measure| measure.with_size(clients, "clients")).collect()
}

async fn load(
    peer: Peer,
    members: &Members,
    call: Call,
    clients: u32,
    duration: Duration,
) -> anyhow::Result<Cost> {
    let addresses = members.addresses();
    let call_count = Arc::new(AtomicU32::new(0));
    let mut connected = Vec::new();
    // Start at the leader, so that a single client never goes through a follower by chance.
    let leader = members.leader().await.with_context(|| format!("{peer:?} has no leader"))?;
    for (address, _) in addresses.iter().cycle().skip(leader).zip(0..clients) {
        let client = Client::connect(peer, address).await?;
        connected.push(LoadClient { client, call, call_count: Arc::clone(&call_count) });
    }
    let pids = members.processes();
    let usage = || -> anyhow::Result<(f64, f64)> {
        Ok((total_cpu_time_s(&pids)?, pids.iter().map(|pid| written_kib(*pid)).sum()))
    };
    let (used_before_s, written_before_kib) = usage()?;
    let calls = saturate(connected, duration).await?;
    let (used_now_s, written_now_kib) = usage()?;
    let call_count = f64::from(call_count.load(Ordering::Relaxed).max(1));
    Ok(Cost {
        calls,
        cpu_us: (used_now_s - used_before_s) * 1e6 / call_count,
        written_kib: (written_now_kib - written_before_kib) / call_count,
        memory: Memory::largest(&pids)?,
    })
}
