//! Streams to agents: the master that holds the session asks the agent to attach, the others relay.
//!
//! ```text
//! caller - surface - Streams::open - session here? -> OpenStream down, wait for Attach
//!                                  '- elsewhere? ---> Relay to each other master until one holds the session
//! ```

mod pending;

pub(crate) use pending::Pending;

use crate::config::MESSAGE_BYTES_MAX;
use crate::dispatcher::Dispatcher;
use crate::inner::Inner;
use crate::release;
use barque_model::InstanceId;
use barque_proto::agent::v1::stream_open::Want;
use barque_proto::agent::v1::{
    MasterMessage, StreamEnd, StreamFrame, StreamOpen, TaskUsage, master_message, stream_frame,
};
use barque_proto::peer::v1::CollectUsageRequest;
use barque_proto::peer::v1::peer_service_client::PeerServiceClient;
use barque_streams::{AgentStream, MasterRelease, NotConnected, Streams};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

/// Frames that may wait in one direction: a slow reader slows the writer down.
const FRAMES_MAX: usize = 16;
/// How long an agent may take to attach.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(10);
/// How long another master may take to say whether it has the stream: it waits for the agent itself.
const RELAY_TIMEOUT: Duration = Duration::from_secs(12);

/// How long another master may take to say what its agents' containers use. The first call needs three round trips.
const USAGE_TIMEOUT: Duration = Duration::from_secs(2);

/// A stream of frames as gRPC wants it.
pub(crate) type FrameStream = Pin<Box<dyn Stream<Item = Result<StreamFrame, Status>> + Send>>;

/// A stream that an agent was asked to attach for. However the waiting ends, also by a caller that goes away, nothing of it
/// stays behind.
struct Asked<'a> {
    pending: &'a Pending,
    stream_id: String,
}

impl<'a> Asked<'a> {
    fn new(
        pending: &'a Pending,
        agent: oneshot::Sender<Streaming<StreamFrame>>,
        to_agent: mpsc::Receiver<StreamFrame>,
    ) -> Self {
        let stream_id = format!("{:032x}", rand::random::<u128>());
        pending.waiting.lock().insert(stream_id.clone(), (agent, to_agent));
        Self { pending, stream_id }
    }
}

impl Drop for Asked<'_> {
    fn drop(&mut self) {
        self.pending.waiting.lock().remove(&self.stream_id);
    }
}

#[async_trait::async_trait]
impl Streams for Dispatcher {
    async fn open(&self, instance: InstanceId, want: Want) -> Result<AgentStream, NotConnected> {
        if let Some(stream) = open_here(&self.inner, instance, want.clone()).await? {
            return Ok(stream);
        }
        let status = self.inner.replica.consensus().status();
        let others = status.members.iter().filter(|(id, _)| **id != self.inner.config.node_id);
        for (_, node) in others {
            if let Some(stream) = open_there(&self.inner, &node.control_addr, instance, want.clone()).await {
                return Ok(stream);
            }
        }
        Err(NotConnected(instance))
    }

    async fn usage(&self) -> Vec<TaskUsage> {
        let status = self.inner.replica.consensus().status();
        let mut asked = JoinSet::new();
        for (_, node) in status.members.iter().filter(|(id, _)| **id != self.inner.config.node_id) {
            let Some(client) = self.inner.peers.client(&node.control_addr) else { continue };
            asked.spawn(tokio::time::timeout(USAGE_TIMEOUT, collect_usage(client)));
        }
        let (mut all, _) = self.inner.sessions.usage(None, usize::MAX);
        while let Some(answer) = asked.join_next().await {
            match answer {
                Ok(Ok(Ok(tasks))) => all.extend(tasks),
                missing => tracing::debug!(?missing, "a master does not say what its agents' containers use"),
            }
        }
        all
    }

    fn alarms(&self) -> Vec<String> {
        self.inner.duplicates.alarms(std::time::Instant::now())
    }

    async fn releases(&self, with_digests: bool) -> Vec<MasterRelease> {
        release::all(&self.inner, with_digests).await
    }
}

/// Reads all pages of another master's usage.
async fn collect_usage(client: PeerServiceClient<Channel>) -> Result<Vec<TaskUsage>, Status> {
    let mut client = client.max_decoding_message_size(MESSAGE_BYTES_MAX);
    let (mut tasks, mut request) = (Vec::new(), CollectUsageRequest::default());
    loop {
        let page = client.collect_usage(request).await?.into_inner();
        tasks.extend(page.tasks);
        if page.last_instance.is_empty() {
            return Ok(tasks);
        }
        request = CollectUsageRequest { after_instance: page.last_instance };
    }
}

/// Asks the agent, if its session is here. One that does not read what it is told is as good as away: `None` too.
async fn open_here(
    inner: &Inner,
    instance: InstanceId,
    want: Want,
) -> Result<Option<AgentStream>, NotConnected> {
    let Some(session) = inner.sessions.get(instance) else { return Ok(None) };
    let place = tokio::time::timeout(ATTACH_TIMEOUT, session.opening.acquire()).await;
    let Ok(Ok(_place)) = place else { return Err(NotConnected(instance)) };
    let (agent, attached) = oneshot::channel();
    let (to_agent, to_agent_rx) = mpsc::channel(FRAMES_MAX);
    let asked = Asked::new(&inner.pending, agent, to_agent_rx);
    let open =
        StreamOpen { stream_id: asked.stream_id.clone(), instance: instance.to_string(), want: Some(want) };
    let message =
        master_message::Message::OpenStream(barque_proto::agent::v1::OpenStream { open: Some(open) });
    if session.down.try_send(Ok(MasterMessage { message: Some(message) })).is_err() {
        return Ok(None);
    }
    let attached = tokio::time::timeout(ATTACH_TIMEOUT, attached).await;
    let Ok(Ok(from)) = attached else { return Err(NotConnected(instance)) };
    let (from_agent_tx, from_agent) = mpsc::channel(FRAMES_MAX);
    let pump = pump_from_agent(inner.stop.clone(), from, from_agent_tx);
    // A call ends with its response: were the way to the agent closed when the caller has nothing more to say, what the agent
    // still says would be lost with it.
    let open_until_the_end = to_agent.clone();
    inner.tasks.spawn(async move {
        pump.await;
        drop(open_until_the_end);
    });
    Ok(Some(AgentStream { to_agent, from_agent }))
}

/// Asks another master; `None` if it does not hold the session or cannot be reached.
async fn open_there(inner: &Inner, address: &str, instance: InstanceId, want: Want) -> Option<AgentStream> {
    let Ok(permit) = Arc::clone(&inner.relays).try_acquire_owned() else {
        tracing::warn!(%instance, "cannot relay another stream within this master's limit on open files");
        return None;
    };
    let mut client = inner.peers.client_apart(address)?.max_decoding_message_size(MESSAGE_BYTES_MAX);
    let (to_agent, rx) = mpsc::channel(FRAMES_MAX);
    let open = StreamOpen { stream_id: String::new(), instance: instance.to_string(), want: Some(want) };
    to_agent.try_send(StreamFrame { frame: Some(stream_frame::Frame::Open(open)) }).ok()?;
    let relayed = tokio::time::timeout(RELAY_TIMEOUT, client.relay(ReceiverStream::new(rx))).await.ok()?;
    let from = relayed.ok()?.into_inner();
    let (from_agent_tx, from_agent) = mpsc::channel(FRAMES_MAX);
    let pump = pump_from_agent(inner.stop.clone(), from, from_agent_tx);
    inner.tasks.spawn(async move {
        pump.await;
        drop(permit);
    });
    Some(AgentStream { to_agent, from_agent })
}

/// Carries frames from an agent until the stream ends or the reader goes; a broken one ends with an `end` frame that says so.
async fn pump_from_agent(
    stop: CancellationToken,
    mut from: Streaming<StreamFrame>,
    to: mpsc::Sender<StreamFrame>,
) {
    loop {
        let frame = tokio::select! {
            () = to.closed() => return,
            () = stop.cancelled() => {
                // A reader that does not keep up sees the stream end without it.
                let _ = to.try_send(end("this master stops".into()));
                return;
            }
            frame = from.next() => match frame {
                Some(Ok(frame)) => frame,
                Some(Err(status)) => end(format!("the stream broke: {}", status.message())),
                None => end("the agent left without a word".into()),
            },
        };
        let is_last = matches!(frame.frame, Some(stream_frame::Frame::End(_)));
        let sent = tokio::select! {
            () = stop.cancelled() => return,
            sent = to.send(frame) => sent,
        };
        if sent.is_err() || is_last {
            return;
        }
    }
}

/// Carries frames of a relayed stream to the agent for as long as the caller has any. Having no more is no end of the stream.
async fn pump_to_agent(
    stop: CancellationToken,
    mut from: Streaming<StreamFrame>,
    to: mpsc::Sender<StreamFrame>,
) {
    loop {
        let frame = tokio::select! {
            () = to.closed() => return,
            () = stop.cancelled() => return,
            frame = from.next() => match frame {
                Some(Ok(frame)) => frame,
                Some(Err(_)) | None => return,
            },
        };
        let sent = tokio::select! {
            () = stop.cancelled() => return,
            sent = to.send(frame) => sent,
        };
        if sent.is_err() {
            return;
        }
    }
}

fn end(error: String) -> StreamFrame {
    StreamFrame { frame: Some(stream_frame::Frame::End(StreamEnd { exit_code: -1, error })) }
}

/// An agent attaches: its first frame names the stream.
pub(crate) async fn attach(inner: &Inner, mut up: Streaming<StreamFrame>) -> Result<FrameStream, Status> {
    let open = first_frame(&mut up).await?;
    let asked = inner.pending.waiting.lock().remove(&open.stream_id);
    let Some((attached, down)) = asked else {
        return Err(Status::not_found("nobody waits for this stream (any more)"));
    };
    attached.send(up).map_err(|_| Status::cancelled("the caller has gone"))?;
    Ok(Box::pin(ReceiverStream::new(down).map(Ok)))
}

/// Another master wants a stream to an agent whose session should be here.
pub(crate) async fn relay(inner: &Arc<Inner>, mut up: Streaming<StreamFrame>) -> Result<FrameStream, Status> {
    let StreamOpen { instance, want, .. } = first_frame(&mut up).await?;
    let instance: InstanceId =
        instance.parse().map_err(|_| Status::invalid_argument("not an instance id"))?;
    let want = want.ok_or_else(|| Status::invalid_argument("nothing is wanted"))?;
    let opened =
        open_here(inner, instance, want).await.map_err(|error| Status::unavailable(error.to_string()))?;
    let Some(AgentStream { to_agent, from_agent }) = opened else {
        return Err(Status::not_found("its session is not here"));
    };
    inner.tasks.spawn(pump_to_agent(inner.stop.clone(), up, to_agent));
    Ok(Box::pin(ReceiverStream::new(from_agent).map(Ok)))
}

async fn first_frame(up: &mut Streaming<StreamFrame>) -> Result<StreamOpen, Status> {
    match tokio::time::timeout(ATTACH_TIMEOUT, up.next()).await {
        Ok(Some(Ok(StreamFrame { frame: Some(stream_frame::Frame::Open(open)) }))) => Ok(open),
        Ok(Some(Err(status))) => Err(status),
        Ok(_) => Err(Status::invalid_argument("the first frame must say what the stream is")),
        Err(_) => Err(Status::deadline_exceeded("no first frame arrived")),
    }
}
