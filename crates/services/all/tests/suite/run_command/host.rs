//! Container instances with scripted agents, and a master that runs the Run Command worker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use barque_model::attribute::RUN_COMMAND;
use barque_model::{Attribute, ClusterName, InstanceId, Resources, Tag, TaggedResource, Verbatim};
use barque_proto::agent::v1::invocation_status::State;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{InvocationScript, InvocationStatus, StreamFrame};
use barque_service_kit::Services;
use barque_state::Command;
use barque_state::command::{ChangeTags, CreateCluster, RegisterInstance, SetInstancesConnected};
use barque_streams::{AgentStream, NotConnected, Streams};
use barque_test_support::master::until_applied;
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::master::Master;

const TIMEOUT: Duration = Duration::from_secs(90);

pub(super) fn cluster() -> ClusterName {
    ClusterName::new("default").expect("the name is valid")
}

/// Returns the registration of the instance `number`.
pub(super) fn registration(number: u128, name: &str, accepts_commands: bool) -> Command {
    let attribute = accepts_commands.then(|| Attribute { name: RUN_COMMAND.to_owned(), value: None });
    Command::RegisterInstance(RegisterInstance {
        id: InstanceId(number),
        cluster: cluster(),
        name: name.to_owned(),
        registered: Resources { cpu_units: 1024, memory_mib: 1024 },
        reserved_ports: Vec::new(),
        devices: Vec::new(),
        attributes: Vec::from_iter(attribute),
        agent_version: "1.2.3".to_owned(),
        runtime_version: String::new(),
        verbatim: Verbatim::default(),
    })
}

impl Master {
    /// Registers a connected instance with the tag `team`.
    pub(crate) async fn register_host(&self, number: u128, name: &str, team: &str) {
        self.propose(Command::CreateCluster(CreateCluster { name: cluster(), tags: Vec::new() })).await;
        self.propose(registration(number, name, true)).await;
        self.propose(Command::ChangeTags(ChangeTags {
            resource: TaggedResource::Instance(cluster(), InstanceId(number)),
            set: vec![Tag { key: "team".to_owned(), value: team.to_owned() }],
            removed: Vec::new(),
        }))
        .await;
    }
}

/// What an agent knows about a command.
#[derive(Debug)]
struct Record {
    script: Option<InvocationScript>,
    status: InvocationStatus,
}

/// Agents whose scripts run until the test ends them. Records are keyed by command ID and instance number.
#[derive(Default)]
struct Agents(watch::Sender<BTreeMap<(String, u128), Record>>);

#[async_trait::async_trait]
impl Streams for Agents {
    async fn open(&self, instance: InstanceId, request: StreamRequest) -> Result<AgentStream, NotConnected> {
        let StreamRequest::Invocation(request) = request else { return Err(NotConnected(instance)) };
        let key = (request.command_id, instance.0);
        self.0.send_modify(|records| {
            let (state, started_at_ms) =
                if request.script.is_some() { (State::Running, 1000) } else { (State::NotStarted, 0) };
            let status = InvocationStatus { state: state.into(), started_at_ms, ..Default::default() };
            let record = records.entry(key.clone()).or_insert(Record { script: request.script, status });
            if request.cancel && record.status.state() == State::Running {
                record.status.set_state(State::Cancelled);
            }
        });
        let mut records = self.0.subscribe();
        let has_ended = records.wait_for(|records| records[&key].status.state() != State::Running);
        let _ = timeout(Duration::from_millis(request.wait_ms.into()), has_ended).await;
        let frame = Some(Frame::Invocation(self.0.borrow()[&key].status.clone()));
        let (sender, from_agent) = mpsc::channel(1);
        sender.try_send(StreamFrame { frame }).expect("the channel has room");
        Ok(AgentStream { to_agent: mpsc::channel(1).0, from_agent })
    }
}

pub(super) struct Fleet {
    pub(super) master: Master,
    agents: Arc<Agents>,
    worker: JoinSet<()>,
}

impl Fleet {
    /// Starts a master with the instances `host-1` to `host-COUNT`, which belong to the team `red`.
    pub(super) async fn start(count: u128) -> Self {
        let agents = Arc::new(Agents::default());
        let master = Master::start_with_agents(agents.clone()).await;
        for number in 1..=count {
            master.register_host(number, &format!("host-{number}"), "red").await;
        }
        let mut fleet = Self { master, agents, worker: JoinSet::new() };
        fleet.start_worker();
        fleet
    }

    /// Starts a worker without any state, as a new leader does.
    pub(super) fn start_worker(&mut self) {
        let operations = self.master.operations.clone();
        let services = Services::new(vec![barque_run_command::service()]);
        self.worker.spawn(async move { match crate::master::run(services.loops(&operations)).await {} });
    }

    pub(super) async fn stop_worker(&mut self) {
        self.worker.shutdown().await;
    }

    pub(super) async fn set_connected(&self, number: u128, is_connected: bool) {
        let changes = vec![(InstanceId(number), is_connected)];
        self.master.propose(Command::SetInstancesConnected(SetInstancesConnected { changes })).await;
    }

    /// Sends [`request`] with these members, and returns the command ID.
    pub(super) async fn send(&self, members: Value) -> String {
        let output = self.master.ok("ssm:SendCommand", request(members)).await;
        output["Command"]["CommandId"].as_str().expect("a command has an ID").to_owned()
    }

    /// Returns the scripts that the agents have started for a command, by instance number.
    pub(super) fn scripts(&self, id: &str) -> BTreeMap<u128, InvocationScript> {
        let records = self.agents.0.borrow();
        let records = records.iter().filter(|((command_id, _), _)| command_id == id);
        records.filter_map(|((_, number), record)| Some((*number, record.script.clone()?))).collect()
    }

    pub(super) async fn wait_for_start(&self, id: &str, number: u128) {
        let key = (id.to_owned(), number);
        let mut records = self.agents.0.subscribe();
        let started = timeout(TIMEOUT, records.wait_for(|records| records.contains_key(&key))).await;
        assert!(started.is_ok(), "instance {number} did not receive the command");
    }

    /// Waits until a script has started, and ends it with `status`.
    pub(super) async fn end(&self, id: &str, number: u128, status: InvocationStatus) {
        self.wait_for_start(id, number).await;
        self.agents.0.send_modify(|records| {
            let record = records.get_mut(&(id.to_owned(), number)).expect("the script has started");
            record.status = InvocationStatus { started_at_ms: 1000, ended_at_ms: 3500, ..status };
        });
    }

    /// Waits until `observe` returns `expected`.
    pub(super) async fn wait_until(&self, expected: &str, observe: impl AsyncFn() -> String) {
        until_applied(self.master.operations.replica(), expected, async || {
            let observed = observe().await;
            (observed == expected).then_some(()).ok_or(observed)
        })
        .await;
    }

    /// Waits for the `StatusDetails` of a command and its invocations, as in `InProgress: Success Pending`.
    pub(super) async fn wait_for(&self, id: &str, expected: &str) {
        let observe = async || {
            let command = self.command(id).await;
            let listed = self.master.ok("ssm:ListCommandInvocations", json!({"CommandId": id})).await;
            let invocations = column(&listed["CommandInvocations"], "StatusDetails").join(" ");
            format!("{}: {invocations}", command["StatusDetails"].as_str().unwrap_or_default())
        };
        self.wait_until(expected, observe).await;
    }

    pub(super) async fn command(&self, id: &str) -> Value {
        self.master.ok("ssm:ListCommands", json!({"CommandId": id})).await["Commands"][0].take()
    }

    pub(super) async fn invocation(&self, id: &str, number: u128) -> Value {
        let input = json!({"CommandId": id, "InstanceId": format!("host-{number}")});
        self.master.ok("ssm:GetCommandInvocation", input).await
    }
}

/// Returns a `SendCommand` request for the team `red`, with `members` replaced.
pub(super) fn request(members: Value) -> Value {
    let mut request = json!({"DocumentName": "AWS-RunShellScript", "Parameters": {"commands": ["true"]}});
    if members.get("InstanceIds").is_none() {
        request["Targets"] = json!([{"Key": "tag:team", "Values": ["red"]}]);
    }
    let Value::Object(members) = members else { panic!("the members are an object") };
    request.as_object_mut().expect("the request is an object").extend(members);
    request
}

pub(super) fn exited(exit_code: i32) -> InvocationStatus {
    InvocationStatus { state: State::Exited.into(), exit_code, ..InvocationStatus::default() }
}

/// Returns one string member of each item of a list.
pub(super) fn column<'a>(list: &'a Value, member: &str) -> Vec<&'a str> {
    let items = list.as_array().expect("the value is a list");
    items.iter().map(|item| item[member].as_str().expect("the member is a string")).collect()
}
