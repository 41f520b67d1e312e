//! The fixture of a case: a runtime, a dedicated task and common helpers.

use std::sync::Arc;
use std::time::Duration;

use barque_runtime::{
    ContainerId, ContainerSpec, ContainerState, ExecOutput, ExecSession, LogLine, LogQuery, LogSource,
    NetworkMode, ObservedContainer, PortMapping, Protocol, PullBehavior, ResourceLimits, Runtime,
    RuntimeEvent, SandboxSpec, StartedContainer, TaskKey,
};
use barque_runtime_sim::{SimConfig, SimRuntime};
use barque_test_support::wait;
use tokio::sync::mpsc;

use crate::backend::{Backend, IMAGE, Kind};

/// Timeout for any wait in a case. It is generous because the host may be busy.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// The fixture of one case.
pub(crate) struct Fixture {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) host: String,
    pub(crate) task: TaskKey,
}

/// The exit status of a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ExitStatus {
    pub(crate) exit_code: i32,
    pub(crate) oom_killed: bool,
}

/// Returns an exit status without an OOM kill.
pub(crate) fn exited(exit_code: i32) -> ExitStatus {
    ExitStatus { exit_code, oom_killed: false }
}

impl Fixture {
    /// Opens the fixture for a case with its own host and task.
    pub(crate) async fn open(backend: &Arc<dyn Backend>, host: &str, task: &TaskKey) -> Result<Self, String> {
        let runtime = backend.open(host).await?;
        Ok(Self { backend: Arc::clone(backend), runtime, host: host.to_owned(), task: task.clone() })
    }

    /// Drops and reopens the runtime, simulating an agent restart.
    pub(crate) async fn reopen(&mut self) {
        // A placeholder lets the old runtime be dropped before the new one opens.
        self.runtime = Arc::new(SimRuntime::new(SimConfig::default()));
        self.runtime = self.backend.open(&self.host).await.expect("reopen the runtime");
    }

    /// Returns the sandbox specification of the case's task.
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

    /// Returns the specification of a container that runs the tool with `command`.
    pub(crate) fn spec(&self, name: &str, command: &[&str]) -> ContainerSpec {
        ContainerSpec {
            id: self.id(name),
            image: IMAGE.to_owned(),
            command: command.iter().map(|word| (*word).to_owned()).collect(),
            limits: ResourceLimits { cpu_units: 128, ..ResourceLimits::default() },
            ..ContainerSpec::default()
        }
    }

    /// Pulls the image and creates a sandbox in `bridge` mode.
    pub(crate) async fn prepare(&self) {
        self.prepare_with(NetworkMode::Bridge).await;
    }

    pub(crate) async fn prepare_with(&self, network_mode: NetworkMode) {
        self.runtime.pull(IMAGE, PullBehavior::PreferCached, None).await.expect("pull the image");
        self.runtime.create_sandbox(&self.sandbox(network_mode)).await.expect("create the sandbox");
    }

    /// Creates and starts a container.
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

    /// Runs the tool to completion and returns its exit status and standard output.
    pub(crate) async fn output_of(&self, spec: &ContainerSpec) -> (ExitStatus, String) {
        self.run(spec).await;
        let status = self.wait_for_exit(&spec.id).await;
        let lines = self.lines(&spec.id, LogQuery::default()).await;
        (status, text(&lines, LogSource::Stdout))
    }

    pub(crate) async fn observed(&self, id: &ContainerId) -> Option<ObservedContainer> {
        let all = self.runtime.list().await.expect("list");
        all.into_iter().find(|container| container.id == *id)
    }

    pub(crate) async fn state(&self, id: &ContainerId) -> ContainerState {
        self.observed(id).await.unwrap_or_else(|| panic!("{id} is not listed")).state
    }

    /// Waits until the container is listed as exited.
    pub(crate) async fn wait_for_exit(&self, id: &ContainerId) -> ExitStatus {
        self.wait_until(&format!("{id} has exited"), || async {
            match self.state(id).await {
                ContainerState::Exited { exit_code, oom_killed, .. } => {
                    Some(ExitStatus { exit_code, oom_killed })
                }
                ContainerState::Created | ContainerState::Running { .. } => None,
            }
        })
        .await
    }

    /// Polls until `poll` returns a value.
    pub(crate) async fn wait_until<T, F: Future<Output = Option<T>>>(
        &self,
        description: &str,
        mut poll: impl FnMut() -> F,
    ) -> T {
        let mut retries = wait::Retries::new(description, TIMEOUT);
        loop {
            if let Some(value) = poll().await {
                return value;
            }
            retries.pause("none").await;
        }
    }

    /// Waits until the container has written `line`, for example to signal that it is ready.
    pub(crate) async fn wait_for_line(&self, id: &ContainerId, line: &str) {
        let follow = LogQuery { follow: true, ..LogQuery::default() };
        let mut lines = self.runtime.logs(id, follow).await.expect("open the log");
        let waiting = async {
            while let Some(received) = lines.recv().await {
                if received.bytes == line.as_bytes() {
                    return;
                }
            }
            panic!("the log of {id} ended without {line:?}");
        };
        tokio::time::timeout(TIMEOUT, waiting).await.unwrap_or_else(|_| panic!("{id} never wrote {line:?}"));
    }

    /// Waits until a container has installed its signal handlers. A simulated container is ready immediately.
    pub(crate) async fn wait_until_ready(&self, id: &ContainerId) {
        if self.backend.kind() != Kind::Sim {
            self.wait_for_line(id, "ready").await;
        }
    }

    /// Returns all lines of a log. A followed log must end.
    pub(crate) async fn lines(&self, id: &ContainerId, query: LogQuery) -> Vec<LogLine> {
        let receiver = self.runtime.logs(id, query).await.expect("open the log");
        drain(receiver).await
    }
}

/// Receives all items until the channel closes.
pub(crate) async fn drain<T>(mut receiver: mpsc::Receiver<T>) -> Vec<T> {
    let draining = async {
        let mut all = Vec::new();
        while let Some(item) = receiver.recv().await {
            all.push(item);
        }
        all
    };
    tokio::time::timeout(TIMEOUT, draining).await.expect("the stream ends")
}

/// Waits for the exit event of a container.
pub(crate) async fn wait_for_exit_event(
    events: &mut mpsc::Receiver<RuntimeEvent>,
    expected_id: &ContainerId,
) -> ExitStatus {
    let waiting = async {
        loop {
            match events.recv().await.expect("the event stream stays open") {
                RuntimeEvent::Exited { id, exit_code, oom_killed, at_ms } if id == *expected_id => {
                    assert!(at_ms > 1_600_000_000_000, "{at_ms} is not a Unix time in milliseconds");
                    return ExitStatus { exit_code, oom_killed };
                }
                RuntimeEvent::Exited { .. } | RuntimeEvent::Lagged => {}
            }
        }
    };
    tokio::time::timeout(TIMEOUT, waiting).await.expect("the exit event arrives")
}

/// Joins the lines from one source.
pub(crate) fn text(lines: &[LogLine], source: LogSource) -> String {
    let matching = lines.iter().filter(|line| line.source == source);
    let texts: Vec<_> = matching.map(|line| String::from_utf8_lossy(&line.bytes).into_owned()).collect();
    texts.join("\n")
}

/// Returns a TCP port mapping.
pub(crate) fn tcp(container_port: u16, host_port: u16) -> PortMapping {
    PortMapping { container_port, host_port, port_count: 1, protocol: Protocol::Tcp }
}

/// The result of an exec session.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ExecResult {
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    pub(crate) exit_code: i32,
}

/// Closes a session's input and reads it to the end.
pub(crate) async fn finish(session: ExecSession) -> ExecResult {
    let ExecSession { input, output } = session;
    drop(input);
    let all = drain(output).await;
    let mut stdout = Vec::new();
    let mut stderr = Vec::new();
    let mut codes = Vec::new();
    for item in all {
        match item {
            ExecOutput::Stdout(bytes) => stdout.extend(bytes),
            ExecOutput::Stderr(bytes) => stderr.extend(bytes),
            ExecOutput::Exited { exit_code } => codes.push(exit_code),
        }
    }
    assert_eq!(codes.len(), 1, "a session ends with exactly one exit code");
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    ExecResult { stdout: text(stdout), stderr: text(stderr), exit_code: codes[0] }
}
