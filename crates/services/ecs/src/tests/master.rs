//! A test fixture: a real single master with its log on disk, and one instance whose agent the test
//! simulates.

use std::sync::Arc;
use std::time::SystemTime;

use barque_gateway::{Config, Gateway, StaticKey, UserKeys};
use barque_identity::Sealer;
use barque_model::{
    Attribute, ClusterName, DesiredStatus, InstanceId, Resources, Routing, Scope, TaskStatus, Verbatim,
};
use barque_operations::routing_validator::{RoutingRequest, RoutingValidator};
use barque_operations::{OperationError, Operations};
use barque_replica::Replica;
use barque_state::Command;
use barque_state::command::RegisterInstance;
use barque_streams::Streams;
use barque_test_support::aws::{ACCOUNT, KEY, SECRET, send, signed};
use barque_test_support::master::{NoAgents, start_single};
use serde_json::Value;

/// An initialized master with a gateway.
pub(crate) struct Master {
    pub(crate) gateway: Gateway,
    pub(super) replica: Replica,
    pub(super) operations: Operations,
    _data: tempfile::TempDir,
}

pub(super) const INSTANCE: InstanceId = InstanceId(0xa1);

/// Accepts every routing, except that no namespace is named `missing`.
struct AnyRouting;

impl RoutingValidator for AnyRouting {
    fn validate(&self, _request: &RoutingRequest<'_>, routing: &mut Routing) -> Result<(), OperationError> {
        let Some(connect) = &mut routing.service_connect else { return Ok(()) };
        if connect.namespace == "missing" {
            return Err(OperationError::invalid("The namespace was not found."));
        }
        connect.namespace_arn = format!("arn:namespace/{}", connect.namespace);
        Ok(())
    }

    fn namespace_arn(&self, _: &barque_state::State, _: &Scope, namespace: &str) -> Option<String> {
        namespace.starts_with("arn:namespace/").then(|| namespace.to_owned())
    }
}

impl Master {
    /// Starts a master with the cluster `default` and one instance with two cores and 1 GiB. `clock` is the
    /// gateway's clock.
    pub(crate) async fn start(clock: impl Fn() -> SystemTime + Send + Sync + 'static) -> Self {
        Self::with_agents(clock, Arc::new(NoAgents)).await
    }

    /// Starts a master whose agent streams are served by `agents`.
    pub(super) async fn with_agents(
        clock: impl Fn() -> SystemTime + Send + Sync + 'static,
        agents: Arc<dyn Streams>,
    ) -> Self {
        let data = tempfile::tempdir().expect("temporary directory is created");
        let replica = start_single(data.path(), |config| {
            config.consensus.node.zone = "us-east-1a".to_owned();
            config.consensus.node.aws_addr = "127.0.0.1:7030".to_owned();
        })
        .await;
        let scope = Scope { region: "us-east-1".to_owned(), account: ACCOUNT.to_owned() };
        let sealer = Sealer::from_secret(SECRET.as_bytes()).expect("any secret should be accepted");
        let operations = Operations::new(replica.clone(), scope, agents)
            .configure(barque_iam::install)
            .configure(|master| master.with_sealer(sealer).with_routing_validator(Arc::new(AnyRouting)));
        let key = StaticKey::new(KEY, SECRET, ACCOUNT).expect("the example secret has the right length");
        let keys = Arc::new(UserKeys::new(operations.to_context(), Some(key)));
        let config = Config { clock: Arc::new(clock), ..Config::new(operations.to_context(), keys) };
        let gateway =
            Gateway::new(&config, crate::services(&config, &barque_service_kit::Services::default()));
        let master = Self { gateway, replica, operations, _data: data };
        master
            .propose(Command::CreateCluster(barque_state::command::CreateCluster {
                name: ClusterName::new("default").expect("name is valid"),
                tags: Vec::new(),
            }))
            .await;
        master.register_instance(&[("ecs.availability-zone", "us-east-1a")]).await;
        master
    }

    /// Registers the instance with these attributes, as its agent would.
    pub(super) async fn register_instance(&self, attributes: &[(&str, &str)]) {
        let attribute = |(name, value): &(&str, &str)| Attribute {
            name: (*name).to_owned(),
            value: Some((*value).to_owned()),
        };
        self.propose(Command::RegisterInstance(RegisterInstance {
            id: INSTANCE,
            cluster: ClusterName::new("default").expect("name is valid"),
            name: "i-1".to_owned(),
            registered: Resources { cpu_units: 2048, memory_mib: 1024 },
            reserved_ports: Vec::new(),
            attributes: attributes.iter().map(attribute).collect(),
            devices: Vec::new(),
            agent_version: "1.0.0".to_owned(),
            runtime_version: "test".to_owned(),
            verbatim: Verbatim::default(),
        }))
        .await;
    }

    pub(super) async fn propose(&self, command: Command) {
        let applied = self.replica.propose("test", command).await.expect("the proposal is applied");
        applied.outcome.expect("the state accepts the command");
    }

    /// Makes a call that must succeed and returns the response.
    pub(super) async fn ok(&self, operation: &str, input: Value) -> Value {
        let (status, body) = self.call(operation, input).await;
        assert_eq!(status, 200, "{operation}: {body}");
        body
    }

    /// Makes a call that must fail and returns the error type and message.
    pub(super) async fn rejected(&self, operation: &str, input: Value) -> String {
        let (status, body) = self.call(operation, input).await;
        assert_eq!(status, 400, "{operation}: {body}");
        let text = |name: &str| body[name].as_str().unwrap_or_default().to_owned();
        format!("{}: {}", text("__type"), text("message"))
    }

    pub(super) async fn call(&self, operation: &str, input: Value) -> (u16, Value) {
        let (status, _, body) = send(self.gateway.router(), signed(operation, input.to_string())).await;
        (status, serde_json::from_str(&body).expect("the body is JSON"))
    }

    /// Reports a task status, as the task's agent would.
    pub(super) async fn report(&self, task: barque_model::TaskId, status: TaskStatus) {
        self.report_with_digest(task, status, "").await;
    }

    /// Reports a task status, and the digest of the image that the agent pulled from a registry, if any.
    pub(super) async fn report_with_digest(
        &self,
        task: barque_model::TaskId,
        status: TaskStatus,
        digest: &str,
    ) {
        use barque_model::{ContainerReport, TaskReport};
        use barque_state::command::ReportTasks;
        let current = self.replica.with_state(|state| state.task(task).cloned()).expect("the task exists");
        let containers = current.containers.iter().map(|container| ContainerReport {
            name: container.name.clone(),
            runtime_id: format!("runtime-{}", container.name),
            image_digest: digest.to_owned(),
            is_from_registry: !digest.is_empty(),
            last_status: status,
            exit_code: (status == TaskStatus::Stopped).then_some(0),
            reason: String::new(),
            health: barque_model::HealthStatus::Unknown,
            network_bindings: Vec::new(),
            restart_count: 0,
        });
        let report = TaskReport {
            task,
            last_status: status,
            health: barque_model::HealthStatus::Unknown,
            containers: containers.collect(),
            stop_code: None,
            reason: String::new(),
            pull_started_at: None,
            pull_stopped_at: None,
            started_at: None,
            execution_stopped_at: None,
        };
        self.propose(Command::ReportTasks(ReportTasks { instance: INSTANCE, reports: vec![report] })).await;
    }
}

impl Master {
    /// Starts a task with a role, execute command enabled, and one container named `main`.
    pub(super) async fn task_with_role(&self, role: &str) -> Arc<barque_model::Task> {
        self.role(role).await;
        self.register_instance(&[("com.amazonaws.ecs.capability.task-iam-role", "")]).await;
        let definition = serde_json::json!({
            "family": "web", "taskRoleArn": format!("arn:aws:iam::000000000000:role/{role}"),
            "containerDefinitions": [{"name": "main", "image": "i", "memory": 64}],
        });
        self.ok("RegisterTaskDefinition", definition).await;
        let run = serde_json::json!({"taskDefinition": "web", "enableExecuteCommand": true});
        let started = self.ok("RunTask", run).await;
        let id = started["tasks"][0]["taskArn"].as_str().and_then(|arn| arn.rsplit('/').next()?.parse().ok());
        self.replica.with_state(|state| state.task(id?).cloned()).expect("the task should have been started")
    }
}

impl Master {
    /// Simulates the agent until the test ends, reporting every task as having reached its desired status.
    pub(super) async fn simulate_agent(&self) {
        let mut applied = self.replica.applied();
        loop {
            let due: Vec<_> = self.replica.with_state(|state| {
                let due = |task: &barque_model::Task| match task.desired_status {
                    DesiredStatus::Running => {
                        (task.last_status < TaskStatus::Running).then_some(TaskStatus::Running)
                    }
                    DesiredStatus::Stopped => {
                        (task.last_status < TaskStatus::Stopped).then_some(TaskStatus::Stopped)
                    }
                };
                state.tasks_on(INSTANCE).filter_map(|task| Some((task.id, due(task)?))).collect()
            });
            for (task, status) in due {
                self.report(task, status).await;
            }
            if applied.changed().await.is_err() {
                return;
            }
        }
    }
}

impl Master {
    /// Starts a task for a service's deployment (`ecs-svc/...`), as the controller would, and returns its
    /// ARN.
    pub(super) async fn start_for_service(&self, service: &str, deployment: &Value) -> Value {
        use barque_state::command::{NewTask, StartTasks};
        let name = barque_model::ServiceName::new(service).expect("name is valid");
        let deployment = deployment.as_str().and_then(|id| id.parse().ok()).expect("deployment ID is valid");
        let cluster = ClusterName::new("default").expect("name is valid");
        let key = barque_model::id::ServiceKey { cluster: cluster.clone(), name: name.clone() };
        let current =
            self.replica.with_state(|state| state.service(&key).cloned()).expect("the service exists");
        let new = NewTask {
            id: barque_model::TaskId(rand::random()),
            instance: Some(INSTANCE),
            definition: current.definition.clone().expect("the service has a task definition"),
            overrides: barque_model::TaskOverride::default(),
            group: format!("service:{service}"),
            started_by: String::new(),
            service: Some((name, deployment)),
            launch_type: barque_model::LaunchType::Ec2,
            capacity_provider: None,
            placement: barque_model::PlacementRules::default(),
            tags: Vec::new(),
            enable_execute_command: false,
            distinct_instance: false,
            network: None,
        };
        let arn = format!("arn:aws:ecs:us-east-1:{ACCOUNT}:task/default/{}", new.id);
        self.propose(Command::StartTasks(StartTasks { cluster, tasks: vec![new], token: None })).await;
        arn.into()
    }
}
