//! Streams to agents.

use crate::world::{A, Agent, World, hello};
use barque_model::InstanceId;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{
    ContainerLogsRequest, Output, StreamEnd, StreamFrame, StreamOpen, master_message,
};
use barque_streams::{AgentStream, NotConnected, Streams};
use barque_test_support::wait::TIMEOUT;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

fn logs_request() -> StreamRequest {
    StreamRequest::Logs(ContainerLogsRequest { task: "t".to_owned(), ..ContainerLogsRequest::default() })
}

fn frame(frame: Frame) -> StreamFrame {
    StreamFrame { frame: Some(frame) }
}

fn end(exit_code: i32) -> Frame {
    Frame::End(StreamEnd { exit_code, error: String::new() })
}

/// The agent's end of an attached stream.
struct Attached {
    outbound: mpsc::Sender<StreamFrame>,
    inbound: Streaming<StreamFrame>,
}

impl Attached {
    async fn next(&mut self) -> Option<Frame> {
        let next =
            tokio::time::timeout(TIMEOUT, self.inbound.message()).await.expect("a frame arrives in time");
        next.ok().flatten().and_then(|frame| frame.frame)
    }
}

/// Waits for a stream request and attaches to it.
async fn attach(agent: &mut Agent) -> Attached {
    let open = match agent.next().await {
        Some(master_message::Message::OpenStream(open)) => {
            open.open.expect("the request describes the stream")
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(
        (open.instance.as_str(), open.stream_request.as_ref()),
        (A.to_string().as_str(), Some(&logs_request()))
    );
    let (outbound, rx) = mpsc::channel(16);
    outbound.try_send(frame(Frame::Open(open))).expect("the channel has capacity");
    let inbound =
        agent.client.attach(ReceiverStream::new(rx)).await.expect("a caller is waiting").into_inner();
    Attached { outbound, inbound }
}

/// Opens a stream through master `caller_at` to an agent whose session is on master `agent_at`.
async fn open(world: &World, caller_at: u64, agent_at: u64) -> (AgentStream, Attached, Agent) {
    // Each session needs a higher number than the previous ones.
    static SESSIONS: AtomicU64 = AtomicU64::new(1);
    let mut agent = world.agent_at(agent_at, hello(SESSIONS.fetch_add(1, Ordering::Relaxed))).await;
    let opened = world.dispatchers[&caller_at].open(A, logs_request());
    let (stream, attached) = tokio::join!(opened, attach(&mut agent));
    (stream.expect("the agent attached"), attached, agent)
}

async fn next(stream: &mut AgentStream) -> Option<Frame> {
    let next =
        tokio::time::timeout(TIMEOUT, stream.from_agent.recv()).await.expect("a frame arrives in time");
    next.and_then(|frame| frame.frame)
}

#[tokio::test]
async fn frames_flow_both_ways_through_any_master() {
    let world = World::three().await;
    for (caller_at, agent_at) in [(1, 1), (2, 1), (1, 3)] {
        let (mut stream, mut attached, agent) = open(&world, caller_at, agent_at).await;
        let input = Frame::Input(b"in".to_vec().into());
        stream.to_agent.send(frame(input.clone())).await.unwrap();
        assert_eq!(attached.next().await, Some(input));
        // A caller that has finished sending still receives the remaining output.
        let AgentStream { to_agent, from_agent } = stream;
        drop(to_agent);
        let output = Frame::Output(Output { data: b"out".to_vec().into(), stderr: false });
        attached.outbound.send(frame(output.clone())).await.unwrap();
        attached.outbound.send(frame(end(3))).await.unwrap();
        stream = AgentStream { to_agent: mpsc::channel(1).0, from_agent };
        assert_eq!(next(&mut stream).await, Some(output));
        assert_eq!(next(&mut stream).await, Some(end(3)));
        assert_eq!(next(&mut stream).await, None);
        assert_eq!(attached.next().await, None);
        drop(agent);
    }
}

#[tokio::test]
async fn broken_stream_ends_with_end_frame() {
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
async fn dropping_stream_closes_it_on_agent() {
    let world = World::three().await;
    for (caller_at, agent_at) in [(1, 1), (2, 1)] {
        let (stream, mut attached, _agent) = open(&world, caller_at, agent_at).await;
        drop(stream);
        assert_eq!(attached.next().await, None);
    }
}

#[tokio::test]
async fn open_fails_for_unconnected_agent() {
    let world = World::three().await;
    let unknown = InstanceId(0xffff);
    assert_eq!(world.dispatchers[&1].open(unknown, logs_request()).await.err(), Some(NotConnected(unknown)));
}

#[tokio::test]
async fn rejects_attach_to_unrequested_stream() {
    let world = World::one().await;
    let (_stream, attached, mut agent) = open(&world, 1, 1).await;
    for stream_id in ["", "00000000000000000000000000000000"] {
        let request = StreamOpen { stream_id: stream_id.to_owned(), ..StreamOpen::default() };
        let (outbound, rx) = mpsc::channel(16);
        outbound.try_send(frame(Frame::Open(request))).unwrap();
        let status = agent.client.attach(ReceiverStream::new(rx)).await.unwrap_err();
        assert_eq!(status.code(), tonic::Code::NotFound, "{status}");
    }
    drop(attached);
}

#[tokio::test]
async fn open_streams_do_not_block_shutdown() {
    let world = World::one().await;
    let (mut stream, _attached, _agent) = open(&world, 1, 1).await;
    let stopped = tokio::time::timeout(TIMEOUT, world.dispatchers[&1].shutdown()).await;
    stopped.expect("shutdown should not wait for the agent");
    match next(&mut stream).await {
        Some(Frame::End(end)) => assert_eq!(end.error, "this master is shutting down"),
        other => panic!("{other:?}"),
    }
}
