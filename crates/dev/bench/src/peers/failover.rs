//! Ends the leader and counts how long nothing is written.

use super::{Client, Members, Peer, until_ready};
use crate::control::PATIENCE;
use crate::load::{largest, median};
use crate::measure::Measure;
use crate::processes::{is_running, signal};
use crate::swarm;
use anyhow::{Context, anyhow, bail};
use nix::sys::signal::Signal;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long one try may take: members without a leader may let a caller wait.
const TRY_MAX: Duration = Duration::from_millis(100);
const KILLED: &str = "leader killed to the next write";
const STOPPED: &str = "leader told to stop, time without a write";

pub(super) async fn measure(all: &mut [(Peer, Members); 2], quick: bool) -> anyhow::Result<Vec<Measure>> {
    let (rounds, rounds_of_swarm) = if quick { (3, 1) } else { (20, 20) };
    let swarm = swarm::Members::start_all().await;
    let mut swarm = swarm.inspect_err(|why| eprintln!("failover: without Swarm: {why:#}")).ok();
    let (mut killed, mut stopped): ([Vec<Duration>; 3], [Vec<Duration>; 2]) = Default::default();
    for round in 0..rounds {
        for (at, (peer, members)) in all.iter_mut().enumerate() {
            killed[at].push(end_leader(*peer, members, Signal::SIGKILL).await?);
            stopped[at].push(end_leader(*peer, members, Signal::SIGTERM).await?);
        }
        if let Some(members) = swarm.as_mut().filter(|_| round < rounds_of_swarm) {
            match kill_leader_of_swarm(members).await {
                Ok(took) => killed[2].push(took),
                Err(why) => {
                    eprintln!("failover: without Swarm after {round} rounds: {why:#}");
                    swarm = None;
                }
            }
        }
    }
    Ok([compared(KILLED, &killed, (600.0, 1200.0)), compared(STOPPED, &stopped, (300.0, 300.0))].concat())
}

fn compared(what: &str, took: &[Vec<Duration>], (median_aim, longest_aim): (f64, f64)) -> Vec<Measure> {
    let mut measures = Vec::new();
    for (name, took) in ["Barque", "etcd", "Swarm"].into_iter().zip(took).filter(|(_, took)| !took.is_empty())
    {
        let took_ms: Vec<f64> = took.iter().map(|took| took.as_secs_f64() * 1000.0).collect();
        let figures =
            [("median", median(took_ms.clone()), median_aim), ("longest", largest(took_ms), longest_aim)];
        for (figure, value, aim) in figures {
            let measure = Measure::new(format!("{what}, {figure}: {name}"), value, "ms");
            measures.push(if name == "Barque" { measure.aiming_at(aim) } else { measure });
        }
    }
    measures
}

/// The longest time in which neither of the others acknowledges a write, from the signal until one that began without the leader.
async fn end_leader(peer: Peer, members: &mut Members, how: Signal) -> anyhow::Result<Duration> {
    until_ready(peer, members).await?;
    let leader = members.leader().await.with_context(|| format!("{peer:?} has no leader"))?;
    let pid = members.processes()[leader];
    let mut others = members.addresses();
    others.remove(leader);
    let others = [Client::connect(peer, &others[0]).await?, Client::connect(peer, &others[1]).await?];
    signal(pid, how)?;
    let (begun, mut longest, mut is_gone) = (Instant::now(), Duration::ZERO, false);
    while !is_gone {
        if begun.elapsed() > PATIENCE {
            bail!("the leader of {peer:?} does not end");
        }
        is_gone = !is_running(pid);
        longest = longest.max(next_write(async |other| others[other].write(1).await.is_ok()).await?);
    }
    members.revive(leader)?;
    Ok(longest)
}

async fn kill_leader_of_swarm(members: &mut swarm::Members) -> anyhow::Result<Duration> {
    let leader = members.leader().await?;
    let mut others = members.sockets();
    let socket = others.remove(leader);
    members.kill(leader).await?;
    // The Engine follows what holds its machine together within a moment.
    while tokio::net::UnixStream::connect(&socket).await.is_ok() {
        sleep(Duration::from_millis(1)).await;
    }
    let took = next_write(async |other| swarm::write(&others[other]).await.is_ok()).await?;
    members.revive(leader).await?;
    Ok(took)
}

/// How long it takes until one of two members, who are both asked again and again, has written something.
async fn next_write(write: impl AsyncFn(usize) -> bool) -> anyhow::Result<Duration> {
    let begun = Instant::now();
    let tries = async |other| {
        while timeout(TRY_MAX, write(other)).await != Ok(true) {
            sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::select! {
        () = tries(0) => Ok(begun.elapsed()),
        () = tries(1) => Ok(begun.elapsed()),
        () = sleep(2 * PATIENCE) => Err(anyhow!("nothing is written without the leader")),
    }
}
