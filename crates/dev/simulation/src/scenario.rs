//! Lets another crate add components, users and invariants to the simulation.

use std::sync::Arc;

use barque_agent::AgentConfig;
use barque_dispatcher::Dispatcher;
use barque_identity::Security;
use barque_model::Scope;
use barque_replica::Replica;
use tonic::service::Routes;

use crate::oracle::Oracle;

/// The scenario of a run. Without one, users change ECS services at random.
pub type SharedScenario = Option<Arc<dyn Scenario>>;

/// The components of a master that has just started.
pub struct MasterParts {
    /// The replica.
    pub replica: Replica,
    /// The agents' sessions.
    pub dispatcher: Dispatcher,
    /// Connects to other masters over the simulated network.
    pub security: Security,
    /// The region and account.
    pub scope: Scope,
    /// Receives violations.
    pub oracle: Oracle,
}

/// A workload with its invariants. It outlives all machines, but the tasks that it spawns on one die with that machine.
pub trait Scenario: Send + Sync {
    /// Spawns the scenario's tasks on a master, and returns its additional gRPC services.
    fn start_master(self: Arc<Self>, parts: MasterParts) -> Routes;

    /// Configures an agent, and spawns the scenario's tasks on its machine.
    fn start_agent(self: Arc<Self>, config: &mut AgentConfig, oracle: Oracle);

    /// Returns whether the scenario has created its resources. Faults begin only then.
    fn is_prepared(&self) -> bool;

    /// Returns what has yet to happen after the faults are repaired.
    fn unsettled(&self) -> Option<String>;

    /// Returns how often each thing that the invariants are about has happened.
    fn counts(&self) -> Vec<(String, u64)>;
}
