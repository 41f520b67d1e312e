//! Writes and linearizable reads per second under more and more clients.

use super::{CLIENTS, Client, Members, Peer};
use crate::load::{Caller, Sample, median, saturate};
use crate::measure::Measure;
use crate::options::Wanted;
use crate::processes::{Memory, used_s, written_kib};
use anyhow::{Context, anyhow};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// What a client does, again and again.
#[derive(Debug, Clone, Copy)]
enum Call {
    Write,
    Read,
    /// Asks for nothing: no call can be faster, with this machine and these clients.
    Ping,
}

struct Calling {
    client: Client,
    call: Call,
    /// Calls of all clients.
    made: Arc<AtomicU32>,
}

/// What members took for calls, beside the time of their callers.
#[derive(Debug, Clone, Copy)]
struct Cost {
    calls: Sample,
    /// Processor time of all members for one call.
    processor_us: f64,
    /// What all members wrote to their disks for one call.
    written_kib: f64,
    /// What the largest member holds afterwards.
    memory: Memory,
}

impl Caller for Calling {
    async fn call(&self, number: u64) -> anyhow::Result<()> {
        let done = match self.call {
            Call::Write => self.client.write(number).await,
            Call::Read => self.client.read().await,
            Call::Ping => super::barque::ping(&self.client.channel).await,
        };
        self.made.fetch_add(1, Ordering::Relaxed);
        done.map_err(|status| anyhow!("{:?} refused a call: {status}", self.client.peer))
    }
}

pub(super) async fn measure(all: &[(Peer, Members); 2], wanted: &Wanted) -> anyhow::Result<Vec<Measure>> {
    let (rounds, lasts) = (wanted.rounds(), Duration::from_secs(if wanted.quick { 2 } else { 4 }));
    let mut measures = Vec::new();
    for (call, goal) in [(Call::Write, ("writes", 2.0)), (Call::Read, ("linearizable reads", 3.0))] {
        for clients in wanted.sizes(&CLIENTS) {
            let mut samples: [Vec<Cost>; 2] = Default::default();
            for round in 0..rounds {
                for turn in 0..2 {
                    // Who comes first changes with each round: a disk may tire.
                    let at = (turn + round) % 2;
                    let (peer, members) = &all[at];
                    samples[at].push(load(*peer, members, call, clients, lasts).await?);
                }
            }
            measures.extend(compared(call, goal, clients, &samples));
            if matches!(call, Call::Read) {
                let (peer, members) = &all[0];
                let rate = load(*peer, members, Call::Ping, clients, lasts).await?.calls.per_second;
                measures.push(
                    Measure::new("health checks, which ask no other master", rate, "/s")
                        .with(clients, "clients"),
                );
            }
        }
    }
    Ok(measures)
}

fn compared(
    call: Call,
    (what, aim): (&str, f64),
    clients: u32,
    [ours, theirs]: &[Vec<Cost>; 2],
) -> Vec<Measure> {
    let of = |samples: &[Cost], part: fn(&Cost) -> f64| median(samples.iter().map(part).collect());
    let (rate, p50) = (|it: &Cost| it.calls.per_second, |it: &Cost| it.calls.p50_ms);
    let (p99, processor) = (|it: &Cost| it.calls.p99_ms, |it: &Cost| it.processor_us);
    let ratio = of(ours, rate) / of(theirs, rate).max(f64::MIN_POSITIVE);
    let mut measures = vec![
        Measure::new(format!("{what}: Barque"), of(ours, rate), "/s"),
        Measure::new(format!("{what}: etcd"), of(theirs, rate), "/s"),
        Measure::new(format!("{what}, times etcd"), ratio, "x").aiming_at(aim),
        Measure::new(format!("{what}, p50: Barque"), of(ours, p50), "ms"),
        Measure::new(format!("{what}, p50: etcd"), of(theirs, p50), "ms"),
        Measure::new(format!("{what}, p99: Barque"), of(ours, p99), "ms"),
        Measure::new(format!("{what}, p99: etcd"), of(theirs, p99), "ms"),
        Measure::new(format!("{what}, processor time for one: Barque"), of(ours, processor), "us"),
        Measure::new(format!("{what}, processor time for one: etcd"), of(theirs, processor), "us"),
    ];
    if matches!(call, Call::Write) {
        let written = |it: &Cost| it.written_kib;
        measures.push(Measure::new("written to disks for one write: Barque", of(ours, written), "KiB"));
        measures.push(Measure::new("written to disks for one write: etcd", of(theirs, written), "KiB"));
        for (name, costs) in [("Barque", ours), ("etcd", theirs)] {
            let memory = Memory {
                pss_mib: of(costs, |it| it.memory.pss_mib),
                anonymous_mib: of(costs, |it| it.memory.anonymous_mib),
            };
            measures.extend(memory.measures(&format!("largest {name} member"), None));
        }
    }
    measures.into_iter().map(|measure| measure.with(clients, "clients")).collect()
}

async fn load(
    peer: Peer,
    members: &Members,
    call: Call,
    clients: u32,
    lasts: Duration,
) -> anyhow::Result<Cost> {
    let (addresses, made) = (members.addresses(), Arc::new(AtomicU32::new(0)));
    let mut connected = Vec::new();
    // A single client talks to the leader of either: by way of a follower it would be a matter of luck.
    let leader = members.leader().await.with_context(|| format!("{peer:?} has no leader"))?;
    for (address, _) in addresses.iter().cycle().skip(leader).zip(0..clients) {
        let client = Client::connect(peer, address).await?;
        connected.push(Calling { client, call, made: Arc::clone(&made) });
    }
    let pids = members.processes();
    let taken = || -> anyhow::Result<(f64, f64)> {
        Ok((
            pids.iter().map(|pid| used_s(*pid)).sum::<Result<f64, _>>()?,
            pids.iter().map(|pid| written_kib(*pid)).sum(),
        ))
    };
    let (used_before_s, written_before_kib) = taken()?;
    let calls = saturate(connected, lasts).await?;
    let (used_now_s, written_now_kib) = taken()?;
    let made = f64::from(made.load(Ordering::Relaxed).max(1));
    Ok(Cost {
        calls,
        processor_us: (used_now_s - used_before_s) * 1e6 / made,
        written_kib: (written_now_kib - written_before_kib) / made,
        memory: Memory::largest(&pids)?,
    })
}
