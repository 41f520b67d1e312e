//! The operations on a real master: one node, its log on disk, one instance whose agent is played by the test.

use std::sync::Arc;
use std::time::SystemTime;

use barque_consensus::{ConsensusConfig, Node};
use barque_identity::Sealer;
use barque_model::{Attribute, ClusterName, DesiredStatus, InstanceId, Resources, Scope, TaskStatus};
use barque_operations::Operations;
use barque_replica::{Consistency, Replica, ReplicaConfig};
use barque_state::Command;
use barque_state::command::RegisterInstance;
use barque_streams::{AgentStream, NotConnected, Streams};
use serde_json::Value;

use crate::credentials::{StaticKey, UserKeys};
use crate::gateway::Gateway;
use crate::limits::Limits;
use crate::testing::{ACCOUNT, KEY, SECRET, send, signed};

/// A master with an endpoint, founded and ready.
pub(super) struct Master {
    pub(super) gateway: Gateway,
    pub(super) replica: Replica,
    pub(super) operations: Operations,
    _data: tempfile::TempDir,
}

pub(super) const INSTANCE: InstanceId = InstanceId(0xa1);

struct NoAgents;

#[async_trait::async_trait]
impl Streams for NoAgents {
    async fn open(
        &self,
        instance: InstanceId,
        _want: barque_proto::agent::v1::stream_open::Want,
    ) -> Result<AgentStream, NotConnected> {
        Err(NotConnected(instance))
    }
}

impl Master {
    /// Starts with the cluster `default` and one instance of two cores and 1 GiB. `clock` is the endpoint's.
    pub(super) async fn start(clock: impl Fn() -> SystemTime + Send + Sync + 'static) -> Self {
        Self::with_agents(clock, Arc::new(NoAgents)).await
    }

    /// The same with somebody behind the streams to agents.
    pub(super) async fn with_agents(
        clock: impl Fn() -> SystemTime + Send + Sync + 'static,
        agents: Arc<dyn Streams>,
    ) -> Self {
        let data = tempfile::tempdir().expect("a temporary directory can be made");
        let node = Node {
            name: "master-1".to_owned(),
            zone: "us-east-1a".to_owned(),
            aws_addr: "127.0.0.1:7030".to_owned(),
            ..Node::default()
        };
        let config = ConsensusConfig::new(1, node.clone(), data.path().to_owned(), "test".to_owned());
        let replica = Replica::start(ReplicaConfig::new(config)).await.expect("the replica starts");
        replica.consensus().initialize([(1, node)].into()).await.expect("the cluster is founded");
        replica.ready(Consistency::Linearizable).await.expect("the only node becomes leader");
        let scope = Scope { region: "us-east-1".to_owned(), account: ACCOUNT.to_owned() };
        let sealer = Sealer::of_secret(SECRET.as_bytes()).expect("any secret will do");
        let operations = Operations::new(replica.clone(), scope, agents).with_sealer(sealer);
        let key = StaticKey::new(KEY, SECRET, ACCOUNT).expect("the example secret has the right length");
        let keys = Arc::new(UserKeys::new(operations.clone(), Some(key)));
        let gateway = Gateway::with_clock(operations.clone(), keys, Limits::default(), Arc::new(clock));
        let master = Self { gateway, replica, operations, _data: data };
        master
            .propose(Command::CreateCluster(barque_state::command::CreateCluster {
                name: ClusterName::new("default").expect("a name"),
                tags: Vec::new(),
            }))
            .await;
        master.register_instance(&[("ecs.availability-zone", "us-east-1a")]).await;
        master
    }

    /// The agent says hello, with these attributes.
    pub(super) async fn register_instance(&self, attributes: &[(&str, &str)]) {
        let attribute = |(name, value): &(&str, &str)| Attribute {
            name: (*name).to_owned(),
            value: Some((*value).to_owned()),
        };
        self.propose(Command::RegisterInstance(RegisterInstance {
            id: INSTANCE,
            cluster: ClusterName::new("default").expect("a name"),
            name: "i-1".to_owned(),
            registered: Resources { cpu_units: 2048, memory_mib: 1024 },
            reserved_ports: Vec::new(),
            attributes: attributes.iter().map(attribute).collect(),
            devices: Vec::new(),
            agent_version: "1.0.0".to_owned(),
            runtime_version: "test".to_owned(),
        }))
        .await;
    }

    pub(super) async fn propose(&self, command: Command) {
        let applied = self.replica.propose("test", command).await.expect("the proposal is answered");
        applied.outcome.expect("the state accepts the command");
    }

    /// The answer to a call that must succeed.
    pub(super) async fn ok(&self, operation: &str, input: Value) -> Value {
        let (status, body) = self.call(operation, input).await;
        assert_eq!(status, 200, "{operation}: {body}");
        body
    }

    /// Type and message of the refusal of a call that must be refused.
    pub(super) async fn refused(&self, operation: &str, input: Value) -> String {
        let (status, body) = self.call(operation, input).await;
        assert_eq!(status, 400, "{operation}: {body}");
        let text = |name: &str| body[name].as_str().unwrap_or_default().to_owned();
        format!("{}: {}", text("__type"), text("message"))
    }

    pub(super) async fn call(&self, operation: &str, input: Value) -> (u16, Value) {
        let (status, _, body) = send(&self.gateway, signed(operation, input.to_string())).await;
        (status, serde_json::from_str(&body).expect("the body is JSON"))
    }

    /// What its agent reports of a task: that it got so far.
    pub(super) async fn report(&self, task: barque_model::TaskId, status: TaskStatus) {
        use barque_model::ContainerReport;
        use barque_model::TaskReport;
        use barque_state::command::ReportTasks;
        let known = self.replica.with_state(|state| state.task(task).cloned()).expect("the task is there");
        let containers = known.containers.iter().map(|container| ContainerReport {
            name: container.name.clone(),
            runtime_id: format!("runtime-{}", container.name),
            image_digest: String::new(),
            is_from_registry: false,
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
    /// A task that takes commands, in the container `main`, and has a role.
    pub(super) async fn task_with_role(&self, role: &str) -> Arc<barque_model::Task> {
        self.register_instance(&[("com.amazonaws.ecs.capability.task-iam-role", "")]).await;
        let definition = serde_json::json!({
            "family": "web", "taskRoleArn": format!("arn:aws:iam::000000000000:role/{role}"),
            "containerDefinitions": [{"name": "main", "image": "i", "memory": 64}],
        });
        self.ok("RegisterTaskDefinition", definition).await;
        let run = serde_json::json!({"taskDefinition": "web", "enableExecuteCommand": true});
        let ran = self.ok("RunTask", run).await;
        let id = ran["tasks"][0]["taskArn"].as_str().and_then(|arn| arn.rsplit('/').next()?.parse().ok());
        self.replica.with_state(|state| state.task(id?).cloned()).expect("it was started")
    }
}

impl Master {
    /// Plays the agent until the test ends: whatever the state wants of its tasks is reported as done.
    pub(super) async fn play_agent(&self) {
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
    /// Starts a task of a service's deployment (`ecs-svc/...`), as the controller does; answers with its ARN.
    pub(super) async fn start_for_service(&self, service: &str, deployment: &Value) -> Value {
        use barque_state::command::{NewTask, StartTasks};
        let name = barque_model::ServiceName::new(service).expect("a name");
        let deployment = deployment.as_str().and_then(|id| id.parse().ok()).expect("an id of a deployment");
        let cluster = ClusterName::new("default").expect("a name");
        let key = barque_model::id::ServiceKey { cluster: cluster.clone(), name: name.clone() };
        let known =
            self.replica.with_state(|state| state.service(&key).cloned()).expect("the service is there");
        let new = NewTask {
            id: barque_model::TaskId(rand::random()),
            instance: Some(INSTANCE),
            definition: known.definition.clone().expect("it runs something"),
            overrides: barque_model::TaskOverride::default(),
            group: format!("service:{service}"),
            started_by: String::new(),
            service: Some((name, deployment)),
            launch_type: barque_model::LaunchType::Ec2,
            capacity_provider: None,
            placement: barque_model::PlacementWish::default(),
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
