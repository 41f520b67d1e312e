//! Masters with their gRPC ports, and an agent that does what the test says.

use crate::fixture::{CLUSTER_ID, Masters, PATIENCE, accept, create_cluster, define, name, spec};
use barque_consensus::ConsensusConfig;
use barque_dispatcher::{Dispatcher, DispatcherConfig};
use barque_model::{ContainerInstance, InstanceId, Scope, StopCode, TaskDefinitionId, TaskId};
use barque_proto::agent::v1::agent_service_client::AgentServiceClient;
use barque_proto::agent::v1::{
    AgentMessage, AssignmentSet, Heartbeat, Hello, MasterMessage, StatusBatch, Welcome, agent_message,
    master_message,
};
use barque_proto::log::v1::TaskReport;
use barque_proto::types::v1::Resources;
use barque_replica::Replica;
use barque_state::builder::new_task;
use barque_state::command::{StartTasks, StopTasks};
use barque_state::{Command, Output};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Endpoint, Server};
use tonic::{Status, Streaming};

/// Masters with the cluster `default`, and their dispatchers by id.
pub(crate) struct World {
    pub(crate) masters: Masters,
    pub(crate) dispatchers: BTreeMap<u64, Dispatcher>,
    pub(crate) addresses: BTreeMap<u64, String>,
    _servers: JoinSet<()>,
}

impl World {
    pub(crate) async fn one() -> Self {
        Self::of(1, |_| {}).await
    }

    pub(crate) async fn three() -> Self {
        Self::of(3, |_| {}).await
    }

    /// `tune` changes how agents are served. By default nobody is lost within the patience of a test.
    pub(crate) async fn of(count: usize, tune: fn(&mut DispatcherConfig)) -> Self {
        let mut listeners = Vec::new();
        for _ in 0..count {
            listeners.push(TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports"));
        }
        let addresses: Vec<String> =
            listeners.iter().map(|listener| listener.local_addr().expect("bound").to_string()).collect();
        let masters = Masters::founded_at(addresses.clone(), |_: &mut ConsensusConfig| {}).await;
        let mut world = Self {
            masters,
            dispatchers: BTreeMap::new(),
            addresses: (1..).zip(addresses).collect(),
            _servers: JoinSet::new(),
        };
        for (id, listener) in (1..).zip(listeners) {
            let mut config = DispatcherConfig::new(id, CLUSTER_ID.to_owned(), scope());
            config.heartbeat_interval = Duration::from_millis(50);
            config.lost_after = 2 * PATIENCE;
            tune(&mut config);
            let dispatcher = Dispatcher::start(config, world.masters.running[&id].clone());
            let server = Server::builder()
                .add_service(dispatcher.agent_service())
                .add_service(dispatcher.name_service())
                .add_service(dispatcher.peer_service())
                .serve_with_incoming(TcpIncoming::from(listener));
            world._servers.spawn(async move { server.await.expect("the port is served") });
            world.dispatchers.insert(id, dispatcher);
        }
        accept(world.replica(), create_cluster("default")).await;
        world
    }

    /// Any master.
    pub(crate) fn replica(&self) -> &Replica {
        self.masters.running.values().next().expect("one runs")
    }

    /// Opens a session with a master.
    pub(crate) async fn connect(&self, master: u64, hello: Hello) -> Result<Agent, Status> {
        Agent::connect(&self.addresses[&master], hello).await
    }

    /// Opens a session with the first master, and takes in welcome and complete set.
    pub(crate) async fn agent(&self, hello: Hello) -> Agent {
        self.agent_at(1, hello).await
    }

    pub(crate) async fn agent_at(&self, master: u64, hello: Hello) -> Agent {
        let mut agent = self.connect(master, hello).await.expect("the hello is good");
        agent.welcome().await;
        agent.set().await;
        agent
    }

    /// Registers a revision of `web`, its container's command `padding_bytes` long.
    pub(crate) async fn definition(&self, padding_bytes: usize) -> TaskDefinitionId {
        let mut web = spec("web", 10, 64, &[]);
        web.containers[0].command = vec!["x".repeat(padding_bytes)];
        define(self.replica(), web).await
    }

    pub(crate) async fn start(
        &self,
        task: u128,
        definition: &TaskDefinitionId,
        instance: InstanceId,
    ) -> TaskId {
        let new = new_task(task, definition, instance);
        let start = StartTasks { cluster: name("default"), tasks: vec![new], token: None };
        let output = accept(self.replica(), Command::StartTasks(start)).await;
        let Output::Tasks { accepted, refused } = output else { panic!("{output:?}") };
        assert_eq!(refused, []);
        accepted[0].id
    }

    pub(crate) async fn stop(&self, task: TaskId) {
        let stop = StopTasks {
            cluster: name("default"),
            tasks: vec![task],
            stop_code: StopCode::UserInitiated,
            reason: "because".to_owned(),
        };
        accept(self.replica(), Command::StopTasks(stop)).await;
    }

    pub(crate) fn instance(&self, id: InstanceId) -> Option<Arc<ContainerInstance>> {
        self.replica().with_state(|state| state.instance(id).cloned())
    }

    /// The first other master than `id`.
    pub(crate) fn other_than(&self, id: u64) -> u64 {
        *self.addresses.keys().find(|other| **other != id).expect("there are several")
    }
}

pub(crate) fn scope() -> Scope {
    Scope { region: "us-east-1".to_owned(), account: "000000000000".to_owned() }
}

pub(crate) const A: InstanceId = InstanceId(0xa);

/// What the agent of instance A says at first.
pub(crate) fn hello(session_number: u64) -> Hello {
    Hello {
        instance: A.to_string(),
        cluster: "default".to_owned(),
        name: "i-a".to_owned(),
        resources: Some(Resources { cpu_units: 4096, memory_mib: 4096 }),
        agent_version: "1.0.0".to_owned(),
        runtime_version: "test".to_owned(),
        session_number,
        ..Hello::default()
    }
}

/// The agent's end of a session.
pub(crate) struct Agent {
    pub(crate) client: AgentServiceClient<tonic::transport::Channel>,
    pub(crate) up: mpsc::Sender<AgentMessage>,
    pub(crate) down: Streaming<MasterMessage>,
}

impl Agent {
    pub(crate) async fn connect(address: &str, hello: Hello) -> Result<Self, Status> {
        Self::say_first(address, agent_message::Message::Hello(hello)).await
    }

    pub(crate) async fn say_first(address: &str, first: agent_message::Message) -> Result<Self, Status> {
        let mut client = client(address).await;
        let (up, rx) = mpsc::channel(1024);
        up.try_send(AgentMessage { message: Some(first) }).expect("there is room");
        let called = tokio::time::timeout(PATIENCE, client.session(ReceiverStream::new(rx))).await;
        let down = called.expect("the master answers")?.into_inner();
        Ok(Self { client, up, down })
    }

    pub(crate) async fn say(&self, message: agent_message::Message) {
        self.up.send(AgentMessage { message: Some(message) }).await.expect("the session goes on");
    }

    pub(crate) async fn beat(&self, number: u64) {
        self.say(agent_message::Message::Heartbeat(Heartbeat { number })).await;
    }

    pub(crate) async fn report(&self, number: u64, reports: Vec<TaskReport>) {
        self.say(agent_message::Message::StatusBatch(StatusBatch { number, reports })).await;
    }

    /// The next message but for the network of tasks, which every agent hears of; `None` when the master ended the session.
    pub(crate) async fn next(&mut self) -> Option<master_message::Message> {
        loop {
            let message =
                tokio::time::timeout(PATIENCE, self.down.message()).await.expect("the master goes on");
            let message = message.ok()??.message.expect("messages have something in them");
            if !matches!(message, master_message::Message::TaskNetwork(_)) {
                return Some(message);
            }
        }
    }

    pub(crate) async fn welcome(&mut self) -> Welcome {
        match self.next().await {
            Some(master_message::Message::Welcome(welcome)) => welcome,
            other => panic!("{other:?}"),
        }
    }

    /// The next set of assignments.
    pub(crate) async fn set(&mut self) -> AssignmentSet {
        match self.next().await {
            Some(master_message::Message::Assignments(set)) => set,
            other => panic!("{other:?}"),
        }
    }

    /// Reads on until the master says goodbye: whether the agent may come back, and why.
    pub(crate) async fn goodbye(&mut self) -> (bool, String) {
        loop {
            match self.next().await {
                Some(master_message::Message::Goodbye(goodbye)) => {
                    return (goodbye.come_back, goodbye.reason);
                }
                Some(_) => {}
                None => panic!("the session ended without a goodbye"),
            }
        }
    }
}

/// A client with windows as small as they may be, so that what is not read is soon felt.
async fn client(address: &str) -> AgentServiceClient<tonic::transport::Channel> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("an address");
    let endpoint = endpoint.initial_stream_window_size(65_535).initial_connection_window_size(65_535);
    let channel = endpoint.connect().await.expect("the port is served");
    AgentServiceClient::new(channel).max_decoding_message_size(16 << 20).max_encoding_message_size(16 << 20)
}

/// `RUNNING` or the like of a task.
pub(crate) fn report(task: TaskId, last_status: &str) -> TaskReport {
    TaskReport {
        task: task.to_string(),
        last_status: last_status.to_owned(),
        health: "UNKNOWN".to_owned(),
        ..TaskReport::default()
    }
}
