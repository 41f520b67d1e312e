//! Tests of operator commands, image management and agent updates on the host.

use crate::fixture::{Fixture, assignment};
use crate::streams::{collect_frames, text};
use barque_agent::ProviderError;
use barque_agent::{AgentBinary, Candidate, OperatorPolicy};
use barque_model::TaskId;
use barque_proto::agent::v1::machine_command::Action;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{
    AgentUpdateRequest, ImagePullRequest, InputEnd, MachineCommand, MachineCommandRequest, StreamFrame,
    stream_frame::Frame,
};
use barque_test_support::wait;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tempfile::{TempDir, TempPath};
use tokio::sync::Notify;

/// Creates a fixture that allows operator commands and updates.
pub(crate) fn permissive_fixture() -> Fixture {
    let mut fixture = Fixture::new(1);
    fixture.config.operators = OperatorPolicy { commands: true, updates: true };
    fixture.config.cleanup.image_age_min = Duration::ZERO;
    fixture
}

fn command_request(command: MachineCommand) -> StreamRequest {
    StreamRequest::MachineCommand(MachineCommandRequest {
        caller: "operator/ann".into(),
        command: Some(command),
    })
}

fn shell(script: &str) -> MachineCommand {
    let command = ["/bin/sh", "-c", script].map(str::to_owned).into();
    MachineCommand { command, time_limit_s: 60, ..MachineCommand::default() }
}

pub(crate) async fn wait_for_exit(pid: &str) {
    let stat = Path::new("/proc").join(pid).join("stat");
    // Some containers have no init process to reap zombies.
    let is_alive = || std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z "));
    wait::until_true(&format!("process {pid} has exited"), async || !is_alive()).await;
}

#[tokio::test]
async fn rejects_commands_and_updates_unless_enabled() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    fixture.control.until("a session is established", |state| state.heartbeats > 0).await;
    let (from, _to) = fixture.control.open(command_request(shell("echo no"))).await;
    let (frames, end) = collect_frames(from).await;
    assert!(frames.is_empty() && end.error.contains("`commands = true` under `[operators]`"), "{end:?}");
    let (from, _to) = fixture.control.open(StreamRequest::AgentUpdate(AgentUpdateRequest::default())).await;
    assert!(collect_frames(from).await.1.error.contains("`updates = true`"));
}

#[tokio::test]
async fn command_receives_input_and_returns_output_and_exit_code() {
    let fixture = permissive_fixture();
    let _agent = fixture.start();
    fixture.control.until("a session is established", |state| state.heartbeats > 0).await;
    let input = vec![b'x'; 300_000];
    let command = MachineCommand { input: input.clone().into(), ..shell("cat; echo done >&2; exit 7") };
    let (from, _to) = fixture.control.open(command_request(command)).await;
    let (frames, end) = collect_frames(from).await;
    let output_text = text(&frames);
    assert_eq!((output_text.len(), end.exit_code), (input.len() + 5, 7));
    // The command does not inherit the agent's other environment variables.
    let (from, _to) = fixture.control.open(command_request(shell("echo $PATH:$CARGO_MANIFEST_DIR:"))).await;
    let output_text = text(&collect_frames(from).await.0);
    assert!(output_text.contains("/bin") && output_text.ends_with("::\n"), "{output_text}");
    let missing = MachineCommand { command: vec!["/no/such/program".into()], ..shell("") };
    let (from, _to) = fixture.control.open(command_request(missing)).await;
    assert!(collect_frames(from).await.1.error.contains("failed to run /no/such/program"));
}

#[tokio::test]
async fn kills_child_processes_when_command_ends() {
    let fixture = permissive_fixture();
    let _agent = fixture.start();
    fixture.control.until("a session is established", |state| state.heartbeats > 0).await;
    // The command times out.
    let command = MachineCommand { time_limit_s: 5, ..shell("sleep 1000 & echo $!; wait") };
    let (from, _to) = fixture.control.open(command_request(command)).await;
    let (frames, end) = collect_frames(from).await;
    assert!(end.error.contains("time limit of 5 s"), "{end:?}");
    wait_for_exit(text(&frames).trim()).await;

    // The command exits, leaving a child that holds its output open.
    let (from, _to) = fixture.control.open(command_request(shell("sleep 1000 & echo $!"))).await;
    let (frames, end) = collect_frames(from).await;
    assert_eq!((end.exit_code, end.error.as_str()), (0, ""));
    wait_for_exit(text(&frames).trim()).await;

    // The caller disconnects.
    let (mut from, to) = fixture.control.open(command_request(shell("sleep 1000 & echo $!; wait"))).await;
    let first = from.message().await.unwrap().unwrap().frame.unwrap();
    let pid = text(std::slice::from_ref(&first)).trim().to_owned();
    assert!(Path::new("/proc").join(&pid).exists());
    drop((from, to));
    wait_for_exit(&pid).await;
}

#[tokio::test]
async fn prepulls_and_prunes_images() {
    let fixture = permissive_fixture();
    let _agent = fixture.start();
    let task = TaskId(1);
    fixture.control.assign(assignment(task, "serve"));
    fixture.running(task).await;
    let pull = ImagePullRequest { reference: "registry.example/later:1".into() };
    let (from, _to) = fixture.control.open(StreamRequest::ImagePull(pull)).await;
    let (frames, end) = collect_frames(from).await;
    assert!(
        text(&frames).starts_with("registry.example/later:1 ") && end.error.is_empty(),
        "{frames:?} {end:?}"
    );

    let prune = MachineCommand { action: Action::PruneImages.into(), ..MachineCommand::default() };
    let (from, _to) = fixture.control.open(command_request(prune)).await;
    let output_text = text(&collect_frames(from).await.0);
    assert!(output_text.starts_with("removed registry.example/later:1\n1 images removed, "), "{output_text}");
}

/// A fake agent binary that accepts any replacement and returns a fixed diagnostic report.
#[derive(Debug)]
struct FakeBinary {
    dir: TempDir,
    replaced: Arc<Notify>,
}

#[async_trait::async_trait]
impl AgentBinary for FakeBinary {
    async fn report(&self) -> Vec<(String, Vec<u8>)> {
        vec![("agent.log".into(), b"a line\n".into())]
    }

    fn directory(&self) -> &Path {
        self.dir.path()
    }

    async fn validate(&self, file: &Path) -> Result<Candidate, ProviderError> {
        let version = std::fs::read_to_string(file)?;
        Ok(Candidate { is_same: version == "1", version })
    }

    fn replace(&self, file: TempPath, update: String) {
        assert_eq!(std::fs::read(&file).ok().as_deref(), Some(&b"2"[..]));
        assert_eq!(update, "u");
        self.replaced.notify_one();
    }
}

#[tokio::test]
async fn replaces_binary_after_responding() {
    let mut fixture = permissive_fixture();
    let replaced = Arc::new(Notify::new());
    let dir = tempfile::tempdir().unwrap();
    fixture.config.program = Some(Arc::new(FakeBinary { dir, replaced: Arc::clone(&replaced) }));
    let _agent = fixture.start();
    fixture.control.until("a session is established", |state| state.heartbeats > 0).await;
    for (binary, exit_code) in [("1", 1), ("2", 0)] {
        let update = AgentUpdateRequest { caller: "operator/ann".into(), update: "u".into() };
        let (from, to) = fixture.control.open(StreamRequest::AgentUpdate(update)).await;
        for frame in [Frame::Input(binary.into()), Frame::InputEnd(InputEnd {})] {
            to.send(Ok(StreamFrame { frame: Some(frame) })).await.unwrap();
        }
        let (frames, end) = collect_frames(from).await;
        assert_eq!((text(&frames).as_str(), end.exit_code, end.error.as_str()), (binary, exit_code, ""));
    }
    let (from, _to) = fixture.control.open(StreamRequest::AgentUpdate(AgentUpdateRequest::default())).await;
    assert_eq!(collect_frames(from).await.1.exit_code, 2, "a concurrent update is rejected");
    tokio::time::timeout(Duration::from_secs(30), replaced.notified()).await.unwrap();

    let collect = MachineCommand { action: Action::CollectLogs.into(), ..MachineCommand::default() };
    let (from, _to) = fixture.control.open(command_request(collect)).await;
    let chunks = collect_frames(from)
        .await
        .0
        .into_iter()
        .filter_map(|frame| if let Frame::Output(output) = frame { Some(output.data) } else { None });
    let archive: Vec<u8> = chunks.flatten().collect();
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(archive.as_slice()));
    let names = archive.entries().unwrap().map(|entry| entry.unwrap().path().unwrap().display().to_string());
    assert_eq!(names.collect::<Vec<_>>(), ["agent.log", "state.json"]);
}
