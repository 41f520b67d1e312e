//! Logs, commands in containers and images, over attached streams.

use crate::fixture::{Bench, assignment, with_containers};
use barque_agent::ProviderError;
use barque_agent::{ImageLoader, LoadedImage};
use barque_model::{ContainerDefinition, TaskId};
use barque_proto::agent::v1::file::Kind;
use barque_proto::agent::v1::files_wanted::Action;
use barque_proto::agent::v1::stream_open::Want;
use barque_proto::agent::v1::{
    Connected, ExecWanted, FilesWanted, ImageWanted, InputEnd, LogsWanted, Output, OutputEnd, PortWanted,
    StreamEnd, StreamFrame, stream_frame::Frame,
};
use barque_proto::types::v1::PortMapping;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tonic::Streaming;

const TASK: TaskId = TaskId(1);
/// What takes nothing for so long is full.
const FULL_AFTER: Duration = Duration::from_millis(300);

/// Everything that a stream brings.
pub(crate) async fn all(mut from: Streaming<StreamFrame>) -> (Vec<Frame>, StreamEnd) {
    let mut frames = Vec::new();
    while let Some(frame) = from.message().await.expect("a frame") {
        match frame.frame {
            Some(Frame::End(end)) => return (frames, end),
            Some(frame) => frames.push(frame),
            None => {}
        }
    }
    panic!("no end came after {frames:?}");
}

pub(crate) fn text(frames: &[Frame]) -> String {
    let part = |frame: &Frame| match frame {
        Frame::LogLine(line) => format!("{}: {}\n", line.container, String::from_utf8_lossy(&line.line)),
        Frame::Output(output) => String::from_utf8_lossy(&output.data).into_owned(),
        Frame::ImageLoaded(image) => format!("{} {}\n", image.reference, image.image_id),
        Frame::Open(_)
        | Frame::Input(_)
        | Frame::InputEnd(_)
        | Frame::Resize(_)
        | Frame::Signal(_)
        | Frame::File(_)
        | Frame::Connected(_)
        | Frame::OutputEnd(_)
        | Frame::End(_) => format!("{frame:?}"),
    };
    frames.iter().map(part).collect()
}

fn exec(command: &str) -> Want {
    let command = command.split_whitespace().map(str::to_owned).collect();
    Want::Exec(ExecWanted { task: TASK.to_string(), command, ..ExecWanted::default() })
}

#[tokio::test]
async fn the_logs_of_all_containers_come_merged() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    let container = |name: &str, command: &str| ContainerDefinition {
        name: name.into(),
        image: "app".into(),
        command: command.split_whitespace().map(str::to_owned).collect(),
        essential: name == "app",
        ..ContainerDefinition::default()
    };
    bench.control.assign(with_containers(
        TASK,
        vec![container("app", "serve"), container("one", "echo hello"), container("two", "echo you")],
    ));
    bench.running(TASK).await;
    let wanted = LogsWanted { task: TASK.to_string(), ..LogsWanted::default() };
    let (from, _to) = bench.control.open(Want::Logs(wanted.clone())).await;
    let (frames, end) = all(from).await;
    let mut lines: Vec<String> = text(&frames).lines().map(str::to_owned).collect();
    lines.sort();
    assert_eq!(lines, ["one: hello", "two: you"]);
    assert_eq!(end, StreamEnd::default());

    let (from, _to) =
        bench.control.open(Want::Logs(LogsWanted { container: "two".into(), ..wanted.clone() })).await;
    assert_eq!(text(&all(from).await.0), "two: you\n");
    let (from, _to) = bench.control.open(Want::Logs(LogsWanted { container: "none".into(), ..wanted })).await;
    assert!(all(from).await.1.error.contains("has no container none; its containers are: app, one, two"));
}

#[tokio::test]
async fn followed_logs_end_with_their_containers() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    let wanted = LogsWanted { task: TASK.to_string(), follow: true, ..LogsWanted::default() };
    let (from, _to) = bench.control.open(Want::Logs(wanted)).await;
    bench.control.assign(crate::fixture::stop(assignment(TASK, "serve")));
    assert_eq!(all(from).await.1, StreamEnd::default());
}

#[tokio::test]
async fn a_command_gets_input_and_gives_output_and_its_code() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    let (from, _to) = bench.control.open(exec("echo good day")).await;
    let (frames, end) = all(from).await;
    assert_eq!((text(&frames).as_str(), end.exit_code), ("good day\n", 0));
    let (from, _to) = bench.control.open(exec("exit 5")).await;
    assert_eq!(all(from).await.1.exit_code, 5);

    let (from, to) = bench.control.open(exec("cat")).await;
    let say = |frame| to.send(Ok(StreamFrame { frame: Some(frame) }));
    let big = vec![b'x'; 100_000];
    for _ in 0..20 {
        say(Frame::Input(big.clone().into())).await.expect("takes input");
    }
    say(Frame::InputEnd(InputEnd {})).await.expect("takes input");
    let (frames, end) = all(from).await;
    assert_eq!((text(&frames).len(), end.exit_code), (2_000_000, 0));

    let (from, _to) = bench
        .control
        .open(Want::Exec(ExecWanted { task: TaskId(9).to_string(), ..ExecWanted::default() }))
        .await;
    assert!(all(from).await.1.error.contains("was not found on this instance"));
}

#[derive(Debug)]
struct Weigher;

#[async_trait::async_trait]
impl ImageLoader for Weigher {
    async fn load(&self, archive: &Path) -> Result<Vec<LoadedImage>, ProviderError> {
        let size = std::fs::metadata(archive)?.len();
        Ok(vec![LoadedImage { reference: format!("weighs:{size}"), image_id: "sha256:1".into() }])
    }
}

#[tokio::test]
async fn an_image_goes_to_the_loader() {
    let mut bench = Bench::new(1);
    bench.config.image_loader = Some(Arc::new(Weigher));
    let _agent = bench.start();
    bench.control.until("a session", |state| state.heartbeats > 0).await;
    let (from, to) = bench.control.open(Want::Image(ImageWanted {})).await;
    for _ in 0..3 {
        to.send(Ok(StreamFrame { frame: Some(Frame::Input(vec![0; 1000].into())) }))
            .await
            .expect("takes input");
    }
    to.send(Ok(StreamFrame { frame: Some(Frame::InputEnd(InputEnd {})) })).await.expect("takes input");
    let (frames, end) = all(from).await;
    assert_eq!((text(&frames).as_str(), end.error.as_str()), ("weighs:3000 sha256:1\n", ""));
}

fn files(path: &str, action: Action) -> Want {
    let (task, path) = (TASK.to_string(), path.to_owned());
    Want::Files(FilesWanted { task, path, action: action.into(), ..FilesWanted::default() })
}

/// A tar with one file.
fn archive(name: &str, text: &str) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(text.len() as u64);
    header.set_mode(0o640);
    archive.append_data(&mut header, name, text.as_bytes()).expect("memory can be written");
    archive.into_inner().expect("memory can be written")
}

#[tokio::test]
async fn files_go_in_and_come_out_and_half_an_archive_is_none() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    for (text, has_end) in [("old", true), ("new", false)] {
        let (from, to) = bench.control.open(files("/", Action::Write)).await;
        let say = |frame| to.send(Ok(StreamFrame { frame: Some(frame) }));
        say(Frame::Input(archive("word", text).into())).await.expect("takes input");
        if has_end {
            say(Frame::InputEnd(InputEnd {})).await.expect("takes input");
            assert_eq!(all(from).await.1, StreamEnd::default());
        } else {
            drop(to);
            assert!(all(from).await.1.error.contains("broke off"));
        }
    }
    let (from, _to) = bench.control.open(files("/word", Action::Look)).await;
    let (frames, end) = all(from).await;
    let [Frame::File(file)] = frames.as_slice() else { panic!("{frames:?}") };
    assert_eq!((file.kind(), file.size_bytes, file.mode, end.error.as_str()), (Kind::File, 3, 0o640, ""));
    let (from, _to) = bench.control.open(files("/word", Action::Read)).await;
    assert!(text(&all(from).await.0).contains("word"));
    let (from, _to) = bench.control.open(files("/none", Action::Look)).await;
    assert_eq!(all(from).await, (vec![], StreamEnd::default()));
    let (from, _to) = bench.control.open(files("/none", Action::Read)).await;
    assert_eq!(all(from).await.1.error, "/none is not there");
}

fn port(port: u32) -> Want {
    Want::Port(PortWanted { task: TASK.to_string(), port, ..PortWanted::default() })
}

/// What comes next.
async fn next(from: &mut Streaming<StreamFrame>) -> Frame {
    from.message().await.expect("the stream goes on").and_then(|frame| frame.frame).expect("a frame")
}

#[tokio::test]
async fn a_port_speaks_until_its_container_ends() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    let mut serves = assignment(TASK, "serve");
    let definition = serves.definition.as_mut().and_then(|definition| definition.spec.as_mut());
    let mappings = &mut definition.expect("a definition").containers[0].port_mappings;
    mappings.push(PortMapping { container_port: 80, protocol: "tcp".into(), ..PortMapping::default() });
    bench.control.assign(serves.clone());
    bench.running(TASK).await;

    let (mut from, to) = bench.control.open(port(80)).await;
    let say = |frame| to.send(Ok(StreamFrame { frame: Some(frame) }));
    assert_eq!(next(&mut from).await, Frame::Connected(Connected {}));
    say(Frame::Input("hello".into())).await.expect("takes input");
    assert_eq!(next(&mut from).await, Frame::Output(Output { data: "hello".into(), stderr: false }));
    say(Frame::InputEnd(InputEnd {})).await.expect("takes input");
    assert_eq!(all(from).await, (vec![Frame::OutputEnd(OutputEnd {})], StreamEnd::default()));

    let (from, _to) = bench.control.open(port(81)).await;
    assert_eq!(all(from).await.1.error, "no process is listening on port 81 in container app");

    let (mut from, _to) = bench.control.open(port(80)).await;
    assert_eq!(next(&mut from).await, Frame::Connected(Connected {}));
    bench.control.assign(crate::fixture::stop(serves));
    assert!(all(from).await.1.error.ends_with("has exited"));
}

#[tokio::test]
async fn what_nobody_reads_holds_up_no_heartbeat() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    bench.control.assign(assignment(TASK, "serve"));
    bench.running(TASK).await;
    let sessions = bench.control.look(|state| state.hellos.len());
    // More than a connection takes in that nobody reads.
    let mut unread = Vec::new();
    for _ in 0..4 {
        let (from, to) = bench.control.open(exec("cat")).await;
        let big = Frame::Input(vec![b'x'; 1_000_000].into());
        let send = || to.send(Ok(StreamFrame { frame: Some(big.clone()) }));
        while tokio::time::timeout(FULL_AFTER, send()).await.is_ok() {}
        unread.push((from, to));
    }
    let before = bench.control.look(|state| state.heartbeats);
    bench.control.until("heartbeats go on", |state| state.heartbeats > before + 20).await;
    assert_eq!(bench.control.look(|state| state.hellos.len()), sessions, "it is the same session");
}
