//! A test fixture that runs an agent on a simulated host, and builders for its assignments.

use crate::counting::{CountingRuntime, Counts, Environments, Pulls};
use crate::master::{Control, Master};
use barque_agent::{Agent, AgentConfig, AgentError, MemoryCheckpoint, StateLocation, Timing};
use barque_model::task::TaskTimes;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{
    ClusterName, ContainerDefinition, DesiredStatus, Family, HealthStatus, InstanceId, LaunchType, Resources,
    TargetHealth, Task, TaskDefinition, TaskDefinitionId, TaskDefinitionStatus, TaskId, TaskOverride,
    TaskStatus, Timestamp,
};
use barque_model_codec::ToProto;
use barque_proto::agent::v1::Assignment;
use barque_runtime::{SandboxSpec, TaskKey};
use barque_runtime_sim::{LatencyRange, SimConfig, SimRuntime, SimWorld};
use barque_test_support::wait;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub(crate) const MACHINE: &str = "i-1";

/// A simulated host, the agent's persistent state, and fake masters.
pub(crate) struct Fixture {
    pub(crate) control: Control,
    pub(crate) masters: Vec<Master>,
    pub(crate) world: SimWorld,
    pub(crate) config: AgentConfig,
    creates: Counts,
    starts: Counts,
    environments: Environments,
    pulls: Pulls,
    /// Capabilities that the runtime has in addition to those of the simulated one.
    pub(crate) capabilities: Vec<String>,
    pub(crate) sandboxes: Arc<Mutex<Vec<SandboxSpec>>>,
    pub(crate) disconnects: Arc<Mutex<Vec<TaskKey>>>,
    pub(crate) networks: Arc<Mutex<Vec<barque_runtime::TaskNetwork>>>,
    pub(crate) disconnect_gate: Arc<Semaphore>,
    pub(crate) image_counts: Arc<Mutex<Vec<usize>>>,
    pub(crate) lists: Arc<AtomicU32>,
    pub(crate) start_delay: Duration,
}

/// A running agent.
pub(crate) struct RunningAgent {
    handle: JoinHandle<Result<(), AgentError>>,
    stop: CancellationToken,
}

impl Fixture {
    /// Creates a fixture with this many masters and one host.
    pub(crate) fn new(masters: usize) -> Self {
        let control = Control::new();
        let masters: Vec<Master> = (0..masters).map(|_| Master::start(&control)).collect();
        let addresses = masters.iter().map(|master| master.address.clone()).collect();
        let state = StateLocation::Memory(MemoryCheckpoint::default());
        let mut config = AgentConfig::new("default", MACHINE, "us-east-1a", addresses, state);
        config.cleanup.task_wait = Duration::from_secs(3600);
        config.timing = Timing {
            status_timeout: Duration::from_millis(300),
            list_interval: Duration::from_millis(200),
            usage_interval: Duration::from_millis(100),
            ..Timing::default()
        };
        Self {
            control,
            masters,
            world: SimWorld::new(),
            config,
            creates: Counts::default(),
            starts: Counts::default(),
            environments: Environments::default(),
            pulls: Pulls::default(),
            capabilities: Vec::new(),
            sandboxes: Arc::default(),
            disconnects: Arc::default(),
            networks: Arc::default(),
            disconnect_gate: Arc::new(Semaphore::new(1)),
            image_counts: Arc::default(),
            lists: Arc::default(),
            start_delay: Duration::ZERO,
        }
    }

    /// Starts the agent on the fixture's host, with its existing checkpoint.
    pub(crate) fn start(&self) -> RunningAgent {
        self.start_with(self.config.clone())
    }

    /// Starts an agent on the host named in `config`.
    pub(crate) fn start_with(&self, config: AgentConfig) -> RunningAgent {
        let quick = LatencyRange { min: 0, max: 5 };
        let sim = SimConfig {
            instance: config.name.clone(),
            pull_ms: quick,
            start_ms: quick,
            stop_ms: quick,
            ..SimConfig::default()
        };
        let runtime = Arc::new(CountingRuntime {
            inner: SimRuntime::in_world(sim, &self.world),
            creates: Arc::clone(&self.creates),
            starts: Arc::clone(&self.starts),
            environments: Arc::clone(&self.environments),
            pulls: Arc::clone(&self.pulls),
            capabilities: self.capabilities.clone(),
            sandboxes: Arc::clone(&self.sandboxes),
            disconnects: Arc::clone(&self.disconnects),
            networks: Arc::clone(&self.networks),
            disconnect_gate: Arc::clone(&self.disconnect_gate),
            image_counts: Arc::clone(&self.image_counts),
            lists: Arc::clone(&self.lists),
            start_delay: self.start_delay,
        });
        let stop = CancellationToken::new();
        let handle = tokio::spawn(Agent::run(config, runtime, stop.clone()));
        RunningAgent { handle, stop }
    }

    /// Asserts that each task is running and was created and started exactly once, across all agents.
    pub(crate) fn assert_started_once(&self, tasks: &[TaskId]) {
        let once: BTreeMap<String, u32> = tasks.iter().map(|task| (format!("{task}/app"), 1)).collect();
        assert_eq!(*self.creates.lock(), once, "creates");
        assert_eq!(*self.starts.lock(), once, "starts");
        assert_eq!(self.world.running_count(), tasks.len());
        for task in tasks {
            assert_eq!(self.control.read(|state| state.status(*task).to_owned()), "RUNNING", "{task}");
        }
    }

    /// Returns the tasks whose container was created, asserting that none was created twice.
    pub(crate) fn created(&self) -> Vec<TaskId> {
        let creates = self.creates.lock();
        assert!(creates.values().all(|count| *count == 1), "{creates:?}");
        creates.keys().filter_map(|id| id.split('/').next()?.parse().ok()).collect()
    }

    /// Returns the requested image pulls, sorted.
    pub(crate) fn pulls(&self) -> Vec<String> {
        let mut pulls = self.pulls.lock().clone();
        pulls.sort_unstable();
        pulls
    }

    /// Returns an environment variable of a container.
    pub(crate) fn variable(&self, task: TaskId, container: &str, name: &str) -> Option<String> {
        self.environments.lock().get(&format!("{task}/{container}"))?.get(name).cloned()
    }

    pub(crate) async fn running(&self, task: TaskId) {
        self.control.until("the task is RUNNING", |state| state.status(task) == "RUNNING").await;
    }

    pub(crate) async fn stopped(&self, task: TaskId) {
        self.control.until("the task is STOPPED", |state| state.status(task) == "STOPPED").await;
    }

    /// Waits until a condition holds on the simulated host.
    pub(crate) async fn wait_for_host(&self, description: &str, condition: impl Fn(&SimWorld) -> bool) {
        wait::until_true(description, async || condition(&self.world)).await;
    }
}

impl RunningAgent {
    /// Stops the agent gracefully, as a service manager would.
    pub(crate) async fn stop(self) -> Result<(), AgentError> {
        self.stop.cancel();
        self.wait_for_exit().await
    }

    /// Waits for the agent to exit.
    pub(crate) async fn wait_for_exit(self) -> Result<(), AgentError> {
        let result = tokio::time::timeout(Duration::from_secs(30), self.handle).await;
        result.expect("agent exits before the timeout").expect("agent does not panic")
    }

    /// Aborts the agent without cleanup, like `kill -9`.
    pub(crate) async fn kill(self) {
        self.handle.abort();
        assert!(self.handle.await.expect_err("agent task was aborted").is_cancelled());
    }
}

/// Builds an assignment with one essential container that runs `command`. Its generation is set when it is
/// committed.
pub(crate) fn assignment(id: TaskId, command: &str) -> Assignment {
    let app = ContainerDefinition {
        name: "app".into(),
        image: "registry.example/app:1".into(),
        command: command.split_whitespace().map(str::to_owned).collect(),
        essential: true,
        memory_mib: Some(64),
        stop_timeout_s: Some(1),
        ..ContainerDefinition::default()
    };
    with_containers(id, vec![app])
}

/// Builds an assignment with these containers.
pub(crate) fn with_containers(id: TaskId, containers: Vec<ContainerDefinition>) -> Assignment {
    let family = Family::new("web").expect("name is valid");
    let definition_id = TaskDefinitionId { family: family.clone(), revision: 3 };
    let spec = TaskDefinitionSpec::new(family, containers);
    let definition = TaskDefinition {
        id: definition_id.clone(),
        spec,
        status: TaskDefinitionStatus::Active,
        registered_at: Timestamp(1),
        registered_by: String::new(),
        deregistered_at: None,
        delete_requested_at: None,
        requires_attributes: Vec::new(),
        compatibilities: Vec::new(),
    };
    let task = Task {
        id,
        cluster: ClusterName::new("default").expect("name is valid"),
        instance: Some(InstanceId(77)),
        definition: definition_id,
        overrides: TaskOverride::default(),
        group: "family:web".into(),
        started_by: String::new(),
        service: None,
        launch_type: LaunchType::Ec2,
        capacity_provider: None,
        placement: barque_model::PlacementRules::default(),
        tags: Vec::new(),
        enable_execute_command: false,
        reserved: Resources::default(),
        ports: Vec::new(),
        desired_status: DesiredStatus::Running,
        last_status: TaskStatus::Pending,
        health: HealthStatus::Unknown,
        health_changed_at: Timestamp(1),
        containers: Vec::new(),
        generation: 1,
        version: 1,
        stop_code: None,
        stopped_reason: String::new(),
        protected_until: None,
        fence_after_s: None,
        devices: Vec::new(),
        network: None,
        interface: None,
        times: TaskTimes { created_at: Timestamp(1), ..TaskTimes::default() },
        routing: None,
        target_health: TargetHealth::Initial,
        drain: None,
    };
    Assignment {
        generation: 0,
        task: Some(task.to_proto()),
        definition: Some(definition.to_proto()),
        ..Assignment::default()
    }
}

/// Sets an assignment's desired status to STOPPED.
pub(crate) fn stop(mut assignment: Assignment) -> Assignment {
    if let Some(task) = &mut assignment.task {
        task.desired_status = DesiredStatus::Stopped.as_str().to_owned();
    }
    assignment
}
