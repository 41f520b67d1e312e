//! What a case works with: a runtime, a task of its own, and words for what nearly every case does.

use std::sync::Arc;
use std::time::Duration;

use barque_runtime::{
    ContainerId, ContainerSpec, ContainerState, ExecOutput, ExecSession, LogLine, LogQuery, LogSource,
    NetworkMode, ObservedContainer, PortMapping, Protocol, PullBehavior, ResourceLimits, Runtime,
    RuntimeEvent, SandboxSpec, StartedContainer, TaskKey,
};
use barque_runtime_sim::{SimConfig, SimRuntime};
use tokio::sync::mpsc;

use crate::backend::{Backend, IMAGE, Kind};

/// The longest that anything may take before a case fails. Generous: the machine is shared.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// The bench of one case.
pub(crate) struct Bench {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) machine: String,
    pub(crate) task: TaskKey,
}

/// How a container ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Ended {
    pub(crate) exit_code: i32,
    pub(crate) oom_killed: bool,
}

/// An end that was no affair of the kernel's.
pub(crate) fn ended(exit_code: i32) -> Ended {
    Ended { exit_code, oom_killed: false }
}

impl Bench {
    /// The bench of a case with a machine and a task of its own.
    pub(crate) async fn open(
        backend: &Arc<dyn Backend>,
        machine: &str,
        task: &TaskKey,
    ) -> Result<Self, String> {
        let runtime = backend.open(machine).await?;
        Ok(Self { backend: Arc::clone(backend), runtime, machine: machine.to_owned(), task: task.clone() })
    }

    /// Drops the runtime and opens it again, as an agent that was killed and started.
    pub(crate) async fn reopen(&mut self) {
        // Something has to stand in its place while there is none.
        self.runtime = Arc::new(SimRuntime::new(SimConfig::default()));
        self.runtime = self.backend.open(&self.machine).await.expect("open again");
    }

    /// The sandbox specification of the case's task.
    pub(crate) fn sandbox(&self, network_mode: NetworkMode) -> SandboxSpec {
        SandboxSpec {
            task: self.task.clone(),
            task_arn: format!("arn:aws:ecs:us-east-1:000000000000:task/default/{}", self.task.0),
            cluster: "default".to_owned(),
            family: "conformance".to_owned(),
            revision: 1,
            generation: 42,
            network_mode,
            ..SandboxSpec::default()
        }
    }

    pub(crate) fn id(&self, name: &str) -> ContainerId {
        ContainerId { task: self.task.clone(), name: name.to_owned() }
    }

    /// A container that runs the tool with `command`.
    pub(crate) fn spec(&self, name: &str, command: &[&str]) -> ContainerSpec {
        ContainerSpec {
            id: self.id(name),
            image: IMAGE.to_owned(),
            command: command.iter().map(|word| (*word).to_owned()).collect(),
            limits: ResourceLimits { cpu_units: 128, ..ResourceLimits::default() },
            ..ContainerSpec::default()
        }
    }

    /// The image and a sandbox behind the bridge.
    pub(crate) async fn prepare(&self) {
        self.prepare_with(NetworkMode::Bridge).await;
    }

    pub(crate) async fn prepare_with(&self, network_mode: NetworkMode) {
        self.runtime.pull(IMAGE, PullBehavior::PreferCached, None).await.expect("the image is there");
        self.runtime.create_sandbox(&self.sandbox(network_mode)).await.expect("create the sandbox");
    }

    /// Creates and starts.
    pub(crate) async fn run(&self, spec: &ContainerSpec) -> StartedContainer {
        self.runtime.create_container(spec).await.expect("create the container");
        self.runtime.start_container(&spec.id).await.expect("start the container")
    }

    /// Creates and starts the container `app` with `command`, in a new sandbox.
    pub(crate) async fn run_app(&self, command: &[&str]) -> ContainerId {
        self.prepare().await;
        let spec = self.spec("app", command);
        self.run(&spec).await;
        spec.id
    }

    /// Runs the tool to its end; answers with how it ended and what it wrote to standard output.
    pub(crate) async fn output_of(&self, spec: &ContainerSpec) -> (Ended, String) {
        self.run(spec).await;
        let ended = self.ended(&spec.id).await;
        let lines = self.lines(&spec.id, LogQuery::default()).await;
        (ended, text(&lines, LogSource::Stdout))
    }

    pub(crate) async fn observed(&self, id: &ContainerId) -> Option<ObservedContainer> {
        let all = self.runtime.list().await.expect("list");
        all.into_iter().find(|container| container.id == *id)
    }

    pub(crate) async fn state(&self, id: &ContainerId) -> ContainerState {
        self.observed(id).await.unwrap_or_else(|| panic!("{id} is not listed")).state
    }

    /// Waits until the list says that the container has ended.
    pub(crate) async fn ended(&self, id: &ContainerId) -> Ended {
        self.until(&format!("{id} has ended"), || async {
            match self.state(id).await {
                ContainerState::Exited { exit_code, oom_killed, .. } => Some(Ended { exit_code, oom_killed }),
                ContainerState::Created | ContainerState::Running { .. } => None,
            }
        })
        .await
    }

    /// Asks until there is an answer.
    pub(crate) async fn until<T, F: Future<Output = Option<T>>>(
        &self,
        what: &str,
        mut ask: impl FnMut() -> F,
    ) -> T {
        let asking = async {
            loop {
                if let Some(answer) = ask().await {
                    return answer;
                }
                // polls: the answer.
                tokio::time::sleep(LOOK_EVERY).await;
            }
        };
        tokio::time::timeout(PATIENCE, asking).await.unwrap_or_else(|_| panic!("waited in vain until {what}"))
    }

    /// Waits until the container has written `line`: its handlers are in place, its socket listens.
    pub(crate) async fn wrote(&self, id: &ContainerId, line: &str) {
        let follow = LogQuery { follow: true, ..LogQuery::default() };
        let mut lines = self.runtime.logs(id, follow).await.expect("open the log");
        let waiting = async {
            while let Some(got) = lines.recv().await {
                if got.bytes == line.as_bytes() {
                    return;
                }
            }
            panic!("the log of {id} ended without {line:?}");
        };
        tokio::time::timeout(PATIENCE, waiting).await.unwrap_or_else(|_| panic!("{id} never wrote {line:?}"));
    }

    /// Waits until a container's handlers are in place. A simulated one says nothing and is ready at once.
    pub(crate) async fn ready(&self, id: &ContainerId) {
        if self.backend.kind() != Kind::Sim {
            self.wrote(id, "ready").await;
        }
    }

    /// All lines of a log that is not followed, or that ends.
    pub(crate) async fn lines(&self, id: &ContainerId, query: LogQuery) -> Vec<LogLine> {
        let receiver = self.runtime.logs(id, query).await.expect("open the log");
        drain(receiver).await
    }
}

/// Everything until the sender is gone.
pub(crate) async fn drain<T>(mut receiver: mpsc::Receiver<T>) -> Vec<T> {
    let draining = async {
        let mut all = Vec::new();
        while let Some(one) = receiver.recv().await {
            all.push(one);
        }
        all
    };
    tokio::time::timeout(PATIENCE, draining).await.expect("the stream ends")
}

/// Waits for the end of a container to be told.
pub(crate) async fn told_end(events: &mut mpsc::Receiver<RuntimeEvent>, wanted: &ContainerId) -> Ended {
    let waiting = async {
        loop {
            match events.recv().await.expect("the event stream stays open") {
                RuntimeEvent::Exited { id, exit_code, oom_killed, at_ms } if id == *wanted => {
                    assert!(at_ms > 1_600_000_000_000, "{at_ms} is no Unix time in milliseconds");
                    return Ended { exit_code, oom_killed };
                }
                RuntimeEvent::Exited { .. } | RuntimeEvent::Lagged => {}
            }
        }
    };
    tokio::time::timeout(PATIENCE, waiting).await.expect("the end is told")
}

/// The lines of one source, joined.
pub(crate) fn text(lines: &[LogLine], source: LogSource) -> String {
    let of_source = lines.iter().filter(|line| line.source == source);
    let texts: Vec<_> = of_source.map(|line| String::from_utf8_lossy(&line.bytes).into_owned()).collect();
    texts.join("\n")
}

/// A port to publish over TCP.
pub(crate) fn tcp(container_port: u16, host_port: u16) -> PortMapping {
    PortMapping { container_port, host_port, port_count: 1, protocol: Protocol::Tcp }
}

/// What an executed command gave.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ExecResult {
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    pub(crate) exit_code: i32,
}

/// Reads a session to its end; the session's input is closed first.
pub(crate) async fn finish(session: ExecSession) -> ExecResult {
    let ExecSession { input, output } = session;
    drop(input);
    let all = drain(output).await;
    let (mut stdout, mut stderr, mut codes) = (Vec::new(), Vec::new(), Vec::new());
    for one in all {
        match one {
            ExecOutput::Stdout(bytes) => stdout.extend(bytes),
            ExecOutput::Stderr(bytes) => stderr.extend(bytes),
            ExecOutput::Exited { exit_code } => codes.push(exit_code),
        }
    }
    assert_eq!(codes.len(), 1, "a session ends with exactly one exit code");
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    ExecResult { stdout: text(stdout), stderr: text(stderr), exit_code: codes[0] }
}
