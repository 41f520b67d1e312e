//! Fake masters that send what a test specifies and record what they receive.

use barque_model::TaskId;
use barque_proto::agent::v1::agent_service_server::{AgentService, AgentServiceServer};
use barque_proto::agent::v1::task_service_server::TaskServiceServer;
use barque_proto::agent::v1::{
    AgentMessage, Assignment, AssignmentSet, DuplicateAgent, GetTaskSecretsResponse, Goodbye, HeartbeatAck,
    Hello, MasterMessage, Masters, OpenStream, StatusAck, StreamFrame, StreamOpen, TaskUsage, Welcome,
    agent_message, assignment_set::Kind, master_message, stream_frame,
};
use barque_proto::log::v1::TaskReport;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream, UnboundedReceiverStream};
use tokio_stream::{Stream, StreamExt};
use tonic::{Request, Response, Status, Streaming};

/// Timeout for waits. It is long enough for a slow host and elapses only when a test fails.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// The receiving and sending halves of a stream that the agent attached.
pub(crate) type Attached = (Streaming<StreamFrame>, mpsc::Sender<Result<StreamFrame, Status>>);

/// The state shared by all masters of a test: the committed state as agents see it.
#[derive(Clone)]
pub(crate) struct Control {
    state: Arc<Mutex<State>>,
    changes: watch::Sender<u64>,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) index: u64,
    pub(crate) tasks: BTreeMap<TaskId, Assignment>,
    pub(crate) hellos: Vec<(String, Hello)>,
    pub(crate) reports: Vec<TaskReport>,
    pub(crate) batches: u64,
    pub(crate) heartbeats: u64,
    pub(crate) resyncs: u64,
    /// The most recently reported container usage.
    pub(crate) usage: Vec<TaskUsage>,
    /// Number of upcoming `Hello` messages that are recorded but get no response before the connection
    /// closes.
    pub(crate) lost_welcomes: usize,
    pub(crate) leaderless: Vec<String>,
    pub(crate) commits: bool,
    /// Whether to respond to `Hello` with `DuplicateAgent`.
    pub(crate) rejects_as_duplicate: bool,
    pub(crate) cluster_id: String,
    /// IDs of the Raft clusters that this one has replaced.
    pub(crate) former_cluster_ids: Vec<String>,
    /// The results of upcoming `GetTaskSecrets` calls, last first. Further calls are not implemented.
    pub(crate) deliveries: Vec<Result<GetTaskSecretsResponse, Status>>,
    /// Number of `GetRegistryLogin` calls.
    pub(crate) logins: usize,
    /// The paths of the requests to the registry, after `/v2/`.
    pub(crate) registry_requests: Vec<String>,
    pub(crate) denies_pulls: bool,
    masters: Vec<String>,
    sessions: Vec<FakeSession>,
    attached: Vec<(StreamOpen, Attached)>,
}

/// A session, with the index of the last assignment set sent on it.
struct FakeSession {
    sent_index: u64,
    outbound: mpsc::UnboundedSender<Result<MasterMessage, Status>>,
}

impl State {
    /// Returns the latest report of a task.
    pub(crate) fn report(&self, task: TaskId) -> Option<&TaskReport> {
        self.reports.iter().rev().find(|report| report.task == task.to_string())
    }

    pub(crate) fn status(&self, task: TaskId) -> &str {
        self.report(task).map_or("", |report| &report.last_status)
    }

    /// Returns the master that has the newest session.
    pub(crate) fn session_master(&self) -> Option<&str> {
        self.hellos.last().map(|(master, _)| master.as_str())
    }

    fn complete(&self) -> AssignmentSet {
        AssignmentSet {
            kind: Kind::Complete.into(),
            applies_to: 0,
            results_in: self.index,
            assignments: self.tasks.values().cloned().collect(),
            removed: Vec::new(),
        }
    }

    fn broadcast(&mut self, message: master_message::Message) {
        self.sessions.retain(|session| send_message(&session.outbound, message.clone()));
    }

    /// Sends an incremental assignment set on every session.
    fn broadcast_change(&mut self, assignments: &[Assignment], removed: &[String]) {
        let results_in = self.index;
        self.sessions.retain_mut(|session| {
            let set = AssignmentSet {
                kind: Kind::Incremental.into(),
                applies_to: session.sent_index,
                results_in,
                assignments: assignments.to_vec(),
                removed: removed.to_vec(),
            };
            session.sent_index = results_in;
            send_message(&session.outbound, master_message::Message::Assignments(set))
        });
    }
}

fn send_message(
    outbound: &mpsc::UnboundedSender<Result<MasterMessage, Status>>,
    message: master_message::Message,
) -> bool {
    outbound.send(Ok(MasterMessage { message: Some(message) })).is_ok()
}

impl Control {
    pub(crate) fn new() -> Self {
        let state = State { index: 10, commits: true, cluster_id: "cluster-1".into(), ..State::default() };
        Self { state: Arc::new(Mutex::new(state)), changes: watch::Sender::new(0) }
    }

    /// Reads the state.
    pub(crate) fn read<T>(&self, access: impl FnOnce(&State) -> T) -> T {
        access(&self.state.lock())
    }

    /// Changes the state.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let changed = change(&mut self.state.lock());
        self.changes.send_modify(|count| *count += 1);
        changed
    }

    /// Waits until a condition holds for the state.
    pub(crate) async fn until(&self, description: &str, mut condition: impl FnMut(&State) -> bool) {
        let mut changes = self.changes.subscribe();
        let wait = async {
            while !self.read(&mut condition) {
                changes.changed().await.expect("the sender is still alive");
            }
        };
        let waited = tokio::time::timeout(TIMEOUT, wait).await;
        assert!(
            waited.is_ok(),
            "timed out waiting for: {description}; reports {:#?}",
            self.read(|state| state.reports.clone())
        );
    }

    /// Commits an assignment and sends it to the agent.
    pub(crate) fn assign(&self, mut assignment: Assignment) {
        self.change(|state| {
            state.index += 1;
            if assignment.generation == 0 {
                assignment.generation = state.index;
            }
            let id = assignment
                .task
                .as_ref()
                .expect("assignment has a task")
                .id
                .parse()
                .expect("task ID is valid");
            let current = state.tasks.get(&id).map_or(0, |current| current.generation);
            if assignment.generation >= current {
                state.tasks.insert(id, assignment.clone());
            }
            state.broadcast_change(&[assignment], &[]);
        });
    }

    /// Sends a message on every session without changing the committed state.
    pub(crate) fn broadcast(&self, message: master_message::Message) {
        self.change(|state| state.broadcast(message));
    }

    /// Requests a stream from the agent and waits until it attaches.
    pub(crate) async fn open(
        &self,
        request: barque_proto::agent::v1::stream_open::StreamRequest,
    ) -> Attached {
        let open = StreamOpen {
            stream_id: format!("{:x}", rand::random::<u64>()),
            stream_request: Some(request),
            ..StreamOpen::default()
        };
        let id = open.stream_id.clone();
        self.broadcast(master_message::Message::OpenStream(OpenStream { open: Some(open) }));
        self.until("the agent attaches", |state| state.attached.iter().any(|(open, _)| open.stream_id == id))
            .await;
        self.change(|state| {
            let at = state.attached.iter().position(|(open, _)| open.stream_id == id).expect("attached");
            state.attached.remove(at).1
        })
    }
}

/// A fake master. It has its own runtime, so that it can be killed together with all its connections.
pub(crate) struct Master {
    pub(crate) address: String,
    runtime: Option<tokio::runtime::Runtime>,
}

impl Master {
    pub(crate) fn start(control: &Control) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("runtime starts");
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
        listener.set_nonblocking(true).expect("nonblocking");
        let address = listener.local_addr().expect("listener has an address").to_string();
        control.change(|state| state.masters.push(address.clone()));
        let service = Service { control: control.clone(), address: address.clone() };
        let tasks = TaskServiceServer::new(control.clone());
        let registry = crate::builtin_registry::router(control.clone());
        runtime.spawn(async move {
            let listener = TcpListener::from_std(listener).expect("listener is registered with the runtime");
            tonic::transport::Server::builder()
                .add_routes(registry.into())
                .add_service(AgentServiceServer::new(service))
                .add_service(tasks)
                .serve_with_incoming(TcpListenerStream::new(listener))
                .await
        });
        Self { address, runtime: Some(runtime) }
    }

    /// Blocks the master until the guard is dropped. Its connections stay open, like those of a stopped
    /// process.
    pub(crate) fn freeze(&self) -> std::sync::mpsc::Sender<()> {
        let (guard, wait) = std::sync::mpsc::channel();
        // This blocks the runtime's only worker thread.
        self.runtime.as_ref().expect("master is running").spawn(async move { wait.recv() });
        guard
    }

    /// Terminates the master abruptly.
    pub(crate) fn kill(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl Drop for Master {
    fn drop(&mut self) {
        self.kill();
    }
}

struct Service {
    control: Control,
    address: String,
}

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl AgentService for Service {
    type SessionStream = ResponseStream<MasterMessage>;
    type AttachStream = ResponseStream<StreamFrame>;

    async fn session(
        &self,
        request: Request<Streaming<AgentMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let mut inbound = request.into_inner();
        let Some(Ok(AgentMessage { message: Some(agent_message::Message::Hello(hello)) })) =
            inbound.next().await
        else {
            return Err(Status::invalid_argument("expected Hello"));
        };
        let (outbound, rx) = mpsc::unbounded_channel();
        let control = self.control.clone();
        let address = self.address.clone();
        control.change(|state| {
            let welcome = Welcome {
                instance: if hello.instance.is_empty() {
                    format!("{:032x}", 77)
                } else {
                    hello.instance.clone()
                },
                heartbeat_interval_ms: 50,
                lost_after_ms: 400,
                cluster_id: state.cluster_id.clone(),
                masters: Some(Masters { grpc: state.masters.clone() }),
                now_ms: 0,
                cluster: hello.cluster.clone(),
                region: "us-east-1".into(),
                account: "000000000000".into(),
                former_cluster_ids: state.former_cluster_ids.clone(),
                registry_address: crate::builtin_registry::ADDRESS.into(),
            };
            let is_duplicate = hello.is_copy || state.rejects_as_duplicate;
            state.hellos.push((address.clone(), hello));
            if is_duplicate {
                send_message(&outbound, master_message::Message::DuplicateAgent(DuplicateAgent {}));
                return;
            }
            if state.lost_welcomes > 0 {
                state.lost_welcomes -= 1;
                return;
            }
            for message in [
                master_message::Message::Welcome(welcome),
                master_message::Message::Assignments(state.complete()),
            ] {
                send_message(&outbound, message);
            }
            let sent_index = state.index;
            state.sessions.push(FakeSession { sent_index, outbound: outbound.clone() });
        });
        tokio::spawn(async move {
            while let Some(Ok(AgentMessage { message: Some(message) })) = inbound.next().await {
                handle_message(&control, &address, &outbound, message);
            }
        });
        Ok(Response::new(Box::pin(UnboundedReceiverStream::new(rx))))
    }

    async fn attach(
        &self,
        request: Request<Streaming<StreamFrame>>,
    ) -> Result<Response<Self::AttachStream>, Status> {
        let mut inbound = request.into_inner();
        let Some(Ok(StreamFrame { frame: Some(stream_frame::Frame::Open(open)) })) = inbound.next().await
        else {
            return Err(Status::invalid_argument("expected Open"));
        };
        let (to_agent, rx) = mpsc::channel(64);
        self.control.change(|state| state.attached.push((open, (inbound, to_agent))));
        Ok(Response::new(Box::pin(ReceiverStream::new(rx))))
    }
}

fn handle_message(
    control: &Control,
    address: &str,
    outbound: &mpsc::UnboundedSender<Result<MasterMessage, Status>>,
    message: agent_message::Message,
) {
    control.change(|state| match message {
        agent_message::Message::Heartbeat(beat) => {
            state.heartbeats += 1;
            if !state.leaderless.iter().any(|leaderless| leaderless == address) {
                send_message(
                    outbound,
                    master_message::Message::HeartbeatAck(HeartbeatAck { number: beat.number }),
                );
            }
        }
        agent_message::Message::StatusBatch(batch) => {
            state.batches += 1;
            if !state.commits {
                return;
            }
            state.index += 1;
            let mut removed = Vec::new();
            for report in batch.reports {
                if report.last_status == "STOPPED" {
                    let id: TaskId = report.task.parse().expect("task ID is valid");
                    state.tasks.remove(&id);
                    removed.push(report.task.clone());
                }
                state.reports.push(report);
            }
            send_message(outbound, master_message::Message::StatusAck(StatusAck { number: batch.number }));
            if !removed.is_empty() {
                state.broadcast_change(&[], &removed);
            }
        }
        agent_message::Message::Resync(_) => {
            state.resyncs += 1;
            let results_in = state.index;
            let requesting =
                state.sessions.iter_mut().filter(|session| session.outbound.same_channel(outbound));
            requesting.for_each(|session| session.sent_index = results_in);
            send_message(outbound, master_message::Message::Assignments(state.complete()));
        }
        agent_message::Message::Usage(report) => state.usage = report.tasks,
        agent_message::Message::Hello(_) => {}
    });
}

/// Builds a `Goodbye` message.
pub(crate) fn goodbye(reconnect: bool) -> master_message::Message {
    master_message::Message::Goodbye(Goodbye {
        reason: "requested by the test".into(),
        may_reconnect: reconnect,
    })
}
