//! Streams to agents.

use crate::fixture::PATIENCE;
use crate::world::{A, Agent, World, hello};
use barque_model::InstanceId;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::Want;
use barque_proto::agent::v1::{LogsWanted, Output, StreamEnd, StreamFrame, StreamOpen, master_message};
use barque_streams::{AgentStream, NotConnected, Streams};
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

fn want() -> Want {
    Want::Logs(LogsWanted { task: "t".to_owned(), ..LogsWanted::default() })
}

fn frame(frame: Frame) -> StreamFrame {
    StreamFrame { frame: Some(frame) }
}

fn end(exit_code: i32) -> Frame {
    Frame::End(StreamEnd { exit_code, error: String::new() })
}

/// The agent's end of an attached stream.
struct Attached {
    up: mpsc::Sender<StreamFrame>,
    down: Streaming<StreamFrame>,
}

impl Attached {
    async fn next(&mut self) -> Option<Frame> {
        let next = tokio::time::timeout(PATIENCE, self.down.message()).await.expect("the stream goes on");
        next.ok().flatten().and_then(|frame| frame.frame)
    }
}

/// Waits until a stream is asked for, and attaches.
async fn attach(agent: &mut Agent) -> Attached {
    let open = match agent.next().await {
        Some(master_message::Message::OpenStream(open)) => open.open.expect("what is wanted"),
        other => panic!("{other:?}"),
    };
    assert_eq!((open.instance.as_str(), open.want.as_ref()), (A.to_string().as_str(), Some(&want())));
    let (up, rx) = mpsc::channel(16);
    up.try_send(frame(Frame::Open(open))).expect("there is room");
    let down = agent.client.attach(ReceiverStream::new(rx)).await.expect("somebody waits").into_inner();
    Attached { up, down }
}

/// Opens a stream at one master to an agent whose session is at another, or the same.
async fn open(world: &World, caller_at: u64, agent_at: u64) -> (AgentStream, Attached, Agent) {
    // Each of its sessions has a greater number than those before.
    static SESSIONS: AtomicU64 = AtomicU64::new(1);
    let mut agent = world.agent_at(agent_at, hello(SESSIONS.fetch_add(1, Ordering::Relaxed))).await;
    let opened = world.dispatchers[&caller_at].open(A, want());
    let (stream, attached) = tokio::join!(opened, attach(&mut agent));
    (stream.expect("the agent attached"), attached, agent)
}

async fn next(stream: &mut AgentStream) -> Option<Frame> {
    let next = tokio::time::timeout(PATIENCE, stream.from_agent.recv()).await.expect("the stream goes on");
    next.and_then(|frame| frame.frame)
}

#[tokio::test]
async fn frames_go_both_ways_whichever_master_holds_the_session() {
    let world = World::three().await;
    for (caller_at, agent_at) in [(1, 1), (2, 1), (1, 3)] {
        let (mut stream, mut attached, agent) = open(&world, caller_at, agent_at).await;
        let input = Frame::Input(b"in".to_vec().into());
        stream.to_agent.send(frame(input.clone())).await.unwrap();
        assert_eq!(attached.next().await, Some(input));
        // A caller with nothing more to say still hears the rest.
        let AgentStream { to_agent, from_agent } = stream;
        drop(to_agent);
        let output = Frame::Output(Output { data: b"out".to_vec().into(), stderr: false });
        attached.up.send(frame(output.clone())).await.unwrap();
        attached.up.send(frame(end(3))).await.unwrap();
        stream = AgentStream { to_agent: mpsc::channel(1).0, from_agent };
        assert_eq!(next(&mut stream).await, Some(output));
        assert_eq!(next(&mut stream).await, Some(end(3)));
        assert_eq!(next(&mut stream).await, None);
        assert_eq!(attached.next().await, None);
        drop(agent);
    }
}

#[tokio::test]
async fn a_stream_that_breaks_ends_with_an_end() {
    let world = World::three().await;
    for (caller_at, agent_at) in [(1, 1), (2, 1)] {
        let (mut stream, attached, agent) = open(&world, caller_at, agent_at).await;
        drop(attached);
        drop(agent);
        match next(&mut stream).await {
            Some(Frame::End(end)) => assert_eq!(end.exit_code, -1, "{end:?}"),
            other => panic!("{other:?}"),
        }
        assert_eq!(next(&mut stream).await, None);
    }
}

#[tokio::test]
async fn an_agent_sees_that_the_caller_has_gone() {
    let world = World::three().await;
    for (caller_at, agent_at) in [(1, 1), (2, 1)] {
        let (stream, mut attached, _agent) = open(&world, caller_at, agent_at).await;
        drop(stream);
        assert_eq!(attached.next().await, None);
    }
}

#[tokio::test]
async fn nobody_reaches_an_agent_that_is_nowhere() {
    let world = World::three().await;
    let nobody = InstanceId(0xffff);
    assert_eq!(world.dispatchers[&1].open(nobody, want()).await.err(), Some(NotConnected(nobody)));
}

#[tokio::test]
async fn a_stream_is_attached_to_once_and_only_if_it_was_asked_for() {
    let world = World::one().await;
    let (_stream, attached, mut agent) = open(&world, 1, 1).await;
    for stream_id in ["", "00000000000000000000000000000000"] {
        let asked = StreamOpen { stream_id: stream_id.to_owned(), ..StreamOpen::default() };
        let (up, rx) = mpsc::channel(16);
        up.try_send(frame(Frame::Open(asked))).unwrap();
        let status = agent.client.attach(ReceiverStream::new(rx)).await.unwrap_err();
        assert_eq!(status.code(), tonic::Code::NotFound, "{status}");
    }
    drop(attached);
}

#[tokio::test]
async fn open_streams_do_not_keep_a_master_from_stopping() {
    let world = World::one().await;
    let (mut stream, _attached, _agent) = open(&world, 1, 1).await;
    let stopped = tokio::time::timeout(PATIENCE, world.dispatchers[&1].shutdown()).await;
    stopped.expect("nothing waits for the agent to say more");
    match next(&mut stream).await {
        Some(Frame::End(end)) => assert_eq!(end.error, "this master stops"),
        other => panic!("{other:?}"),
    }
}
