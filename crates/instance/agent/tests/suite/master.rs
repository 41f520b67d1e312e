//! Masters for tests: they say what the test wants, and remember what they heard.

use barque_model::TaskId;
use barque_proto::agent::v1::agent_service_server::{AgentService, AgentServiceServer};
use barque_proto::agent::v1::{
    AgentMessage, Assignment, AssignmentSet, DuplicateAgent, Goodbye, HeartbeatAck, Hello, MasterMessage,
    Masters, OpenStream, StatusAck, StreamFrame, StreamOpen, TaskUsage, Welcome, agent_message,
    assignment_set::Kind, master_message, stream_frame,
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

/// Long enough for a slow machine; nobody waits for it when all is well.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

/// A stream that the agent attached: from it and to it.
pub(crate) type Attached = (Streaming<StreamFrame>, mpsc::Sender<Result<StreamFrame, Status>>);

/// What all masters of a test share: the committed state, as far as agents see it.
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
    /// What containers use, as it was told last.
    pub(crate) usage: Vec<TaskUsage>,
    /// Masters that do not acknowledge heartbeats.
    /// Hellos to come that are taken in but never answered: the connection ends.
    pub(crate) lost_welcomes: usize,
    pub(crate) leaderless: Vec<String>,
    pub(crate) commits: bool,
    /// Hellos are answered with `DuplicateAgent`.
    pub(crate) refuses_as_duplicate: bool,
    pub(crate) cluster_id: String,
    /// Clusters whose place it has taken.
    pub(crate) former_cluster_ids: Vec<String>,
    masters: Vec<String>,
    sessions: Vec<SessionHere>,
    attached: Vec<(StreamOpen, Attached)>,
}

/// A session, with the index of the last set it was told.
struct SessionHere {
    told: u64,
    down: mpsc::UnboundedSender<Result<MasterMessage, Status>>,
}

impl State {
    /// The last report of a task.
    pub(crate) fn report(&self, task: TaskId) -> Option<&TaskReport> {
        self.reports.iter().rev().find(|report| report.task == task.to_string())
    }

    pub(crate) fn status(&self, task: TaskId) -> &str {
        self.report(task).map_or("", |report| &report.last_status)
    }

    /// Which master holds the newest session.
    pub(crate) fn holder(&self) -> Option<&str> {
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

    fn tell(&mut self, message: master_message::Message) {
        self.sessions.retain(|session| say(&session.down, message.clone()));
    }

    /// Tells every session what changed.
    fn tell_change(&mut self, assignments: &[Assignment], removed: &[String]) {
        let results_in = self.index;
        self.sessions.retain_mut(|session| {
            let set = AssignmentSet {
                kind: Kind::Incremental.into(),
                applies_to: session.told,
                results_in,
                assignments: assignments.to_vec(),
                removed: removed.to_vec(),
            };
            session.told = results_in;
            say(&session.down, master_message::Message::Assignments(set))
        });
    }
}

fn say(
    down: &mpsc::UnboundedSender<Result<MasterMessage, Status>>,
    message: master_message::Message,
) -> bool {
    down.send(Ok(MasterMessage { message: Some(message) })).is_ok()
}

impl Control {
    pub(crate) fn new() -> Self {
        let state = State { index: 10, commits: true, cluster_id: "cluster-1".into(), ..State::default() };
        Self { state: Arc::new(Mutex::new(state)), changes: watch::Sender::new(0) }
    }

    /// Looks at the state.
    pub(crate) fn look<T>(&self, look: impl FnOnce(&State) -> T) -> T {
        look(&self.state.lock())
    }

    /// Changes the state.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let changed = change(&mut self.state.lock());
        self.changes.send_modify(|count| *count += 1);
        changed
    }

    /// Waits until a condition of the state holds.
    pub(crate) async fn until(&self, what: &str, mut holds: impl FnMut(&State) -> bool) {
        let mut changes = self.changes.subscribe();
        let wait = async {
            while !self.look(&mut holds) {
                changes.changed().await.expect("the control is here");
            }
        };
        let waited = tokio::time::timeout(PATIENCE, wait).await;
        assert!(
            waited.is_ok(),
            "waited in vain for: {what}; reports {:#?}",
            self.look(|state| state.reports.clone())
        );
    }

    /// Commits an assignment and tells the agent.
    pub(crate) fn assign(&self, mut assignment: Assignment) {
        self.change(|state| {
            state.index += 1;
            if assignment.generation == 0 {
                assignment.generation = state.index;
            }
            let id = assignment.task.as_ref().expect("a task").id.parse().expect("an id");
            let known = state.tasks.get(&id).map_or(0, |known| known.generation);
            if assignment.generation >= known {
                state.tasks.insert(id, assignment.clone());
            }
            state.tell_change(&[assignment], &[]);
        });
    }

    /// Tells the agent something by itself.
    pub(crate) fn tell(&self, message: master_message::Message) {
        self.change(|state| state.tell(message));
    }

    /// Asks the agent for a stream and waits until it attaches.
    pub(crate) async fn open(&self, want: barque_proto::agent::v1::stream_open::Want) -> Attached {
        let open = StreamOpen {
            stream_id: format!("{:x}", rand::random::<u64>()),
            want: Some(want),
            ..StreamOpen::default()
        };
        let id = open.stream_id.clone();
        self.tell(master_message::Message::OpenStream(OpenStream { open: Some(open) }));
        self.until("the agent attaches", |state| state.attached.iter().any(|(open, _)| open.stream_id == id))
            .await;
        self.change(|state| {
            let at = state.attached.iter().position(|(open, _)| open.stream_id == id).expect("attached");
            state.attached.remove(at).1
        })
    }
}

/// One master on a runtime of its own, so that it can die at once with all its connections.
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
            .expect("a runtime");
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        listener.set_nonblocking(true).expect("nonblocking");
        let address = listener.local_addr().expect("an address").to_string();
        control.change(|state| state.masters.push(address.clone()));
        let service = Service { control: control.clone(), address: address.clone() };
        runtime.spawn(async move {
            let listener = TcpListener::from_std(listener).expect("a listener");
            tonic::transport::Server::builder()
                .add_service(AgentServiceServer::new(service))
                .serve_with_incoming(TcpListenerStream::new(listener))
                .await
        });
        Self { address, runtime: Some(runtime) }
    }

    /// Does nothing any more, as a stopped process: its connections stay open. Until the guard is dropped.
    pub(crate) fn freeze(&self) -> std::sync::mpsc::Sender<()> {
        let (guard, wait) = std::sync::mpsc::channel();
        // It has one thread.
        self.runtime.as_ref().expect("it lives").spawn(async move { wait.recv() });
        guard
    }

    /// Dies without a word.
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

type Down<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl AgentService for Service {
    type SessionStream = Down<MasterMessage>;
    type AttachStream = Down<StreamFrame>;

    async fn session(
        &self,
        request: Request<Streaming<AgentMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let mut up = request.into_inner();
        let Some(Ok(AgentMessage { message: Some(agent_message::Message::Hello(hello)) })) = up.next().await
        else {
            return Err(Status::invalid_argument("no hello"));
        };
        let (down, rx) = mpsc::unbounded_channel();
        let (control, address) = (self.control.clone(), self.address.clone());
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
            };
            let is_duplicate = hello.is_copy || state.refuses_as_duplicate;
            state.hellos.push((address.clone(), hello));
            if is_duplicate {
                say(&down, master_message::Message::DuplicateAgent(DuplicateAgent {}));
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
                say(&down, message);
            }
            let told = state.index;
            state.sessions.push(SessionHere { told, down: down.clone() });
        });
        tokio::spawn(async move {
            while let Some(Ok(AgentMessage { message: Some(message) })) = up.next().await {
                hear(&control, &address, &down, message);
            }
        });
        Ok(Response::new(Box::pin(UnboundedReceiverStream::new(rx))))
    }

    async fn attach(
        &self,
        request: Request<Streaming<StreamFrame>>,
    ) -> Result<Response<Self::AttachStream>, Status> {
        let mut up = request.into_inner();
        let Some(Ok(StreamFrame { frame: Some(stream_frame::Frame::Open(open)) })) = up.next().await else {
            return Err(Status::invalid_argument("no open"));
        };
        let (to_agent, rx) = mpsc::channel(64);
        self.control.change(|state| state.attached.push((open, (up, to_agent))));
        Ok(Response::new(Box::pin(ReceiverStream::new(rx))))
    }
}

fn hear(
    control: &Control,
    address: &str,
    down: &mpsc::UnboundedSender<Result<MasterMessage, Status>>,
    message: agent_message::Message,
) {
    control.change(|state| match message {
        agent_message::Message::Heartbeat(beat) => {
            state.heartbeats += 1;
            if !state.leaderless.iter().any(|leaderless| leaderless == address) {
                say(down, master_message::Message::HeartbeatAck(HeartbeatAck { number: beat.number }));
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
                    let id: TaskId = report.task.parse().expect("an id");
                    state.tasks.remove(&id);
                    removed.push(report.task.clone());
                }
                state.reports.push(report);
            }
            say(down, master_message::Message::StatusAck(StatusAck { number: batch.number }));
            if !removed.is_empty() {
                state.tell_change(&[], &removed);
            }
        }
        agent_message::Message::Resync(_) => {
            state.resyncs += 1;
            let results_in = state.index;
            let asker = state.sessions.iter_mut().filter(|session| session.down.same_channel(down));
            asker.for_each(|session| session.told = results_in);
            say(down, master_message::Message::Assignments(state.complete()));
        }
        agent_message::Message::Usage(report) => state.usage = report.tasks,
        agent_message::Message::Hello(_) => {}
    });
}

/// Sends the agent away.
pub(crate) fn goodbye(come_back: bool) -> master_message::Message {
    master_message::Message::Goodbye(Goodbye { reason: "a test says so".into(), come_back })
}
