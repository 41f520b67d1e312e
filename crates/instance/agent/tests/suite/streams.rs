//! Tests of logs, exec, images, files and ports over attached streams.

use crate::fixture::{Fixture, assignment, with_containers};
use barque_agent::ProviderError;
use barque_agent::{ImageLoader, LoadedImage};
use barque_model::{ContainerDefinition, TaskId};
use barque_proto::agent::v1::file::Kind;
use barque_proto::agent::v1::files_request::Action;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{
    Connected, ContainerExecRequest, ContainerLogsRequest, FilesRequest, ImageLoadRequest, InputEnd, Output,
    OutputEnd, PortForwardRequest, StreamEnd, StreamFrame, stream_frame::Frame,
};
use barque_proto::types::v1::PortMapping;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tonic::Streaming;

const TASK: TaskId = TaskId(1);
/// A stream that accepts nothing for this long is considered full.
const FULL_AFTER: Duration = Duration::from_millis(300);

/// Collects all frames of a stream, and its final frame.
pub(crate) async fn collect_frames(mut from: Streaming<StreamFrame>) -> (Vec<Frame>, StreamEnd) {
    let mut frames = Vec::new();
    while let Some(frame) = from.message().await.expect("stream yields a frame") {
        match frame.frame {
            Some(Frame::End(end)) => return (frames, end),
            Some(frame) => frames.push(frame),
            None => {}
        }
    }
    panic!("stream ended without a final frame after {frames:?}");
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
        | Frame::Invocation(_)
        | Frame::Volume(_)
        | Frame::VolumeProgress(_)
        | Frame::End(_) => format!("{frame:?}"),
    };
    frames.iter().map(part).collect()
}

fn exec(command: &str) -> StreamRequest {
    let command = command.split_whitespace().map(str::to_owned).collect();
    StreamRequest::Exec(ContainerExecRequest {
        task: TASK.to_string(),
        command,
        ..ContainerExecRequest::default()
    })
}

#[tokio::test]
async fn merges_logs_of_all_containers() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    let container = |name: &str, command: &str| ContainerDefinition {
        name: name.into(),
        image: "app".into(),
        command: command.split_whitespace().map(str::to_owned).collect(),
        essential: name == "app",
        ..ContainerDefinition::default()
    };
    fixture.control.assign(with_containers(
        TASK,
        vec![container("app", "serve"), container("one", "echo hello"), container("two", "echo you")],
    ));
    fixture.running(TASK).await;
    let request = ContainerLogsRequest { task: TASK.to_string(), ..ContainerLogsRequest::default() };
    let (from, _to) = fixture.control.open(StreamRequest::Logs(request.clone())).await;
    let (frames, end) = collect_frames(from).await;
    let mut lines: Vec<String> = text(&frames).lines().map(str::to_owned).collect();
    lines.sort();
    assert_eq!(lines, ["one: hello", "two: you"]);
    assert_eq!(end, StreamEnd::default());

    let (from, _to) = fixture
        .control
        .open(StreamRequest::Logs(ContainerLogsRequest { container: "two".into(), ..request.clone() }))
        .await;
    assert_eq!(text(&collect_frames(from).await.0), "two: you\n");
    let (from, _to) = fixture
        .control
        .open(StreamRequest::Logs(ContainerLogsRequest { container: "none".into(), ..request }))
        .await;
    assert!(
        collect_frames(from)
            .await
            .1
            .error
            .contains("has no container none; its containers are: app, one, two")
    );
}

#[tokio::test]
async fn followed_logs_end_with_their_containers() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    let request =
        ContainerLogsRequest { task: TASK.to_string(), follow: true, ..ContainerLogsRequest::default() };
    let (from, _to) = fixture.control.open(StreamRequest::Logs(request)).await;
    fixture.control.assign(crate::fixture::stop(assignment(TASK, "serve")));
    assert_eq!(collect_frames(from).await.1, StreamEnd::default());
}

#[tokio::test]
async fn exec_relays_input_output_and_exit_code() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    let (from, _to) = fixture.control.open(exec("echo good day")).await;
    let (frames, end) = collect_frames(from).await;
    assert_eq!((text(&frames).as_str(), end.exit_code), ("good day\n", 0));
    let (from, _to) = fixture.control.open(exec("exit 5")).await;
    assert_eq!(collect_frames(from).await.1.exit_code, 5);

    let (from, to) = fixture.control.open(exec("cat")).await;
    let send_frame = |frame| to.send(Ok(StreamFrame { frame: Some(frame) }));
    let big = vec![b'x'; 100_000];
    for _ in 0..20 {
        send_frame(Frame::Input(big.clone().into())).await.expect("stream accepts input");
    }
    send_frame(Frame::InputEnd(InputEnd {})).await.expect("stream accepts input");
    let (frames, end) = collect_frames(from).await;
    assert_eq!((text(&frames).len(), end.exit_code), (2_000_000, 0));

    let (from, _to) = fixture
        .control
        .open(StreamRequest::Exec(ContainerExecRequest {
            task: TaskId(9).to_string(),
            ..ContainerExecRequest::default()
        }))
        .await;
    assert!(collect_frames(from).await.1.error.contains("was not found on this instance"));
}

#[derive(Debug)]
struct SizeLoader;

#[async_trait::async_trait]
impl ImageLoader for SizeLoader {
    async fn load(&self, archive: &Path) -> Result<Vec<LoadedImage>, ProviderError> {
        let size = std::fs::metadata(archive)?.len();
        Ok(vec![LoadedImage { reference: format!("weighs:{size}"), image_id: "sha256:1".into() }])
    }

    async fn list(&self) -> Result<Vec<(String, u64)>, ProviderError> {
        Ok(Vec::new())
    }
}

#[tokio::test]
async fn passes_image_archive_to_loader() {
    let mut fixture = Fixture::new(1);
    fixture.config.image_loader = Some(Arc::new(SizeLoader));
    let _agent = fixture.start();
    fixture.control.until("a session is established", |state| state.heartbeats > 0).await;
    let (from, to) = fixture.control.open(StreamRequest::Image(ImageLoadRequest {})).await;
    for _ in 0..3 {
        to.send(Ok(StreamFrame { frame: Some(Frame::Input(vec![0; 1000].into())) }))
            .await
            .expect("stream accepts input");
    }
    to.send(Ok(StreamFrame { frame: Some(Frame::InputEnd(InputEnd {})) }))
        .await
        .expect("stream accepts input");
    let (frames, end) = collect_frames(from).await;
    assert_eq!((text(&frames).as_str(), end.error.as_str()), ("weighs:3000 sha256:1\n", ""));
}

fn files(path: &str, action: Action) -> StreamRequest {
    let task = TASK.to_string();
    let path = path.to_owned();
    StreamRequest::Files(FilesRequest { task, path, action: action.into(), ..FilesRequest::default() })
}

/// Builds a tar archive with one file.
fn archive(name: &str, text: &str) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(text.len() as u64);
    header.set_mode(0o640);
    archive.append_data(&mut header, name, text.as_bytes()).expect("writing to memory succeeds");
    archive.into_inner().expect("writing to memory succeeds")
}

#[tokio::test]
async fn writes_and_reads_files_and_discards_partial_archive() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    for (text, has_end) in [("old", true), ("new", false)] {
        let (from, to) = fixture.control.open(files("/", Action::Write)).await;
        let send_frame = |frame| to.send(Ok(StreamFrame { frame: Some(frame) }));
        send_frame(Frame::Input(archive("word", text).into())).await.expect("stream accepts input");
        if has_end {
            send_frame(Frame::InputEnd(InputEnd {})).await.expect("stream accepts input");
            assert_eq!(collect_frames(from).await.1, StreamEnd::default());
        } else {
            drop(to);
            assert!(collect_frames(from).await.1.error.contains("the archive is truncated"));
        }
    }
    let (from, _to) = fixture.control.open(files("/word", Action::Look)).await;
    let (frames, end) = collect_frames(from).await;
    let [Frame::File(file)] = frames.as_slice() else { panic!("{frames:?}") };
    assert_eq!((file.kind(), file.size_bytes, file.mode, end.error.as_str()), (Kind::File, 3, 0o640, ""));
    let (from, _to) = fixture.control.open(files("/word", Action::Read)).await;
    assert!(text(&collect_frames(from).await.0).contains("word"));
    let (from, _to) = fixture.control.open(files("/none", Action::Look)).await;
    assert_eq!(collect_frames(from).await, (vec![], StreamEnd::default()));
    let (from, _to) = fixture.control.open(files("/none", Action::Read)).await;
    assert_eq!(collect_frames(from).await.1.error, "/none does not exist");
}

fn port(port: u32) -> StreamRequest {
    StreamRequest::Port(PortForwardRequest { task: TASK.to_string(), port, ..PortForwardRequest::default() })
}

/// Receives the next frame.
async fn next(from: &mut Streaming<StreamFrame>) -> Frame {
    from.message()
        .await
        .expect("stream is still open")
        .and_then(|frame| frame.frame)
        .expect("stream yields a frame")
}

#[tokio::test]
async fn relays_port_until_container_stops() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    let mut server = assignment(TASK, "serve");
    let definition = server.definition.as_mut().and_then(|definition| definition.spec.as_mut());
    let mappings = &mut definition.expect("assignment has a spec").containers[0].port_mappings;
    mappings.push(PortMapping { container_port: 80, protocol: "tcp".into(), ..PortMapping::default() });
    fixture.control.assign(server.clone());
    fixture.running(TASK).await;

    let (mut from, to) = fixture.control.open(port(80)).await;
    let send_frame = |frame| to.send(Ok(StreamFrame { frame: Some(frame) }));
    assert_eq!(next(&mut from).await, Frame::Connected(Connected {}));
    send_frame(Frame::Input("hello".into())).await.expect("stream accepts input");
    assert_eq!(next(&mut from).await, Frame::Output(Output { data: "hello".into(), stderr: false }));
    send_frame(Frame::InputEnd(InputEnd {})).await.expect("stream accepts input");
    assert_eq!(collect_frames(from).await, (vec![Frame::OutputEnd(OutputEnd {})], StreamEnd::default()));

    let (from, _to) = fixture.control.open(port(81)).await;
    assert_eq!(collect_frames(from).await.1.error, "no process is listening on port 81 in container app");

    let (mut from, _to) = fixture.control.open(port(80)).await;
    assert_eq!(next(&mut from).await, Frame::Connected(Connected {}));
    fixture.control.assign(crate::fixture::stop(server));
    assert!(collect_frames(from).await.1.error.ends_with("has exited"));
}

#[tokio::test]
async fn unread_streams_do_not_block_heartbeats() {
    let mut fixture = Fixture::new(1);
    // Moving megabytes on a busy host can delay a ping beyond the default timeout.
    fixture.config.timing.keepalive_timeout = Duration::from_secs(60);
    let _agent = fixture.start();
    fixture.control.assign(assignment(TASK, "serve"));
    fixture.running(TASK).await;
    let sessions = fixture.control.read(|state| state.hellos.len());
    // Send more data than a connection can buffer without a reader.
    let mut unread = Vec::new();
    for _ in 0..4 {
        let (from, to) = fixture.control.open(exec("cat")).await;
        let big = Frame::Input(vec![b'x'; 1_000_000].into());
        let send = || to.send(Ok(StreamFrame { frame: Some(big.clone()) }));
        while tokio::time::timeout(FULL_AFTER, send()).await.is_ok() {}
        unread.push((from, to));
    }
    let before = fixture.control.read(|state| state.heartbeats);
    fixture.control.until("heartbeats continue", |state| state.heartbeats > before + 20).await;
    assert_eq!(
        fixture.control.read(|state| state.hellos.len()),
        sessions,
        "the session was not re-established"
    );
}
