//! Tests of log, exec, file, port and image streams against the fake agent.

use barque_control::STREAMS_MAX;
use barque_model::InstanceId;
use barque_proto::agent::v1::{InputEnd, Resize};
use barque_proto::control::v1::connect_port_response::Message as FromPort;
use barque_proto::control::v1::exec_request::Message as ClientMessage;
use barque_proto::control::v1::exec_response::Message as Reply;
use barque_proto::control::v1::watch_service_client::WatchServiceClient;
use barque_proto::control::v1::*;
use bytes::Bytes;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

use crate::world::{World, next, with_timeout};

fn logs(task: &TaskView, container: &str, follow: bool) -> LogsRequest {
    LogsRequest {
        task: task.task.as_ref().unwrap().id.clone(),
        container: container.into(),
        follow,
        tail: 3,
        ..Default::default()
    }
}

#[tokio::test]
async fn streams_log_lines_until_end() {
    let world = World::start().await;
    let task = world.task().await;
    let mut lines = world.tasks().logs(logs(&task, "web", false)).await.unwrap().into_inner();
    let mut seen = Vec::new();
    while let Some(response) = next(&mut lines).await.unwrap() {
        seen.push(String::from_utf8(response.line.unwrap().line.to_vec()).unwrap());
    }
    assert_eq!(seen, ["web 0", "web 1", "web 2"]);
}

#[tokio::test]
async fn log_failure_returns_agent_error() {
    let world = World::start().await;
    let task = world.task().await;
    let mut lines = world.tasks().logs(logs(&task, "lost", false)).await.unwrap().into_inner();
    let error = loop {
        match next(&mut lines).await {
            Ok(line) => assert!(line.is_some(), "stream ended without an error"),
            Err(error) => break error,
        }
    };
    assert_eq!((error.code(), error.message()), (Code::FailedPrecondition, "log was deleted"));
}

#[tokio::test]
async fn reader_disconnect_closes_agent_stream() {
    let world = World::start().await;
    let task = world.task().await;
    let mut lines = world.tasks().logs(logs(&task, "web", true)).await.unwrap().into_inner();
    assert!(next(&mut lines).await.unwrap().is_some());
    drop(lines);
    with_timeout(world.agent.reader_disconnected.notified()).await;
}

#[tokio::test]
async fn disconnected_agent_returns_unavailable() {
    let world = World::start().await;
    world.register(InstanceId(7), "machine-7").await;
    let request = LoadImageRequest { instance: "machine-7".into(), ..Default::default() };
    let error = world.instances().load_image(tokio_stream::iter([request])).await.unwrap_err();
    assert_eq!(error.code(), Code::Unavailable, "{error}");
}

/// Sends `inputs` to a command and returns its output and exit code.
async fn exec(
    world: &World,
    task: &TaskView,
    command: &[&str],
    inputs: Vec<ClientMessage>,
) -> Result<(Vec<u8>, i32), Status> {
    let open = ExecOpen {
        task: task.arn.clone(),
        command: command.iter().map(|word| (*word).to_owned()).collect(),
        ..Default::default()
    };
    let inputs = std::iter::once(ClientMessage::Open(open)).chain(inputs);
    let inputs: Vec<ExecRequest> = inputs.map(|input| ExecRequest { message: Some(input) }).collect();
    let mut responses = world.tasks().exec(tokio_stream::iter(inputs)).await?.into_inner();
    let mut output = Vec::new();
    while let Some(response) = next(&mut responses).await? {
        match response.message.unwrap() {
            Reply::Output(chunk) => output.extend(chunk.data),
            Reply::End(end) => {
                assert_eq!(next(&mut responses).await?, None, "no message follows the final frame");
                return Ok((output, end.exit_code));
            }
        }
    }
    panic!("stream ended without a final frame");
}

#[tokio::test]
async fn exec_relays_input_and_output() {
    let world = World::start().await;
    let task = world.task().await;
    let large = Bytes::from(vec![b'x'; 700_000]);
    let inputs = vec![
        ClientMessage::Input(Bytes::from_static(b"hello ")),
        ClientMessage::Resize(Resize { columns: 80, rows: 24 }),
        ClientMessage::Input(large.clone()),
        ClientMessage::InputEnd(InputEnd {}),
    ];
    let (output, exit_code) = exec(&world, &task, &["echo"], inputs).await.unwrap();
    assert_eq!(exit_code, 0);
    assert_eq!(output[..11], *b"hello 80x24");
    assert_eq!(output[11..], large);
}

#[tokio::test]
async fn closing_request_stream_ends_input() {
    let world = World::start().await;
    let task = world.task().await;
    let inputs = vec![ClientMessage::Input(Bytes::from_static(b"bye"))];
    assert_eq!(exec(&world, &task, &["echo"], inputs).await.unwrap(), (b"bye".to_vec(), 0));
}

#[tokio::test]
async fn exec_ends_while_input_is_open() {
    let world = World::start().await;
    let task = world.task().await;
    let (sender, inputs) = mpsc::channel(4);
    let open = ExecOpen {
        task: task.arn.clone(),
        command: vec!["count".into(), "a".into(), "b".into()],
        ..Default::default()
    };
    sender.send(ExecRequest { message: Some(ClientMessage::Open(open)) }).await.unwrap();
    let mut responses = world.tasks().exec(ReceiverStream::new(inputs)).await.unwrap().into_inner();
    let Some(Reply::End(end)) = next(&mut responses).await.unwrap().unwrap().message else {
        panic!("expected a final frame")
    };
    assert_eq!(end.exit_code, 2);
    assert_eq!(next(&mut responses).await.unwrap(), None);
    drop(sender);
}

#[tokio::test]
async fn signals_reach_the_command() {
    let world = World::start().await;
    let task = world.task().await;
    assert_eq!(exec(&world, &task, &["echo"], vec![ClientMessage::Signal(15)]).await.unwrap().1, 143);
}

#[tokio::test]
async fn rejects_exec_protocol_violations() {
    let world = World::start().await;
    let task = world.task().await;
    let code = |response: Result<_, Status>| response.unwrap_err().code();
    assert_eq!(code(exec(&world, &task, &["vanish"], vec![]).await), Code::Unavailable);
    let input_after_end =
        vec![ClientMessage::InputEnd(InputEnd {}), ClientMessage::Input(Bytes::from_static(b"more"))];
    // The echo exits when its input ends, so either its exit or the rejection may arrive first. It must not
    // panic or hang.
    let _ = exec(&world, &task, &["echo"], input_after_end).await;
    let not_open = ExecRequest { message: Some(ClientMessage::Signal(1)) };
    let error = world.tasks().exec(tokio_stream::iter([not_open])).await;
    assert_eq!(error.unwrap_err().code(), Code::InvalidArgument);
    let error = world.tasks().exec(tokio_stream::iter([])).await;
    assert_eq!(error.unwrap_err().code(), Code::InvalidArgument);
}

#[tokio::test]
async fn inspects_reads_and_writes_files() {
    let world = World::start().await;
    let task = world.task().await.arn;
    let get_request =
        |path: &str| GetFileRequest { task: task.clone(), path: path.into(), ..Default::default() };
    let found = world.tasks().get_file(get_request("/word")).await.unwrap().into_inner().file;
    assert_eq!(found.map(|file| file.size_bytes), Some(4));
    assert_eq!(world.tasks().get_file(get_request("/none")).await.unwrap().into_inner().file, None);

    let container = "web".to_owned();
    let read = ReadFilesRequest { task: task.clone(), container, path: "/word".into(), ..Default::default() };
    let mut files = world.tasks().read_files(read.clone()).await.unwrap().into_inner();
    assert_eq!(next(&mut files).await.unwrap().unwrap().chunk, "web");
    assert_eq!(next(&mut files).await.unwrap(), None);
    let read = ReadFilesRequest { path: "/none".into(), ..read };
    let mut files = world.tasks().read_files(read).await.unwrap().into_inner();
    assert_eq!(next(&mut files).await.unwrap_err().message(), "no such file");

    let write = |directory: &str, size| {
        let task = task.clone();
        let directory = directory.into();
        let first = WriteFilesRequest { task, directory, ..Default::default() };
        let rest = WriteFilesRequest { chunk: vec![1; size].into(), ..Default::default() };
        tokio_stream::iter([first, rest])
    };
    world.tasks().write_files(write("/", 1_000_000)).await.unwrap();
    let error = world.tasks().write_files(write("/none", 1)).await.unwrap_err();
    assert_eq!((error.code(), error.message()), (Code::FailedPrecondition, "no such file"));
}

#[tokio::test]
async fn port_relays_data_or_fails_to_connect() {
    let world = World::start().await;
    let first = ConnectPortRequest { task: world.task().await.arn, port: 80, ..Default::default() };
    let (sender, inputs) = mpsc::channel(4);
    sender.send(ConnectPortRequest { input: "one".into(), ..first.clone() }).await.unwrap();
    let mut responses = world.tasks().connect_port(ReceiverStream::new(inputs)).await.unwrap().into_inner();
    sender.send(ConnectPortRequest { input: "two".into(), ..Default::default() }).await.unwrap();
    drop(sender);
    let mut received = Vec::new();
    while let Some(response) = next(&mut responses).await.unwrap() {
        match response.message.unwrap() {
            FromPort::Output(output) => received.extend(output),
            FromPort::OutputEnd(_) => received.extend(b"."),
        }
    }
    assert_eq!(received, b"oneonetwotwo.");
    let closed_port = tokio_stream::iter([ConnectPortRequest { port: 81, ..first }]);
    let error = world.tasks().connect_port(closed_port).await.unwrap_err();
    assert_eq!((error.code(), error.message()), (Code::FailedPrecondition, "connection refused"));
}

#[tokio::test]
async fn loads_complete_image_archive() {
    let world = World::start().await;
    let first = LoadImageRequest {
        instance: "machine-1".into(),
        chunk: Bytes::from(vec![1; 1_000_000]),
        ..Default::default()
    };
    let more = LoadImageRequest { chunk: Bytes::from(vec![2; 3_000_000]), ..Default::default() };
    let archive = tokio_stream::iter([first, more.clone(), more]);
    let loaded = world.instances().load_image(archive).await.unwrap().into_inner();
    assert_eq!((loaded.images.len(), loaded.images[0].image_id.as_str()), (1, "7000000"));
}

#[tokio::test]
async fn archive_rejection_arrives_before_upload_ends() {
    let world = World::start().await;
    let (sender, inputs) = mpsc::channel(4);
    let first = LoadImageRequest {
        instance: "machine-1".into(),
        chunk: Bytes::from_static(b"bad"),
        ..Default::default()
    };
    sender.send(first).await.unwrap();
    let error = world.instances().load_image(ReceiverStream::new(inputs)).await.unwrap_err();
    assert_eq!((error.code(), error.message()), (Code::FailedPrecondition, "not an image archive"));
    drop(sender);
}

#[tokio::test]
async fn stream_limit_rejects_excess_and_releases_permits() {
    let world = World::start().await;
    let mut open = Vec::new();
    let mut channel = world.connect().await;
    for number in 0..STREAMS_MAX {
        // The per-connection stream limit is lower than the one under test.
        if number % 100 == 0 {
            channel = world.connect().await;
        }
        let watch = WatchServiceClient::new(channel.clone()).watch(WatchRequest::default()).await;
        open.push(watch.unwrap().into_inner());
    }
    let error = world.watches().watch(WatchRequest::default()).await.unwrap_err();
    assert_eq!(error.code(), Code::Unavailable, "{error}");
    open.pop();
    loop {
        match world.watches().watch(WatchRequest::default()).await {
            Ok(_) => break,
            Err(status) => assert_eq!(status.code(), Code::Unavailable),
        }
    }
}
