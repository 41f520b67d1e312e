//! Logs, exec and images, to an agent that is a conversation.

use barque_control::STREAMS_MAX;
use barque_model::InstanceId;
use barque_proto::agent::v1::{InputEnd, Resize};
use barque_proto::control::v1::connect_port_response::Message as FromPort;
use barque_proto::control::v1::exec_request::Message as Say;
use barque_proto::control::v1::exec_response::Message as Answer;
use barque_proto::control::v1::watches_client::WatchesClient;
use barque_proto::control::v1::*;
use bytes::Bytes;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

use crate::world::{World, next, within};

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
async fn log_lines_come_until_the_end() {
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
async fn a_log_that_fails_says_why() {
    let world = World::start().await;
    let task = world.task().await;
    let mut lines = world.tasks().logs(logs(&task, "lost", false)).await.unwrap().into_inner();
    let error = loop {
        match next(&mut lines).await {
            Ok(line) => assert!(line.is_some(), "it ended well"),
            Err(error) => break error,
        }
    };
    assert_eq!((error.code(), error.message()), (Code::FailedPrecondition, "the log is gone"));
}

#[tokio::test]
async fn a_reader_who_goes_ends_the_stream_at_the_agent() {
    let world = World::start().await;
    let task = world.task().await;
    let mut lines = world.tasks().logs(logs(&task, "web", true)).await.unwrap().into_inner();
    assert!(next(&mut lines).await.unwrap().is_some());
    drop(lines);
    within(world.agent.left.notified()).await;
}

#[tokio::test]
async fn a_machine_without_agent_is_said_to_be_away() {
    let world = World::start().await;
    world.register(InstanceId(7), "machine-7").await;
    let request = LoadImageRequest { instance: "machine-7".into(), ..Default::default() };
    let error = world.instances().load_image(tokio_stream::iter([request])).await.unwrap_err();
    assert_eq!(error.code(), Code::Unavailable, "{error}");
}

/// Says all this to a command, and gives what it answered.
async fn exec(
    world: &World,
    task: &TaskView,
    command: &[&str],
    says: Vec<Say>,
) -> Result<(Vec<u8>, i32), Status> {
    let open = ExecOpen {
        task: task.arn.clone(),
        command: command.iter().map(|word| (*word).to_owned()).collect(),
        ..Default::default()
    };
    let says = std::iter::once(Say::Open(open)).chain(says);
    let says: Vec<ExecRequest> = says.map(|say| ExecRequest { message: Some(say) }).collect();
    let mut answers = world.tasks().exec(tokio_stream::iter(says)).await?.into_inner();
    let mut output = Vec::new();
    while let Some(answer) = next(&mut answers).await? {
        match answer.message.unwrap() {
            Answer::Output(said) => output.extend(said.data),
            Answer::End(end) => {
                assert_eq!(next(&mut answers).await?, None, "nothing comes after the end");
                return Ok((output, end.exit_code));
            }
        }
    }
    panic!("it ended without its end");
}

#[tokio::test]
async fn a_command_answers_what_it_is_told() {
    let world = World::start().await;
    let task = world.task().await;
    let large = Bytes::from(vec![b'x'; 700_000]);
    let says = vec![
        Say::Input(Bytes::from_static(b"hello ")),
        Say::Resize(Resize { columns: 80, rows: 24 }),
        Say::Input(large.clone()),
        Say::InputEnd(InputEnd {}),
    ];
    let (output, exit_code) = exec(&world, &task, &["echo"], says).await.unwrap();
    assert_eq!(exit_code, 0);
    assert_eq!(output[..11], *b"hello 80x24");
    assert_eq!(output[11..], large);
}

#[tokio::test]
async fn a_caller_who_says_no_more_has_ended_his_input() {
    let world = World::start().await;
    let task = world.task().await;
    let says = vec![Say::Input(Bytes::from_static(b"bye"))];
    assert_eq!(exec(&world, &task, &["echo"], says).await.unwrap(), (b"bye".to_vec(), 0));
}

#[tokio::test]
async fn a_command_ends_while_its_input_is_open() {
    let world = World::start().await;
    let task = world.task().await;
    let (say, says) = mpsc::channel(4);
    let open = ExecOpen {
        task: task.arn.clone(),
        command: vec!["count".into(), "a".into(), "b".into()],
        ..Default::default()
    };
    say.send(ExecRequest { message: Some(Say::Open(open)) }).await.unwrap();
    let mut answers = world.tasks().exec(ReceiverStream::new(says)).await.unwrap().into_inner();
    let Some(Answer::End(end)) = next(&mut answers).await.unwrap().unwrap().message else { panic!("no end") };
    assert_eq!(end.exit_code, 2);
    assert_eq!(next(&mut answers).await.unwrap(), None);
    drop(say);
}

#[tokio::test]
async fn signals_reach_the_command() {
    let world = World::start().await;
    let task = world.task().await;
    assert_eq!(exec(&world, &task, &["echo"], vec![Say::Signal(15)]).await.unwrap().1, 143);
}

#[tokio::test]
async fn wrong_turns_in_exec_are_refused() {
    let world = World::start().await;
    let task = world.task().await;
    let code = |answer: Result<_, Status>| answer.unwrap_err().code();
    assert_eq!(code(exec(&world, &task, &["vanish"], vec![]).await), Code::Unavailable);
    assert_eq!(code(exec(&world, &task, &[], vec![]).await), Code::InvalidArgument);
    let twice = vec![Say::InputEnd(InputEnd {}), Say::Input(Bytes::from_static(b"more"))];
    // The echo ends at the end of its input: either its end or the refusal comes first, never a panic or a hang.
    let _ = exec(&world, &task, &["echo"], twice).await;
    let not_open = ExecRequest { message: Some(Say::Signal(1)) };
    let refused = world.tasks().exec(tokio_stream::iter([not_open])).await;
    assert_eq!(refused.unwrap_err().code(), Code::InvalidArgument);
    let refused = world.tasks().exec(tokio_stream::iter([])).await;
    assert_eq!(refused.unwrap_err().code(), Code::InvalidArgument);
}

#[tokio::test]
async fn files_are_looked_at_read_and_written() {
    let world = World::start().await;
    let task = world.task().await.arn;
    let look = |path: &str| GetFileRequest { task: task.clone(), path: path.into(), ..Default::default() };
    let found = world.tasks().get_file(look("/word")).await.unwrap().into_inner().file;
    assert_eq!(found.map(|file| file.size_bytes), Some(4));
    assert_eq!(world.tasks().get_file(look("/none")).await.unwrap().into_inner().file, None);

    let container = "web".to_owned();
    let read = ReadFilesRequest { task: task.clone(), container, path: "/word".into(), ..Default::default() };
    let mut files = world.tasks().read_files(read.clone()).await.unwrap().into_inner();
    assert_eq!(next(&mut files).await.unwrap().unwrap().chunk, "web");
    assert_eq!(next(&mut files).await.unwrap(), None);
    let read = ReadFilesRequest { path: "/none".into(), ..read };
    let mut files = world.tasks().read_files(read).await.unwrap().into_inner();
    assert_eq!(next(&mut files).await.unwrap_err().message(), "not there");

    let write = |directory: &str, size| {
        let (task, directory) = (task.clone(), directory.into());
        let first = WriteFilesRequest { task, directory, ..Default::default() };
        let rest = WriteFilesRequest { chunk: vec![1; size].into(), ..Default::default() };
        tokio_stream::iter([first, rest])
    };
    world.tasks().write_files(write("/", 1_000_000)).await.unwrap();
    let refused = world.tasks().write_files(write("/none", 1)).await.unwrap_err();
    assert_eq!((refused.code(), refused.message()), (Code::FailedPrecondition, "not there"));
}

#[tokio::test]
async fn a_port_answers_or_refuses_the_call() {
    let world = World::start().await;
    let first = ConnectPortRequest { task: world.task().await.arn, port: 80, ..Default::default() };
    let (say, says) = mpsc::channel(4);
    say.send(ConnectPortRequest { input: "one".into(), ..first.clone() }).await.unwrap();
    let mut answers = world.tasks().connect_port(ReceiverStream::new(says)).await.unwrap().into_inner();
    say.send(ConnectPortRequest { input: "two".into(), ..Default::default() }).await.unwrap();
    drop(say);
    let mut heard = Vec::new();
    while let Some(answer) = next(&mut answers).await.unwrap() {
        match answer.message.unwrap() {
            FromPort::Output(output) => heard.extend(output),
            FromPort::OutputEnd(_) => heard.extend(b"."),
        }
    }
    assert_eq!(heard, b"oneonetwotwo.");
    let nobody = tokio_stream::iter([ConnectPortRequest { port: 81, ..first }]);
    let refused = world.tasks().connect_port(nobody).await.unwrap_err();
    assert_eq!((refused.code(), refused.message()), (Code::FailedPrecondition, "nobody listens"));
}

#[tokio::test]
async fn an_image_is_loaded_whole() {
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
async fn an_archive_is_refused_before_it_is_all_there() {
    let world = World::start().await;
    let (say, says) = mpsc::channel(4);
    let first = LoadImageRequest {
        instance: "machine-1".into(),
        chunk: Bytes::from_static(b"bad"),
        ..Default::default()
    };
    say.send(first).await.unwrap();
    let error = world.instances().load_image(ReceiverStream::new(says)).await.unwrap_err();
    assert_eq!((error.code(), error.message()), (Code::FailedPrecondition, "not an image archive"));
    drop(say);
}

#[tokio::test]
async fn streams_beyond_the_bound_are_refused_and_free_their_place_again() {
    let world = World::start().await;
    let mut open = Vec::new();
    let mut channel = world.connect().await;
    for number in 0..STREAMS_MAX {
        // A connection has its own bound of streams, below this one.
        if number % 100 == 0 {
            channel = world.connect().await;
        }
        let watch = WatchesClient::new(channel.clone()).watch(WatchRequest::default()).await;
        open.push(watch.unwrap().into_inner());
    }
    let refused = world.watches().watch(WatchRequest::default()).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unavailable, "{refused}");
    open.pop();
    loop {
        match world.watches().watch(WatchRequest::default()).await {
            Ok(_) => break,
            Err(status) => assert_eq!(status.code(), Code::Unavailable),
        }
    }
}
