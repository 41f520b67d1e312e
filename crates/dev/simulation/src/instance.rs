//! A container instance: a real agent over containers that only pretend.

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
use crate::system;
use crate::user::CLUSTER;

/// What outlives an agent.
#[derive(Clone)]
pub(crate) struct Instance {
    pub(crate) id: u64,
    /// The machine whose disk this one had at first: its own, unless it is a clone.
    pub(crate) original: u64,
    /// How long things take on it.
    pub(crate) seed: u64,
    /// The agent's disk, which keeps all that was written.
    pub(crate) checkpoint: Arc<Mutex<MemoryCheckpoint>>,
    pub(crate) containers: SimWorld,
    /// How the agent ended by itself.
    pub(crate) ending: Arc<Mutex<Option<String>>>,
}

impl Instance {
    /// The power is gone, and all containers with it.
    pub(crate) fn lose_power(&self) {
        self.containers.crash(&name(self.id));
    }

    /// The tasks of which a container runs here.
    pub(crate) fn running(&self) -> Vec<String> {
        self.containers.running_tasks(&name(self.id)).into_iter().map(|task| task.0).collect()
    }

    /// Ends a container, if there is one, as the kernel might.
    pub(crate) fn end_container(&self) {
        let machine = name(self.id);
        let containers = self.containers.containers(&machine);
        let _ = containers.iter().any(|container| self.containers.kill(&machine, &container.id, 137));
    }
}

/// Runs an agent until its machine dies. It knows these masters at first.
pub(crate) async fn run(instance: Instance, masters: Vec<u64>) -> turmoil::Result {
    let Instance { id, original, seed, checkpoint, containers, ending } = instance;
    system::become_machine(id);
    let zone = ["us-east-1a", "us-east-1b"][usize::from(id % 2 == 0)];
    let masters = masters.into_iter().map(|master| format!("{}:{CONTROL_PORT}", name(master))).collect();
    let state = StateLocation::Memory(checkpoint.lock().clone());
    let config = AgentConfig {
        security: Security::over(network::connect),
        // What it would find out is how the real machine is.
        address: Some(Ipv4Addr::new(10, 0, 0, u8::try_from(original)?)),
        host: Host { boot_id: name(id), hardware_id: String::new() },
        resources: Some(Resources { cpu_units: 4096, memory_mib: 8192 }),
        ..AgentConfig::new(CLUSTER, name(original), zone, masters, state)
    };
    let machine = SimConfig { seed, instance: name(id), ..SimConfig::default() };
    let runtime = Arc::new(SimRuntime::in_world(machine, &containers));
    let ended = Agent::run(config, runtime, CancellationToken::new()).await;
    *ending.lock() = Some(format!("{ended:?}"));
    std::future::pending().await
}
