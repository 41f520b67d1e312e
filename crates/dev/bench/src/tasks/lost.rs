//! Measures the time to replace the tasks of one lost host out of three. Both systems use their default
//! heartbeat timeout.

use super::{Installation, Orchestrator, Swarm};
use crate::control::status_message;
use crate::engine::{docker, local};
use crate::options::BenchOptions;
use crate::processes::signal;
use crate::start::IMAGE;
use crate::swarm::Members;
use nix::sys::signal::Signal;
use tokio::time::Instant;

const SERVICE: &str = "lost";
/// Two per host.
const TASKS: u32 = 6;

/// Returns Swarm's recovery time in seconds. The lost host is not the leader.
pub(super) async fn measure_swarm() -> anyhow::Result<f64> {
    let mut members = Members::start_all().await?;
    let file = tempfile::NamedTempFile::new()?;
    let image = file.path().display().to_string();
    let sockets = members.sockets();
    docker(&local()?, &["save", "--output", &image, IMAGE]).await?;
    for socket in &sockets {
        docker(socket, &["load", "--input", &image]).await?;
    }
    let leader = members.leader().await?;
    let swarm = Orchestrator::Swarm(Swarm::existing(sockets[leader].clone()));
    time_to_recover(&swarm, members.kill((leader + 1) % sockets.len())).await
}

/// Returns Barque's recovery time in seconds. The agent is suspended rather than killed, so that it can clean
/// up afterwards; the masters see only missing heartbeats either way.
pub(super) async fn measure_barque(options: &BenchOptions, runtime: &'static str) -> anyhow::Result<f64> {
    let installation = Installation::start(options, runtime, 3).await?;
    let agent = installation.masters.agent()?;
    let barque = Orchestrator::Barque(Box::new(installation));
    let elapsed_s = time_to_recover(&barque, async { signal(agent, Signal::SIGSTOP) }).await;
    signal(agent, Signal::SIGCONT)?;
    barque.stop().await?;
    elapsed_s
}

async fn time_to_recover(
    orchestrator: &Orchestrator,
    loss: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<f64> {
    orchestrator.create(SERVICE, TASKS).await?;
    orchestrator.until(SERVICE, TASKS, |_| true).await?;
    let before = orchestrator.running(SERVICE).await.map_err(status_message)?;
    let started = Instant::now();
    loss.await?;
    orchestrator.until(SERVICE, TASKS, |current| *current != before).await?;
    Ok(started.elapsed().as_secs_f64())
}
