//! A test fixture: a master with one instance, and clients for it.

use std::sync::Arc;
use std::time::Duration;

use barque_control::NodeIdentity;
use barque_identity::{Clients, Sealer, Security};
use barque_model::{Attribute, ClusterName, Resources, Scope, Verbatim};
use barque_operations::Operations;
use barque_proto::control::v1::alarm_service_client::AlarmServiceClient;
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use barque_proto::control::v1::machine_service_client::MachineServiceClient;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::control::v1::placement_service_client::PlacementServiceClient;
use barque_proto::control::v1::security_group_service_client::SecurityGroupServiceClient;
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::task_definition_service_client::TaskDefinitionServiceClient;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::watch_service_client::WatchServiceClient;
use barque_proto::control::v1::{RegisterTaskDefinitionRequest, RunTaskRequest, TaskView};
use barque_proto::types::v1::{ContainerDefinition, TaskDefinitionSpec};
use barque_replica::{Replica, ReplicaConfig};
use barque_state::Command;
use barque_state::command::{CreateCluster, RegisterInstance};
use barque_test_support::master::start_single;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Status, Streaming};

use crate::agent::{Agent, INSTANCE};

/// Calls take milliseconds. The timeout only has to distinguish a loaded host from a hang.
const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct World {
    pub(crate) agent: Arc<Agent>,
    pub(crate) channel: Channel,
    pub(crate) operations: Operations,
    pub(crate) address: String,
    replica: Replica,
    server: JoinHandle<()>,
    _data: TempDir,
}

impl World {
    /// Starts a leader with the cluster `default` and one connected instance with 2 cores and 2 GiB.
    pub(crate) async fn start() -> Self {
        Self::configured(|_| {}).await
    }

    /// Starts the fixture with a modified replica configuration.
    pub(crate) async fn configured(change: impl FnOnce(&mut ReplicaConfig)) -> Self {
        let data = tempfile::tempdir().unwrap();
        let replica = start_single(data.path(), |config| {
            config.consensus.node.name = "m1".into();
            config.consensus.node.zone = "us-east-1a".into();
            change(config);
        })
        .await;
        let agent = Arc::new(Agent::default());
        let scope = Scope { region: "us-east-1".into(), account: "000000000000".into() };
        let operations =
            Operations::new(replica.clone(), scope, agent.clone()).configure(barque_iam::install);
        let operations =
            operations.configure(|master| master.with_sealer(Sealer::from_secret(b"any").unwrap()));
        let node = NodeIdentity { cluster_id: "test".into(), version: "1.2.3".into() };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let routes =
            barque_control::routes(operations.clone(), node, crate::resources::catalog(), Default::default());
        let server = tokio::spawn(async move {
            let incoming = Security::plain().incoming(listener, Clients::Any).unwrap();
            Server::builder().add_routes(routes).serve_with_incoming(incoming).await.unwrap();
        });
        let channel = connect(&address).await;
        let world = Self { agent, channel, operations, address, replica, server, _data: data };
        world.propose(Command::CreateCluster(CreateCluster { name: default_cluster(), tags: vec![] })).await;
        world.register(INSTANCE, "machine-1").await;
        world
    }

    /// Opens an additional connection.
    pub(crate) async fn connect(&self) -> Channel {
        connect(&self.address).await
    }

    /// Registers an instance, as its agent would.
    pub(crate) async fn register(&self, id: barque_model::InstanceId, name: &str) {
        let zone = Attribute { name: "ecs.availability-zone".into(), value: Some("us-east-1a".into()) };
        self.propose(Command::RegisterInstance(RegisterInstance {
            id,
            cluster: default_cluster(),
            name: name.into(),
            registered: Resources { cpu_units: 2048, memory_mib: 2048 },
            reserved_ports: vec![],
            attributes: vec![zone],
            devices: Vec::new(),
            agent_version: "1".into(),
            runtime_version: "1".into(),
            verbatim: Verbatim::default(),
        }))
        .await;
    }

    pub(crate) async fn propose(&self, command: Command) {
        self.replica.propose("test", command).await.unwrap().outcome.unwrap();
    }

    /// Registers `web` and runs one task of it.
    pub(crate) async fn task(&self) -> TaskView {
        self.definition(web()).await;
        let request = RunTaskRequest { task_definition: "web".into(), ..RunTaskRequest::default() };
        let started = self.tasks().run_task(request).await.unwrap().into_inner();
        started.tasks.into_iter().next().unwrap()
    }

    pub(crate) async fn definition(&self, spec: TaskDefinitionSpec) {
        let request = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
        self.definitions().register_task_definition(request).await.unwrap();
    }

    pub(crate) fn clusters(&self) -> ClusterServiceClient<Channel> {
        ClusterServiceClient::new(self.channel.clone())
    }

    pub(crate) fn instances(&self) -> InstanceServiceClient<Channel> {
        InstanceServiceClient::new(self.channel.clone())
    }

    pub(crate) fn machines(&self) -> MachineServiceClient<Channel> {
        MachineServiceClient::new(self.channel.clone())
    }

    pub(crate) fn definitions(&self) -> TaskDefinitionServiceClient<Channel> {
        TaskDefinitionServiceClient::new(self.channel.clone())
    }

    pub(crate) fn tasks(&self) -> TaskServiceClient<Channel> {
        TaskServiceClient::new(self.channel.clone())
    }

    pub(crate) fn placements(&self) -> PlacementServiceClient<Channel> {
        PlacementServiceClient::new(self.channel.clone())
    }

    pub(crate) fn services(&self) -> ServiceServiceClient<Channel> {
        ServiceServiceClient::new(self.channel.clone())
    }

    pub(crate) fn security_groups(&self) -> SecurityGroupServiceClient<Channel> {
        SecurityGroupServiceClient::new(self.channel.clone())
    }

    pub(crate) fn alarms(&self) -> AlarmServiceClient<Channel> {
        AlarmServiceClient::new(self.channel.clone())
    }

    pub(crate) fn masters(&self) -> MasterServiceClient<Channel> {
        MasterServiceClient::new(self.channel.clone())
    }

    pub(crate) fn watches(&self) -> WatchServiceClient<Channel> {
        WatchServiceClient::new(self.channel.clone())
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.server.abort();
    }
}

async fn connect(address: &str) -> Channel {
    Endpoint::new(address.to_owned()).unwrap().timeout(TIMEOUT).connect().await.unwrap()
}

/// Receives the next message of a stream. Panics on timeout.
pub(crate) async fn next<T>(stream: &mut Streaming<T>) -> Result<Option<T>, Status> {
    with_timeout(stream.message()).await
}

/// Awaits a future. Panics on timeout.
pub(crate) async fn with_timeout<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future).await.expect("future completes before the timeout")
}

/// Returns a minimal task definition.
pub(crate) fn web() -> TaskDefinitionSpec {
    let container = ContainerDefinition {
        name: "web".into(),
        image: "web:1".into(),
        memory_mib: Some(64),
        ..ContainerDefinition::default()
    };
    TaskDefinitionSpec { family: "web".into(), containers: vec![container], ..TaskDefinitionSpec::default() }
}

fn default_cluster() -> ClusterName {
    ClusterName::new("default").unwrap()
}
