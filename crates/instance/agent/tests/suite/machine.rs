//! What operators want of the machine itself.

use crate::fixture::{Bench, assignment};
use crate::streams::{all, text};
use barque_agent::ProviderError;
use barque_agent::{Candidate, OperatorPolicy, Program};
use barque_model::TaskId;
use barque_proto::agent::v1::machine_command::Action;
use barque_proto::agent::v1::stream_open::Want;
use barque_proto::agent::v1::{
    AgentUpdateWanted, ImagePullWanted, InputEnd, MachineCommand, MachineCommandWanted, StreamFrame,
    stream_frame::Frame,
};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tempfile::{TempDir, TempPath};
use tokio::sync::Notify;

/// A machine whose owner lets operators do everything.
fn open() -> Bench {
    let mut bench = Bench::new(1);
    bench.config.operators = OperatorPolicy { commands: true, updates: true };
    bench.config.cleanup.image_age_min = Duration::ZERO;
    bench
}

fn wanted(command: MachineCommand) -> Want {
    Want::MachineCommand(MachineCommandWanted { caller: "operator/ann".into(), command: Some(command) })
}

fn shell(script: &str) -> MachineCommand {
    let command = ["/bin/sh", "-c", script].map(str::to_owned).into();
    MachineCommand { command, time_limit_s: 60, ..MachineCommand::default() }
}

async fn gone(pid: &str) {
    let stat = Path::new("/proc").join(pid).join("stat");
    // Some containers have no init that would collect the dead.
    let lives = || std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z "));
    let wait = async {
        while lives() {
            // polls: the kernel tells nobody.
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    assert!(tokio::time::timeout(Duration::from_secs(30), wait).await.is_ok(), "{pid} lives on");
}

#[tokio::test]
async fn commands_are_refused_until_the_owner_lets_them() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    bench.control.until("a session", |state| state.heartbeats > 0).await;
    let (from, _to) = bench.control.open(wanted(shell("echo no"))).await;
    let (frames, end) = all(from).await;
    assert!(frames.is_empty() && end.error.contains("`commands = true` under `[operators]`"), "{end:?}");
    let (from, _to) = bench.control.open(Want::AgentUpdate(AgentUpdateWanted::default())).await;
    assert!(all(from).await.1.error.contains("`updates = true`"));
}

#[tokio::test]
async fn a_command_has_its_input_and_gives_its_output_and_code() {
    let bench = open();
    let _agent = bench.start();
    bench.control.until("a session", |state| state.heartbeats > 0).await;
    let input = vec![b'x'; 300_000];
    let command = MachineCommand { input: input.clone().into(), ..shell("cat; echo done >&2; exit 7") };
    let (from, _to) = bench.control.open(wanted(command)).await;
    let (frames, end) = all(from).await;
    let said = text(&frames);
    assert_eq!((said.len(), end.exit_code), (input.len() + 5, 7));
    // Of the agent's environment it sees no more than it needs.
    let (from, _to) = bench.control.open(wanted(shell("echo $PATH:$CARGO_MANIFEST_DIR:"))).await;
    let said = text(&all(from).await.0);
    assert!(said.contains("/bin") && said.ends_with("::\n"), "{said}");
    let missing = MachineCommand { command: vec!["/no/such/program".into()], ..shell("") };
    let (from, _to) = bench.control.open(wanted(missing)).await;
    assert!(all(from).await.1.error.contains("failed to run /no/such/program"));
}

#[tokio::test]
async fn a_command_ends_with_all_that_it_has_started() {
    let bench = open();
    let _agent = bench.start();
    bench.control.until("a session", |state| state.heartbeats > 0).await;
    // Its time is up.
    let command = MachineCommand { time_limit_s: 5, ..shell("sleep 1000 & echo $!; wait") };
    let (from, _to) = bench.control.open(wanted(command)).await;
    let (frames, end) = all(from).await;
    assert!(end.error.contains("time limit of 5 s"), "{end:?}");
    gone(text(&frames).trim()).await;

    // It is done, and leaves something behind that holds its output.
    let (from, _to) = bench.control.open(wanted(shell("sleep 1000 & echo $!"))).await;
    let (frames, end) = all(from).await;
    assert_eq!((end.exit_code, end.error.as_str()), (0, ""));
    gone(text(&frames).trim()).await;

    // Its caller goes.
    let (mut from, to) = bench.control.open(wanted(shell("sleep 1000 & echo $!; wait"))).await;
    let first = from.message().await.unwrap().unwrap().frame.unwrap();
    let pid = text(std::slice::from_ref(&first)).trim().to_owned();
    assert!(Path::new("/proc").join(&pid).exists());
    drop((from, to));
    gone(&pid).await;
}

#[tokio::test]
async fn images_come_ahead_and_go_when_no_task_needs_them() {
    let bench = open();
    let _agent = bench.start();
    let task = TaskId(1);
    bench.control.assign(assignment(task, "serve"));
    bench.running(task).await;
    let pull = ImagePullWanted { reference: "registry.example/later:1".into() };
    let (from, _to) = bench.control.open(Want::ImagePull(pull)).await;
    let (frames, end) = all(from).await;
    assert!(
        text(&frames).starts_with("registry.example/later:1 ") && end.error.is_empty(),
        "{frames:?} {end:?}"
    );

    let prune = MachineCommand { action: Action::PruneImages.into(), ..MachineCommand::default() };
    let (from, _to) = bench.control.open(wanted(prune)).await;
    let said = text(&all(from).await.0);
    assert!(said.starts_with("removed registry.example/later:1\n1 images removed, "), "{said}");
}

/// A program that takes any other in its place, and tells who is asked for a report.
#[derive(Debug)]
struct Pretender {
    dir: TempDir,
    replaced: Arc<Notify>,
}

#[async_trait::async_trait]
impl Program for Pretender {
    async fn report(&self) -> Vec<(String, Vec<u8>)> {
        vec![("agent.log".into(), b"a line\n".into())]
    }

    fn directory(&self) -> &Path {
        self.dir.path()
    }

    async fn examine(&self, file: &Path) -> Result<Candidate, ProviderError> {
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
async fn an_agent_makes_way_once_its_answer_is_through() {
    let mut bench = open();
    let replaced = Arc::new(Notify::new());
    let dir = tempfile::tempdir().unwrap();
    bench.config.program = Some(Arc::new(Pretender { dir, replaced: Arc::clone(&replaced) }));
    let _agent = bench.start();
    bench.control.until("a session", |state| state.heartbeats > 0).await;
    for (program, exit_code) in [("1", 1), ("2", 0)] {
        let update = AgentUpdateWanted { caller: "operator/ann".into(), update: "u".into() };
        let (from, to) = bench.control.open(Want::AgentUpdate(update)).await;
        for frame in [Frame::Input(program.into()), Frame::InputEnd(InputEnd {})] {
            to.send(Ok(StreamFrame { frame: Some(frame) })).await.unwrap();
        }
        let (frames, end) = all(from).await;
        assert_eq!((text(&frames).as_str(), end.exit_code, end.error.as_str()), (program, exit_code, ""));
    }
    let (from, _to) = bench.control.open(Want::AgentUpdate(AgentUpdateWanted::default())).await;
    assert_eq!(all(from).await.1.exit_code, 2, "one at a time");
    tokio::time::timeout(Duration::from_secs(30), replaced.notified()).await.unwrap();

    let collect = MachineCommand { action: Action::CollectLogs.into(), ..MachineCommand::default() };
    let (from, _to) = bench.control.open(wanted(collect)).await;
    let pieces = all(from)
        .await
        .0
        .into_iter()
        .filter_map(|frame| if let Frame::Output(output) = frame { Some(output.data) } else { None });
    let archive: Vec<u8> = pieces.flatten().collect();
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(archive.as_slice()));
    let names = archive.entries().unwrap().map(|entry| entry.unwrap().path().unwrap().display().to_string());
    assert_eq!(names.collect::<Vec<_>>(), ["agent.log", "state.json"]);
}
