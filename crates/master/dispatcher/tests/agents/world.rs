//! Masters with their gRPC ports, and a scripted agent.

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
use barque_test_support::master::{CLUSTER_ID, Masters, accept, create_cluster, define, name, spec};
use barque_test_support::wait::{self, TIMEOUT};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Endpoint, Server};
use tonic::{Status, Streaming};

/// Masters with the cluster `default`, and their dispatchers by node ID.
pub(crate) struct World {
    pub(crate) masters: Masters,
    pub(crate) dispatchers: BTreeMap<u64, Dispatcher>,
    pub(crate) addresses: BTreeMap<u64, String>,
    _servers: JoinSet<()>,
}

impl Drop for World {
    /// A dispatcher's liveness reporter runs on its master's own thread and keeps the master alive. The masters of
    /// finished tests would accumulate until their heartbeats starve the running test.
    fn drop(&mut self) {
        for dispatcher in self.dispatchers.values() {
            // The first poll cancels the dispatcher's tasks.
            let _ = pin!(dispatcher.shutdown()).poll(&mut Context::from_waker(Waker::noop()));
        }
    }
}

impl World {
    pub(crate) async fn one() -> Self {
        Self::with_config(1, |_| {}).await
    }

    pub(crate) async fn three() -> Self {
        Self::with_config(3, |_| {}).await
    }

    /// Starts `count` masters, adjusting each dispatcher's configuration with `tune`. By default the
    /// heartbeat timeout exceeds the test timeout.
    pub(crate) async fn with_config(count: usize, tune: fn(&mut DispatcherConfig)) -> Self {
        let mut listeners = Vec::new();
        for _ in 0..count {
            listeners.push(TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports"));
        }
        let addresses: Vec<String> =
            listeners.iter().map(|listener| listener.local_addr().expect("bound").to_string()).collect();
        let masters = Masters::bootstrap_at(addresses.clone(), |_: &mut ConsensusConfig| {}).await;
        let mut world = Self {
            masters,
            dispatchers: BTreeMap::new(),
            addresses: (1..).zip(addresses).collect(),
            _servers: JoinSet::new(),
        };
        for (id, listener) in (1..).zip(listeners) {
            let mut config = DispatcherConfig::new(id, CLUSTER_ID.to_owned(), scope());
            config.heartbeat_interval = Duration::from_millis(50);
            config.heartbeat_timeout = 2 * TIMEOUT;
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

    /// Returns any running master.
    pub(crate) fn replica(&self) -> &Replica {
        self.masters.running.values().next().expect("a master is running")
    }

    /// Opens a session with a master.
    pub(crate) async fn connect(&self, master: u64, hello: Hello) -> Result<Agent, Status> {
        Agent::connect(&self.addresses[&master], hello).await
    }

    /// Opens a session with the first master and consumes the welcome and the COMPLETE set.
    pub(crate) async fn agent(&self, hello: Hello) -> Agent {
        self.agent_at(1, hello).await
    }

    pub(crate) async fn agent_at(&self, master: u64, hello: Hello) -> Agent {
        let mut agent = self.connect(master, hello).await.expect("the hello is accepted");
        agent.welcome().await;
        agent.next_set().await;
        agent
    }

    /// Registers a revision of `web` whose container command is `padding_bytes` long.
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
        let Output::Tasks { accepted, rejected } = output else { panic!("{output:?}") };
        assert_eq!(rejected, []);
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

    /// Returns the first master other than `id`.
    pub(crate) fn other_than(&self, id: u64) -> u64 {
        *self.addresses.keys().find(|other| **other != id).expect("there is more than one master")
    }
}

pub(crate) fn scope() -> Scope {
    Scope { region: "us-east-1".to_owned(), account: "000000000000".to_owned() }
}

pub(crate) const A: InstanceId = InstanceId(0xa);

/// Returns the hello of instance A's agent.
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
    pub(crate) outbound: mpsc::Sender<AgentMessage>,
    pub(crate) inbound: Streaming<MasterMessage>,
}

impl Agent {
    pub(crate) async fn connect(address: &str, hello: Hello) -> Result<Self, Status> {
        Self::connect_with(address, agent_message::Message::Hello(hello)).await
    }

    pub(crate) async fn connect_with(address: &str, first: agent_message::Message) -> Result<Self, Status> {
        let mut client = client(address).await;
        let (outbound, rx) = mpsc::channel(1024);
        outbound.try_send(AgentMessage { message: Some(first) }).expect("the channel has capacity");
        let called = tokio::time::timeout(TIMEOUT, client.session(ReceiverStream::new(rx))).await;
        let inbound = called.expect("the master responds")?.into_inner();
        Ok(Self { client, outbound, inbound })
    }

    pub(crate) async fn send(&self, message: agent_message::Message) {
        self.outbound.send(AgentMessage { message: Some(message) }).await.expect("the session stays open");
    }

    pub(crate) async fn heartbeat(&self, number: u64) {
        self.send(agent_message::Message::Heartbeat(Heartbeat { number })).await;
    }

    /// Repeats a heartbeat until the master acknowledges it. A master ignores heartbeats unless the leader has
    /// recently answered its liveness report.
    pub(crate) async fn heartbeat_until_acknowledged(&mut self, number: u64) {
        wait::until_true("a heartbeat is acknowledged", async || {
            self.heartbeat(number).await;
            match tokio::time::timeout(Duration::from_millis(100), self.next()).await {
                Ok(Some(master_message::Message::HeartbeatAck(ack))) => ack.number == number,
                Err(_) => false,
                Ok(other) => panic!("{other:?}"),
            }
        })
        .await;
    }

    pub(crate) async fn report(&self, number: u64, reports: Vec<TaskReport>) {
        self.send(agent_message::Message::StatusBatch(StatusBatch { number, reports })).await;
    }

    /// Returns the next message, skipping task network updates. Returns `None` once the master has ended the
    /// session.
    pub(crate) async fn next(&mut self) -> Option<master_message::Message> {
        loop {
            let message = tokio::time::timeout(TIMEOUT, self.inbound.message())
                .await
                .expect("a message arrives in time");
            let message = message.ok()??.message.expect("the message is not empty");
            if !matches!(message, master_message::Message::TaskNetwork(_)) {
                return Some(message);
            }
        }
    }

    pub(crate) async fn skip_to_task_network(&mut self) {
        let skip = async {
            while let Some(received) = self.inbound.message().await.expect("the session continues") {
                if matches!(received.message, Some(master_message::Message::TaskNetwork(_))) {
                    return;
                }
            }
            panic!("the session has ended");
        };
        tokio::time::timeout(TIMEOUT, skip).await.expect("a task network arrives in time");
    }

    pub(crate) async fn welcome(&mut self) -> Welcome {
        match self.next().await {
            Some(master_message::Message::Welcome(welcome)) => welcome,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the next assignment set.
    pub(crate) async fn next_set(&mut self) -> AssignmentSet {
        match self.next().await {
            Some(master_message::Message::Assignments(set)) => set,
            other => panic!("{other:?}"),
        }
    }

    /// Reads until the master's goodbye, and returns whether the agent may reconnect and the reason.
    pub(crate) async fn goodbye(&mut self) -> (bool, String) {
        loop {
            match self.next().await {
                Some(master_message::Message::Goodbye(goodbye)) => {
                    return (goodbye.may_reconnect, goodbye.reason);
                }
                Some(_) => {}
                None => panic!("the session ended without a goodbye"),
            }
        }
    }
}

/// Returns a client with minimal flow control windows, so that unread messages cause backpressure quickly.
async fn client(address: &str) -> AgentServiceClient<tonic::transport::Channel> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("the address is valid");
    let endpoint = endpoint.initial_stream_window_size(65_535).initial_connection_window_size(65_535);
    let channel = endpoint.connect().await.expect("the port is served");
    AgentServiceClient::new(channel).max_decoding_message_size(16 << 20).max_encoding_message_size(16 << 20)
}

/// Returns a report with the given last status, such as `RUNNING`.
pub(crate) fn report(task: TaskId, last_status: &str) -> TaskReport {
    TaskReport {
        task: task.to_string(),
        last_status: last_status.to_owned(),
        health: "UNKNOWN".to_owned(),
        ..TaskReport::default()
    }
}
