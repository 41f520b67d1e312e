//! Many simulated instances in one process: fleets for load and for faults, without machines.

use super::AgentFile;
use crate::descriptors;
use crate::error::Error;
use barque_agent::{Agent, AgentConfig, MemoryCheckpoint, StateLocation, Timing};
use barque_runtime_sim::{SimConfig, SimRuntime};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Zones that the instances of a fleet go round, as the last letter of the zone.
const ZONES: [char; 3] = ['a', 'b', 'c'];

/// Agents that wait for their first welcome at a time: they join as fast as the masters take them, and overrun no listener's backlog.
const JOINING_MAX: usize = 64;

/// Agents that share a process also share its stalls. Heartbeats still show who is gone; pings as hasty as usual would take thousands
/// of connections for dead whose answers only wait to be read.
fn timing() -> Timing {
    Timing {
        keepalive_interval: Duration::from_secs(20),
        keepalive_timeout: Duration::from_secs(20),
        welcome_timeout: Duration::from_secs(20),
        missed_acks_max: 6,
        ..Timing::default()
    }
}

/// Runs `count` agents, each with a simulated machine of its own. What they know lives in memory: a fleet that is started again
/// is another one.
pub(super) async fn run(file: &AgentFile, count: u32, stop: CancellationToken) -> Result<(), Error> {
    descriptors::raise_limit();
    let base = AgentConfig { timing: timing(), ..file.agent()? };
    let simulation = file.simulation.clone().unwrap_or_default();
    let mut agents = JoinSet::new();
    let mut joining: VecDeque<CancellationToken> = VecDeque::new();
    for number in 1..=count {
        if joining.len() == JOINING_MAX
            && let Some(first) = joining.pop_front()
        {
            first.cancelled().await;
        }
        let welcomed = CancellationToken::new();
        joining.push_back(welcomed.clone());
        let name = format!("{}-{number:05}", base.name);
        let config = AgentConfig {
            zone: zone(&base.zone, number),
            state: StateLocation::Memory(MemoryCheckpoint::default()),
            // One process cannot serve one port for all of them.
            introspection: None,
            name: name.clone(),
            welcomed: welcomed.clone(),
            ..base.clone()
        };
        let machine = SimConfig { instance: name, ..simulation.config() };
        let runtime = Arc::new(SimRuntime::new(machine));
        let agent = Box::pin(Agent::run(config, runtime, stop.clone()));
        agents.spawn(async move {
            // One that has ended waits no more.
            let _makes_room = welcomed.drop_guard();
            agent.await
        });
    }
    tracing::info!(count, "simulated instances run");
    let mut outcome = Ok(());
    while let Some(ended) = agents.join_next().await {
        // Somebody may have deregistered it: the others are other machines.
        if let Err(error) = ended? {
            tracing::warn!(%error, left = agents.len(), "a simulated instance ended");
            outcome = Err(error.into());
        }
    }
    if stop.is_cancelled() { Ok(()) } else { outcome }
}

/// `us-east-1` goes round its zones; a zone stays what it is.
fn zone(zone: &str, number: u32) -> String {
    if zone.ends_with(|last: char| last.is_ascii_digit()) {
        let at = usize::try_from(number).unwrap_or_default() % ZONES.len();
        format!("{zone}{}", ZONES[at])
    } else {
        zone.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::zone;

    #[test]
    fn a_region_is_spread_over_its_zones() {
        assert_eq!(
            [1, 2, 3, 4].map(|n| zone("us-east-1", n)).join(" "),
            "us-east-1b us-east-1c us-east-1a us-east-1b"
        );
        assert_eq!(zone("us-east-1a", 2), "us-east-1a");
    }
}
