//! Runs many simulated instances in one process, for load and fault testing.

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

/// Zone suffixes, assigned to the instances of a fleet round-robin.
const ZONES: [char; 3] = ['a', 'b', 'c'];

/// Maximum number of agents waiting for their first welcome message. Paces joins to the masters' speed so
/// that no listen backlog overflows.
const JOIN_CONCURRENCY: usize = 64;

/// Returns relaxed timeouts, because agents in one process stall together. The default keepalive would drop
/// thousands of connections whose responses are merely unread. Heartbeats still detect dead peers.
fn timing() -> Timing {
    Timing {
        keepalive_interval: Duration::from_secs(20),
        keepalive_timeout: Duration::from_secs(20),
        welcome_timeout: Duration::from_secs(20),
        missed_acks_max: 6,
        ..Timing::default()
    }
}

/// Runs `count` agents, each on its own simulated host. Their state is held in memory, so a restarted fleet
/// registers as new instances.
pub(super) async fn run(file: &AgentFile, count: u32, stop: CancellationToken) -> Result<(), Error> {
    descriptors::raise_limit();
    let base = AgentConfig { timing: timing(), ..file.agent_config()? };
    let simulation = file.simulation.clone().unwrap_or_default();
    let mut agents = JoinSet::new();
    let mut joining: VecDeque<CancellationToken> = VecDeque::new();
    for number in 1..=count {
        if joining.len() == JOIN_CONCURRENCY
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
            // The instances cannot share one port.
            introspection: None,
            name: name.clone(),
            welcomed: welcomed.clone(),
            ..base.clone()
        };
        let sim_config = SimConfig { instance: name, ..simulation.config() };
        let runtime = Arc::new(SimRuntime::new(sim_config));
        let agent = Box::pin(Agent::run(config, runtime, stop.clone()));
        agents.spawn(async move {
            // Releases the join slot if the agent exits before it is welcomed.
            let _join_slot = welcomed.drop_guard();
            agent.await
        });
    }
    tracing::info!(count, "started simulated instances");
    let mut outcome = Ok(());
    while let Some(result) = agents.join_next().await {
        // The instance may have been deregistered. The others are independent and keep running.
        if let Err(error) = result? {
            tracing::warn!(%error, left = agents.len(), "simulated instance exited");
            outcome = Err(error.into());
        }
    }
    if stop.is_cancelled() { Ok(()) } else { outcome }
}

/// Returns the zone of instance `number`. A region such as `us-east-1` is spread over its zones; a zone is
/// returned unchanged.
fn zone(zone: &str, number: u32) -> String {
    if zone.ends_with(|last: char| last.is_ascii_digit()) {
        let index = usize::try_from(number).unwrap_or_default() % ZONES.len();
        format!("{zone}{}", ZONES[index])
    } else {
        zone.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::zone;

    #[test]
    fn spreads_region_over_zones() {
        assert_eq!(
            [1, 2, 3, 4].map(|n| zone("us-east-1", n)).join(" "),
            "us-east-1b us-east-1c us-east-1a us-east-1b"
        );
        assert_eq!(zone("us-east-1a", 2), "us-east-1a");
    }
}
