//! Streams to agents. The master that holds the session requests the stream from the agent, and other masters
//! relay it.
//!
//! ```text
//! caller - API - Streams::open - local session? -> send OpenStream, wait for Attach
//!                             '- otherwise ------> Relay to each other master until one holds the session
//! ```

mod pending;

pub(crate) use pending::PendingStreams;

use crate::config::MESSAGE_BYTES_MAX;
use crate::dispatcher::Dispatcher;
use crate::inner::Inner;
use crate::{drill, release};
use barque_identity::Peer;
use barque_model::InstanceId;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{
    MasterMessage, StreamEnd, StreamFrame, StreamOpen, TaskUsage, master_message, stream_frame,
};
use barque_proto::peer::v1::CollectUsageRequest;
use barque_proto::peer::v1::peer_service_client::PeerServiceClient;
use barque_streams::{
    AgentStream, DrillError, DrillFault, MasterRelease, NotConnected, RunningDrill, Streams, UsageReports,
};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};

/// Capacity of each direction, in frames. A slow reader applies backpressure to the writer.
const FRAMES_MAX: usize = 16;
/// How long an agent may take to attach.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of a relay request. It exceeds the attach timeout, because the other master waits for the agent.
const RELAY_TIMEOUT: Duration = Duration::from_secs(12);

/// Timeout for collecting usage from another master. The first call needs three round trips.
const USAGE_TIMEOUT: Duration = Duration::from_secs(2);

/// A gRPC response stream of frames.
pub(crate) type FrameStream = Pin<Box<dyn Stream<Item = Result<StreamFrame, Status>> + Send>>;

/// Guard for a pending stream. Dropping it removes the entry, even if the caller is cancelled.
struct PendingGuard<'a> {
    pending: &'a PendingStreams,
    stream_id: String,
}

impl<'a> PendingGuard<'a> {
    fn new(
        pending: &'a PendingStreams,
        agent: oneshot::Sender<Streaming<StreamFrame>>,
        to_agent: mpsc::Receiver<StreamFrame>,
    ) -> Self {
        let stream_id = format!("{:032x}", rand::random::<u128>());
        pending.waiting.lock().insert(stream_id.clone(), (agent, to_agent));
        Self { pending, stream_id }
    }
}

impl Drop for PendingGuard<'_> {
    fn drop(&mut self) {
        self.pending.waiting.lock().remove(&self.stream_id);
    }
}

#[async_trait::async_trait]
impl Streams for Dispatcher {
    async fn open(&self, instance: InstanceId, request: StreamRequest) -> Result<AgentStream, NotConnected> {
        if let Some(stream) = open_local(&self.inner, instance, request.clone()).await? {
            return Ok(stream);
        }
        let status = self.inner.replica.consensus().status();
        let others = status.members.iter().filter(|(id, _)| **id != self.inner.config.node_id);
        for (_, node) in others {
            if let Some(stream) =
                open_relayed(&self.inner, &node.control_addr, instance, request.clone()).await
            {
                return Ok(stream);
            }
        }
        Err(NotConnected(instance))
    }

    async fn usage(&self) -> UsageReports {
        let status = self.inner.replica.consensus().status();
        let mut requests = JoinSet::new();
        let mut unanswered = 0_usize;
        for (_, node) in status.members.iter().filter(|(id, _)| **id != self.inner.config.node_id) {
            unanswered += 1;
            let Some(client) = self.inner.peers.client(&node.control_addr) else { continue };
            requests.spawn(tokio::time::timeout(USAGE_TIMEOUT, collect_usage(client)));
        }
        let (mut all, _) = self.inner.sessions.usage(None, usize::MAX);
        while let Some(result) = requests.join_next().await {
            match result {
                Ok(Ok(Ok(tasks))) => {
                    all.extend(tasks);
                    unanswered -= 1;
                }
                failure => tracing::debug!(?failure, "failed to collect container usage from a master"),
            }
        }
        UsageReports { tasks: all, is_complete: unanswered == 0 }
    }

    fn alarms(&self) -> Vec<String> {
        self.inner.duplicates.alarms(std::time::Instant::now())
    }

    async fn check_drill(&self, fault: &DrillFault) -> Result<usize, DrillError> {
        drill::check(&self.inner, fault).await
    }

    async fn start_drill(&self, caller: &str, fault: DrillFault) -> Result<RunningDrill, DrillError> {
        drill::start(self, caller, fault).await
    }

    async fn releases(&self, with_digests: bool) -> Vec<MasterRelease> {
        release::all(&self.inner, with_digests).await
    }
}

/// Reads all pages of another master's usage.
async fn collect_usage(client: PeerServiceClient<Channel>) -> Result<Vec<TaskUsage>, Status> {
    let mut client = client.max_decoding_message_size(MESSAGE_BYTES_MAX);
    let mut tasks = Vec::new();
    let mut request = CollectUsageRequest::default();
    loop {
        let page = client.collect_usage(request).await?.into_inner();
        tasks.extend(page.tasks);
        if page.last_instance.is_empty() {
            return Ok(tasks);
        }
        request = CollectUsageRequest { after_instance: page.last_instance };
    }
}

/// Opens a stream through a local session. Returns `None` if there is no session or its agent is not reading.
async fn open_local(
    inner: &Inner,
    instance: InstanceId,
    request: StreamRequest,
) -> Result<Option<AgentStream>, NotConnected> {
    let Some(session) = inner.sessions.get(instance) else { return Ok(None) };
    let permit = tokio::time::timeout(ATTACH_TIMEOUT, session.stream_permits.acquire()).await;
    let Ok(Ok(_permit)) = permit else { return Err(NotConnected(instance)) };
    let (agent, attached) = oneshot::channel();
    let (to_agent, to_agent_rx) = mpsc::channel(FRAMES_MAX);
    let guard = PendingGuard::new(&inner.pending, agent, to_agent_rx);
    let open = StreamOpen {
        stream_id: guard.stream_id.clone(),
        instance: instance.to_string(),
        stream_request: Some(request),
    };
    let message =
        master_message::Message::OpenStream(barque_proto::agent::v1::OpenStream { open: Some(open) });
    if session.outbound.try_send(Ok(MasterMessage { message: Some(message) })).is_err() {
        return Ok(None);
    }
    let attached = tokio::time::timeout(ATTACH_TIMEOUT, attached).await;
    let Ok(Ok(from)) = attached else { return Err(NotConnected(instance)) };
    let (from_agent_tx, from_agent) = mpsc::channel(FRAMES_MAX);
    let pump = pump_from_agent(inner.stop.clone(), from, from_agent_tx);
    // The RPC ends with its response stream. Keep that open after the caller finishes sending, or the agent's
    // remaining output would be lost.
    let keep_open = to_agent.clone();
    inner.tasks.spawn(async move {
        pump.await;
        drop(keep_open);
    });
    Ok(Some(AgentStream { to_agent, from_agent }))
}

/// Opens a stream through another master. Returns `None` if that master lacks the session or is unreachable.
async fn open_relayed(
    inner: &Inner,
    address: &str,
    instance: InstanceId,
    request: StreamRequest,
) -> Option<AgentStream> {
    let Ok(permit) = Arc::clone(&inner.relays).try_acquire_owned() else {
        tracing::warn!(%instance, "cannot relay another stream within this master's limit on open files");
        return None;
    };
    let mut client = inner.peers.dedicated_client(address)?.max_decoding_message_size(MESSAGE_BYTES_MAX);
    let (to_agent, rx) = mpsc::channel(FRAMES_MAX);
    let open = StreamOpen {
        stream_id: String::new(),
        instance: instance.to_string(),
        stream_request: Some(request),
    };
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

/// Forwards frames from an agent until the stream ends or the reader is dropped. A failed stream ends with an
/// `end` frame that carries the error.
async fn pump_from_agent(
    stop: CancellationToken,
    mut from: Streaming<StreamFrame>,
    to: mpsc::Sender<StreamFrame>,
) {
    loop {
        let frame = tokio::select! {
            () = to.closed() => return,
            () = stop.cancelled() => {
                // If the reader's queue is full, it sees the stream close without this frame.
                let _ = to.try_send(end("this master is shutting down".into()));
                return;
            }
            frame = from.next() => match frame {
                Some(Ok(frame)) => frame,
                Some(Err(status)) => end(format!("the stream failed: {}", status.message())),
                None => end("the agent closed the stream unexpectedly".into()),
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

/// Forwards the caller's frames of a relayed stream to the agent. The end of the caller's input does not end
/// the stream.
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

/// Handles an agent's attach call, whose first frame identifies the stream.
pub(crate) async fn attach(
    inner: &Inner,
    request: Request<Streaming<StreamFrame>>,
) -> Result<FrameStream, Status> {
    let address = remote_address(&request);
    let mut inbound = request.into_inner();
    let open = first_frame(&mut inbound).await?;
    let pending = inner.pending.waiting.lock().remove(&open.stream_id);
    let Some((attached, outbound)) = pending else {
        return Err(Status::not_found("no caller is waiting for this stream"));
    };
    exempt_fault_stream(inner, open.stream_request.as_ref(), address);
    attached.send(inbound).map_err(|_| Status::cancelled("the caller has disconnected"))?;
    Ok(Box::pin(ReceiverStream::new(outbound).map(Ok)))
}

/// Handles another master's request for a stream to an agent whose session should be on this master.
pub(crate) async fn relay(
    inner: &Arc<Inner>,
    request: Request<Streaming<StreamFrame>>,
) -> Result<FrameStream, Status> {
    let address = remote_address(&request);
    let mut inbound = request.into_inner();
    let StreamOpen { instance, stream_request: request, .. } = first_frame(&mut inbound).await?;
    exempt_fault_stream(inner, request.as_ref(), address);
    let instance: InstanceId =
        instance.parse().map_err(|_| Status::invalid_argument("invalid instance ID"))?;
    let request = request.ok_or_else(|| Status::invalid_argument("the stream request is missing"))?;
    let opened =
        open_local(inner, instance, request).await.map_err(|error| Status::unavailable(error.to_string()))?;
    let Some(AgentStream { to_agent, from_agent }) = opened else {
        return Err(Status::not_found("this master has no session for the instance"));
    };
    inner.tasks.spawn(pump_to_agent(inner.stop.clone(), inbound, to_agent));
    Ok(Box::pin(ReceiverStream::new(from_agent).map(Ok)))
}

/// Returns the remote address of the connection on which a request arrived.
pub(crate) fn remote_address<T>(request: &Request<T>) -> Option<SocketAddr> {
    request.extensions().get::<Peer>()?.address
}

/// Keeps the stream that controls an agent's fault working, even if the same drill affects this master.
fn exempt_fault_stream(inner: &Inner, request: Option<&StreamRequest>, address: Option<SocketAddr>) {
    if let (Some(StreamRequest::Fault(_)), Some(address)) = (request, address) {
        inner.config.security.isolation().exempt(address);
    }
}

async fn first_frame(inbound: &mut Streaming<StreamFrame>) -> Result<StreamOpen, Status> {
    match tokio::time::timeout(ATTACH_TIMEOUT, inbound.next()).await {
        Ok(Some(Ok(StreamFrame { frame: Some(stream_frame::Frame::Open(open)) }))) => Ok(open),
        Ok(Some(Err(status))) => Err(status),
        Ok(_) => Err(Status::invalid_argument("the first frame must identify the stream")),
        Err(_) => Err(Status::deadline_exceeded("timed out waiting for the first frame")),
    }
}
