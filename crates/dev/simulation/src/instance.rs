//! A simulated container instance: a real agent with simulated containers.

use std::net::Ipv4Addr;
use std::sync::Arc;

use barque_agent::{Agent, AgentConfig, Host, MemoryCheckpoint, StateLocation};
use barque_identity::Security;
use barque_model::Resources;
use barque_runtime_sim::{SimConfig, SimRuntime, SimWorld};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::master::CONTROL_PORT;
use crate::network::{self, name};
use crate::user::CLUSTER;
use crate::{Oracle, SharedScenario, system};

/// The state of an instance that outlives its agent process.
#[derive(Clone)]
pub(crate) struct Instance {
    pub(crate) id: u64,
    /// ID of the machine that this one was cloned from, or its own ID.
    pub(crate) original: u64,
    /// Seed for the latencies of its containers.
    pub(crate) seed: u64,
    /// The agent's checkpoint, which never loses writes.
    pub(crate) checkpoint: Arc<Mutex<MemoryCheckpoint>>,
    pub(crate) containers: SimWorld,
    /// Result of the agent, if it exited on its own.
    pub(crate) exit: Arc<Mutex<Option<String>>>,
}

impl Instance {
    /// Simulates a power loss, which kills all containers.
    pub(crate) fn lose_power(&self) {
        self.containers.crash(&name(self.id));
    }

    /// Returns the tasks that have a running container here.
    pub(crate) fn running(&self) -> Vec<String> {
        self.containers.running_tasks(&name(self.id)).into_iter().map(|task| task.0).collect()
    }

    /// Kills one container, if there is any.
    pub(crate) fn kill_container(&self) {
        let machine = name(self.id);
        let containers = self.containers.containers(&machine);
        let _ = containers.iter().any(|container| self.containers.kill(&machine, &container.id, 137));
    }
}

/// Runs an agent until its machine dies. `masters` are its seed masters.
pub(crate) async fn run(
    instance: Instance,
    masters: Vec<u64>,
    oracle: Oracle,
    scenario: SharedScenario,
) -> turmoil::Result {
    let Instance { id, original, seed, checkpoint, containers, exit } = instance;
    system::become_machine(id);
    let zone = ["us-east-1a", "us-east-1b"][usize::from(id % 2 == 0)];
    let masters = masters.into_iter().map(|master| format!("{}:{CONTROL_PORT}", name(master))).collect();
    let state = StateLocation::Memory(checkpoint.lock().clone());
    let mut config = AgentConfig {
        security: Security::with_dial(network::connect),
        // Set explicitly, because detection would return the real host's values.
        address: Some(Ipv4Addr::new(10, 0, 0, u8::try_from(original)?)),
        host: Host { boot_id: name(id), hardware_id: String::new() },
        resources: Some(Resources { cpu_units: 4096, memory_mib: 8192 }),
        ..AgentConfig::new(CLUSTER, name(original), zone, masters, state)
    };
    if let Some(scenario) = scenario {
        scenario.start_agent(&mut config, oracle);
    }

    let machine = SimConfig { seed, instance: name(id), ..SimConfig::default() };
    let runtime = Arc::new(SimRuntime::in_world(machine, &containers));
    let result = Agent::run(config, runtime, CancellationToken::new()).await;
    *exit.lock() = Some(format!("{result:?}"));
    std::future::pending().await
}
