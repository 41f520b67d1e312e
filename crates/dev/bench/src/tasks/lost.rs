//! One of three machines is gone: how long until its tasks run on the others. Both wait for its silence as long as they usually do.

use super::{Installation, Orchestrator, Swarm};
use crate::control::said;
use crate::engine::{docker, local};
use crate::options::Wanted;
use crate::processes::signal;
use crate::start::IMAGE;
use crate::swarm::Members;
use nix::sys::signal::Signal;
use tokio::time::Instant;

const SERVICE: &str = "lost";
/// Two on each machine.
const TASKS: u32 = 6;

/// In seconds. The machine is not that of the leader.
pub(super) async fn of_swarm() -> anyhow::Result<f64> {
    let mut members = Members::start_all().await?;
    let file = tempfile::NamedTempFile::new()?;
    let (image, sockets) = (file.path().display().to_string(), members.sockets());
    docker(&local()?, &["save", "--output", &image, IMAGE]).await?;
    for socket in &sockets {
        docker(socket, &["load", "--input", &image]).await?;
    }
    let leader = members.leader().await?;
    let swarm = Orchestrator::Swarm(Swarm::at(sockets[leader].clone()));
    until_elsewhere(&swarm, members.kill((leader + 1) % sockets.len())).await
}

/// In seconds. The agent is frozen, so that it can clear its containers away afterwards: masters go by nothing but its silence.
pub(super) async fn of_barque(wanted: &Wanted, runtime: &'static str) -> anyhow::Result<f64> {
    let installation = Installation::start(wanted, runtime, 3).await?;
    let agent = installation.masters.agent()?;
    let barque = Orchestrator::Barque(Box::new(installation));
    let took_s = until_elsewhere(&barque, async { signal(agent, Signal::SIGSTOP) }).await;
    signal(agent, Signal::SIGCONT)?;
    barque.stop().await?;
    took_s
}

async fn until_elsewhere(
    orchestrator: &Orchestrator,
    loss: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<f64> {
    orchestrator.create(SERVICE, TASKS).await?;
    orchestrator.until(SERVICE, TASKS, |_| true).await?;
    let before = orchestrator.running(SERVICE).await.map_err(said)?;
    let begun = Instant::now();
    loss.await?;
    orchestrator.until(SERVICE, TASKS, |now| *now != before).await?;
    Ok(begun.elapsed().as_secs_f64())
}
