//! Implements openraft's network traits over gRPC.

use super::client::{Lane, PeerClient, Peers};
use super::routes::RollbackCheck;
use super::unanswered::Unanswered;
use super::{CHUNK_BYTES, message};
use barque_proto::raft::v1 as proto;
use barque_storage::types::{TypeConfig, Vote};
use barque_storage::wire::{self, Malformed};
use barque_storage::{Node, SnapshotFile, Workers};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _, future, stream};
use openraft::alias::SnapshotOf;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
    RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, StreamAppendResult, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RPCTypes};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Status, Streaming};

type Error = RPCError<TypeConfig>;

/// Base timeout of a snapshot transfer. The next constant is added for each MiB.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(30);
const SNAPSHOT_TIMEOUT_PER_MIB: Duration = Duration::from_millis(500);

/// Creates connections for openraft.
pub(crate) struct Network {
    pub(crate) peers: Arc<Peers>,
    pub(crate) node_id: u64,
    pub(crate) workers: Arc<dyn Workers>,
}

/// A connection to one member on one lane.
pub(crate) struct Connection {
    peers: Arc<Peers>,
    node_id: u64,
    target: u64,
    addr: String,
    lane: Lane,
    workers: Arc<dyn Workers>,
    /// The stream that carried the last successful heartbeat.
    heartbeats: Option<HeartbeatStream>,
}

/// A stream reused for successive heartbeats, because opening one per heartbeat would dominate their cost.
struct HeartbeatStream {
    requests: mpsc::Sender<proto::AppendRequest>,
    responses: Streaming<proto::AppendResponse>,
}

impl HeartbeatStream {
    /// Sends a heartbeat and returns the response, or `None` if the stream has ended.
    async fn exchange(
        &mut self,
        request: proto::AppendRequest,
    ) -> Option<Result<proto::AppendResponse, Status>> {
        self.requests.send(request).await.ok()?;
        self.responses.next().await
    }
}

impl Network {
    fn connection(&self, target: u64, node: &Node, lane: Lane) -> Connection {
        let peers = Arc::clone(&self.peers);
        let workers = Arc::clone(&self.workers);
        let addr = node.raft_addr.clone();
        Connection { peers, node_id: self.node_id, target, addr, lane, workers, heartbeats: None }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &Node) -> Connection {
        self.connection(target, node, Lane::Log)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Node) -> Connection {
        self.connection(target, node, Lane::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Node) -> Connection {
        self.connection(target, node, Lane::Snapshot)
    }
}

impl Connection {
    fn client(&self, lane: Lane) -> Result<PeerClient, Error> {
        let client = self.peers.client(self.target, &self.addr, lane);
        client.map_err(|status| Error::Unreachable(Unreachable::new(&status)))
    }

    fn timed_out(&self, action: RPCTypes, timeout: Duration) -> Error {
        Error::Timeout(Timeout { action, id: self.node_id, target: self.target, timeout })
    }

    /// Sends a heartbeat and waits for the response. The stream is discarded if the response is missing or
    /// negative.
    async fn heartbeat(
        &mut self,
        beat: AppendEntriesRequest<TypeConfig>,
    ) -> Result<StreamAppendResult<TypeConfig>, Error> {
        let leader = beat.vote.leader_id;
        let sent_at = self.workers.uptime();
        let beat = message::append_request(&beat);
        // The cached stream may have ended with its connection.
        let cached = match self.heartbeats.take() {
            Some(mut heartbeats) => heartbeats
                .exchange(beat.clone())
                .await
                .and_then(Result::ok)
                .map(|response| (heartbeats, response)),
            None => None,
        };
        let (heartbeats, response) = match cached {
            Some(reused) => reused,
            None => {
                let (requests, receiver) = mpsc::channel(1);
                // Queue the heartbeat before opening the stream, to avoid waiting for a busy master twice.
                let _ = requests.try_send(beat);
                let mut client = self.client(self.lane)?;
                let opened = client.append(ReceiverStream::new(receiver)).await;
                let mut responses = opened.map_err(|status| rpc_error(&status))?.into_inner();
                let ended = || Err(Status::unavailable("the heartbeat stream has ended"));
                let response = responses.next().await.unwrap_or_else(ended);
                (HeartbeatStream { requests, responses }, response.map_err(|status| rpc_error(&status))?)
            }
        };
        let granted = Duration::from_millis(response.lease_ms.into());
        let result = message::read_append_response(response).map_err(malformed)?;
        if result.is_ok() {
            self.peers.leases.record(leader, self.target, sent_at, granted);
            self.heartbeats = Some(heartbeats);
        }
        Ok(result)
    }

    /// Performs a unary call with a timeout.
    async fn call<T>(
        &self,
        action: RPCTypes,
        option: &RPCOption,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, Error> {
        let timeout = option.hard_ttl();
        match tokio::time::timeout(timeout, call).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => Err(rpc_error(&status)),
            Err(_elapsed) => Err(self.timed_out(action, timeout)),
        }
    }
}

/// Classifies a failed call. openraft applies its retry backoff to unreachable nodes and retries other errors
/// immediately.
fn rpc_error(status: &Status) -> Error {
    match status.code() {
        Code::Unavailable
        | Code::Cancelled
        | Code::FailedPrecondition
        | Code::Unimplemented
        | Code::Unknown => Error::Unreachable(Unreachable::new(status)),
        Code::Ok
        | Code::InvalidArgument
        | Code::DeadlineExceeded
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::ResourceExhausted
        | Code::Aborted
        | Code::OutOfRange
        | Code::Internal
        | Code::DataLoss
        | Code::Unauthenticated => Error::Network(NetworkError::new(status)),
    }
}

fn malformed(error: Malformed) -> Error {
    Error::Network(NetworkError::new(&error))
}

impl NetBackoff<TypeConfig> for Connection {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}

impl NetStreamAppend<TypeConfig> for Connection {
    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<StreamAppendResult<TypeConfig>, Error>>, Error>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            // openraft delivers the first request only after its retry backoff. Connecting before it arrives
            // would retry without any delay.
            let Some(first) = input.next().await else { return Ok(stream::empty().boxed()) };
            if self.peers.is_muted() {
                return Err(rpc_error(&Status::unavailable("this leader is stepping down")));
            }
            let check = RollbackCheck::begin(Arc::clone(&self.peers), self.target, first.vote.leader_id);
            if self.lane == Lane::Heartbeat {
                let result = check.check_heartbeat(self.heartbeat(first).await?)?;
                return Ok(stream::once(future::ready(Ok(result))).boxed());
            }
            let peers = Arc::clone(&self.peers);
            let timeout = self.peers.timing.call_timeout();
            let input = input.take_while(move |_| future::ready(!peers.is_muted()));
            let requests = stream::once(future::ready(first)).chain(input);
            let unanswered = Arc::new(Unanswered::default());
            let sent = Arc::clone(&unanswered);
            let requests = requests.map(move |request| {
                sent.push(request.entries.len());
                message::append_request(&request)
            });
            let mut client = self.client(self.lane)?;
            let responses = match tokio::time::timeout(timeout, client.append(requests)).await {
                Ok(Ok(response)) => response.into_inner(),
                Ok(Err(status)) => return Err(rpc_error(&status)),
                Err(_elapsed) => return Err(self.timed_out(RPCTypes::AppendEntries, timeout)),
            };
            // The connection's keepalive detects a silent peer and ends the stream.
            let results = responses.map(move |response| match response {
                Ok(response) => {
                    check.check_append(message::read_append_response(response).map_err(malformed)?)
                }
                Err(status) => Err(rpc_error(&status)),
            });
            let results = results.filter(move |result| {
                future::ready(!(matches!(result, Ok(Ok(_))) && unanswered.pop_is_ambiguous()))
            });
            Ok(results.boxed())
        })
    }
}

impl NetVote<TypeConfig> for Connection {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Error> {
        self.peers.leases.wait_before_vote(request.leadership_transfer).await;
        let mut client = self.client(Lane::Heartbeat)?;
        let call = client.vote(message::vote_request(&request, false));
        let response = self.call(RPCTypes::Vote, &option, call).await?;
        message::read_vote_response(response).map_err(malformed)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Error> {
        self.peers.leases.wait_before_vote(request.leadership_transfer).await;
        let mut client = self.client(Lane::Heartbeat)?;
        let call = client.vote(message::vote_request(&request, true));
        let response = self.call(RPCTypes::Vote, &option, call).await?;
        message::read_vote_response(response).map_err(malformed)
    }
}

impl NetTransferLeader<TypeConfig> for Connection {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Error> {
        self.peers.leases.revoke(request.from_leader().leader_id);
        let mut client = self.client(Lane::Heartbeat)?;
        let call = client.transfer_leader(message::transfer_request(&request));
        let response = self.call(RPCTypes::TransferLeader, &option, call).await?;
        message::read_transfer_response(response, &request).map_err(malformed)
    }
}

impl NetSnapshot<TypeConfig> for Connection {
    type SnapshotData = SnapshotFile;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let file = snapshot.snapshot;
        let mebibytes = u32::try_from(file.size_bytes() >> 20).unwrap_or(u32::MAX);
        let timeout = SNAPSHOT_TIMEOUT + SNAPSHOT_TIMEOUT_PER_MIB.saturating_mul(mebibytes);
        let mut client = self.client(self.lane)?;
        let mut request = Request::new(parts(vote, file, self.peers.cluster_id(), Arc::clone(&self.workers)));
        request.set_timeout(timeout);
        let sent = tokio::select! {
            closed = cancel => return Err(closed.into()),
            sent = tokio::time::timeout(timeout, client.install_snapshot(request)) => sent,
        };
        let response = match sent {
            Ok(Ok(response)) => response.into_inner(),
            Ok(Err(status)) => return Err(rpc_error(&status).into()),
            Err(_elapsed) => return Err(self.timed_out(RPCTypes::InstallSnapshot, timeout).into()),
        };
        let vote = wire::read_vote(response.vote).map_err(malformed)?;
        Ok(SnapshotResponse::new(vote))
    }
}

/// Returns the messages of a snapshot transfer, read from disk as they are sent. A read error ends the
/// transfer early, and the receiver rejects the truncated snapshot.
fn parts(
    vote: Vote,
    file: SnapshotFile,
    cluster_id: &str,
    workers: Arc<dyn Workers>,
) -> impl Stream<Item = proto::InstallSnapshotRequest> + use<> {
    use proto::install_snapshot_request::Part;
    let start = proto::SnapshotStart {
        vote: Some(wire::vote(&vote)),
        header: Some(wire::snapshot_header(cluster_id, file.meta())),
        file_size_bytes: file.size_bytes(),
    };
    let chunks = stream::unfold((file, 0, workers), |(file, offset, workers)| async move {
        let read = workers.blocking(move || {
            let chunk = file.read_at(offset, CHUNK_BYTES);
            (file, chunk)
        });
        let (file, chunk) = read.await.ok()?;
        let chunk = chunk
            .inspect_err(|error| tracing::error!(%error, "failed to read the snapshot for sending"))
            .ok()?;
        let next = offset + chunk.len() as u64;
        (!chunk.is_empty()).then_some((Part::Chunk(chunk.into()), (file, next, workers)))
    });
    let parts = stream::once(async { Part::Start(start) }).chain(chunks);
    parts.map(|part| proto::InstallSnapshotRequest { part: Some(part) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_identity::Security;
    use tokio::runtime::Handle;
    use tonic::metadata::MetadataValue;

    #[tokio::test]
    async fn refused_connection_is_retried_with_backoff() {
        let peers = Peers::new(
            Handle::current(),
            MetadataValue::from_static("c"),
            1,
            Security::plain(),
            crate::Timing::default(),
        );
        // No server listens on this port.
        let mut client = peers.client(2, "127.0.0.1:1", Lane::Heartbeat).unwrap();
        let status = client.vote(proto::VoteRequest::default()).await.unwrap_err();
        // openraft retries any other error immediately, which would exhaust the host's ephemeral ports.
        assert!(matches!(rpc_error(&status), Error::Unreachable(_)), "{status}");
    }
}
