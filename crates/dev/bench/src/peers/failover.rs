//! Measures write downtime after the leader is killed or stopped.

use super::{Client, Members, Peer, until_ready};
use crate::control::TIMEOUT;
use crate::load::{largest, median};
use crate::measure::Measure;
use crate::processes::{is_running, signal};
use crate::swarm;
use anyhow::{Context, anyhow, bail};
use nix::sys::signal::Signal;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Timeout of one write attempt, because a member without a leader may block the caller.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(100);
const KILLED: &str = "leader killed to the next write";
const STOPPED: &str = "leader stopped gracefully, write downtime";

pub(super) async fn measure(
    clusters: &mut [(Peer, Members); 2],
    quick: bool,
) -> anyhow::Result<Vec<Measure>> {
    let (rounds, swarm_rounds) = if quick { (3, 1) } else { (20, 20) };
    let swarm = swarm::Members::start_all().await;
    let mut swarm = swarm.inspect_err(|reason| eprintln!("failover: without Swarm: {reason:#}")).ok();
    let (mut killed, mut stopped): ([Vec<Duration>; 3], [Vec<Duration>; 2]) = Default::default();
    for round in 0..rounds {
        for (index, (peer, members)) in clusters.iter_mut().enumerate() {
            killed[index].push(signal_leader(*peer, members, Signal::SIGKILL).await?);
            stopped[index].push(signal_leader(*peer, members, Signal::SIGTERM).await?);
        }
        if let Some(members) = swarm.as_mut().filter(|_| round < swarm_rounds) {
            match kill_swarm_leader(members).await {
                Ok(elapsed) => killed[2].push(elapsed),
                Err(reason) => {
                    eprintln!("failover: without Swarm after {round} rounds: {reason:#}");
                    swarm = None;
                }
            }
        }
    }
    Ok([comparison(KILLED, &killed, (600.0, 1200.0)), comparison(STOPPED, &stopped, (300.0, 300.0))].concat())
}

fn comparison(
    label: &str,
    elapsed: &[Vec<Duration>],
    (median_target, longest_target): (f64, f64),
) -> Vec<Measure> {
    let mut measures = Vec::new();
    for (name, elapsed) in
        ["Barque", "etcd", "Swarm"].into_iter().zip(elapsed).filter(|(_, elapsed)| !elapsed.is_empty())
    {
        let elapsed_ms: Vec<f64> = elapsed.iter().map(|elapsed| elapsed.as_secs_f64() * 1000.0).collect();
        let figures = [
            ("median", median(elapsed_ms.clone()), median_target),
            ("longest", largest(elapsed_ms), longest_target),
        ];
        for (figure, value, target) in figures {
            let measure = Measure::new(format!("{label}, {figure}: {name}"), value, "ms");
            measures.push(if name == "Barque" { measure.with_target(target) } else { measure });
        }
    }
    measures
}

/// Signals the leader and returns the longest gap between acknowledged writes, up to the first write that
/// began after the leader exited.
async fn signal_leader(peer: Peer, members: &mut Members, leader_signal: Signal) -> anyhow::Result<Duration> {
    until_ready(peer, members).await?;
    let leader = members.leader().await.with_context(|| format!("{peer:?} has no leader"))?;
    let pid = members.processes()[leader];
    let mut others = members.addresses();
    others.remove(leader);
    let others = [Client::connect(peer, &others[0]).await?, Client::connect(peer, &others[1]).await?];
    signal(pid, leader_signal)?;
    let started = Instant::now();
    let mut longest = Duration::ZERO;
    let mut has_exited = false;
    while !has_exited {
        if started.elapsed() > TIMEOUT {
            bail!("the leader of {peer:?} did not exit");
        }
        has_exited = !is_running(pid);
        longest = longest.max(next_write(async |other| others[other].write(1).await.is_ok()).await?);
    }
    members.restart(leader)?;
    Ok(longest)
}

async fn kill_swarm_leader(members: &mut swarm::Members) -> anyhow::Result<Duration> {
    let leader = members.leader().await?;
    let mut others = members.sockets();
    let socket = others.remove(leader);
    members.kill(leader).await?;
    // The daemon exits shortly after its namespace wrapper is killed.
    while tokio::net::UnixStream::connect(&socket).await.is_ok() {
        sleep(Duration::from_millis(1)).await;
    }
    let elapsed = next_write(async |other| swarm::write(&others[other]).await.is_ok()).await?;
    members.restart(leader).await?;
    Ok(elapsed)
}

/// Retries writes on two members concurrently and returns the time until one succeeds.
pub(crate) async fn next_write(write: impl AsyncFn(usize) -> bool) -> anyhow::Result<Duration> {
    let started = Instant::now();
    let retry = async |other| {
        while timeout(ATTEMPT_TIMEOUT, write(other)).await != Ok(true) {
            sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::select! {
        () = retry(0) => Ok(started.elapsed()),
        () = retry(1) => Ok(started.elapsed()),
        () = sleep(2 * TIMEOUT) => Err(anyhow!("no write succeeded after the leader was lost")),
    }
}
