//! openraft's network on gRPC.

use super::client::{Lane, PeerClient, Peers};
use super::routes::RollbackCheck;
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

/// A snapshot takes no longer than this, and this much longer for each MiB.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(30);
const SNAPSHOT_TIMEOUT_PER_MIB: Duration = Duration::from_millis(500);

/// Makes clients for openraft.
pub(crate) struct Network {
    pub(crate) peers: Arc<Peers>,
    pub(crate) node_id: u64,
    pub(crate) workers: Arc<dyn Workers>,
}

/// The way to one member, on one lane.
pub(crate) struct Connection {
    peers: Arc<Peers>,
    node_id: u64,
    target: u64,
    addr: String,
    lane: Lane,
    workers: Arc<dyn Workers>,
    /// Where the last heartbeat went and was answered.
    beats: Option<Beats>,
}

/// A stream for one heartbeat after the other: to open one for each would cost more than all else about them.
struct Beats {
    requests: mpsc::Sender<proto::AppendRequest>,
    answers: Streaming<proto::AppendResponse>,
}

impl Beats {
    /// The answer to a heartbeat; `None` if the stream has ended.
    async fn ask(&mut self, beat: proto::AppendRequest) -> Option<Result<proto::AppendResponse, Status>> {
        self.requests.send(beat).await.ok()?;
        self.answers.next().await
    }
}

impl Network {
    fn connection(&self, target: u64, node: &Node, lane: Lane) -> Connection {
        let (peers, workers) = (Arc::clone(&self.peers), Arc::clone(&self.workers));
        let addr = node.raft_addr.clone();
        Connection { peers, node_id: self.node_id, target, addr, lane, workers, beats: None }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &Node) -> Connection {
        self.connection(target, node, Lane::Log)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Node) -> Connection {
        self.connection(target, node, Lane::Beat)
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

    /// Sends a heartbeat and waits for its answer. Where that does not come, or is bad news, the stream is not used again.
    async fn beat(
        &mut self,
        beat: AppendEntriesRequest<TypeConfig>,
    ) -> Result<StreamAppendResult<TypeConfig>, Error> {
        let beat = message::append_request(&beat);
        // The last one may have ended long ago, with its connection.
        let known = match self.beats.take() {
            Some(mut beats) => {
                beats.ask(beat.clone()).await.and_then(Result::ok).map(|answer| (beats, answer))
            }
            None => None,
        };
        let (beats, answer) = match known {
            Some(answered) => answered,
            None => {
                let (requests, receiver) = mpsc::channel(1);
                // It goes along with the question for a stream: a busy master would have to be waited for twice.
                let _ = requests.try_send(beat);
                let mut client = self.client(self.lane)?;
                let opened = client.append(ReceiverStream::new(receiver)).await;
                let mut answers = opened.map_err(|status| failed(&status))?.into_inner();
                let ended = || Err(Status::unavailable("the stream of heartbeats has ended"));
                let answer = answers.next().await.unwrap_or_else(ended);
                (Beats { requests, answers }, answer.map_err(|status| failed(&status))?)
            }
        };
        let result = message::read_append_response(answer).map_err(malformed)?;
        if result.is_ok() {
            self.beats = Some(beats);
        }
        Ok(result)
    }

    /// One question, one answer, within a bound.
    async fn call<T>(
        &self,
        action: RPCTypes,
        option: &RPCOption,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, Error> {
        let timeout = option.hard_ttl();
        match tokio::time::timeout(timeout, call).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => Err(failed(&status)),
            Err(_elapsed) => Err(self.timed_out(action, timeout)),
        }
    }
}

/// A node that cannot be reached, or refuses, is tried again after a pause; anything else at once.
fn failed(status: &Status) -> Error {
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
            // It comes after the pause that openraft makes for a node that could not be reached: whoever calls before it has come
            // tries again and again without any.
            let Some(first) = input.next().await else { return Ok(stream::empty().boxed()) };
            if self.peers.is_muted() {
                return Err(failed(&Status::unavailable("this leader is stepping aside")));
            }
            let check = RollbackCheck::begin(Arc::clone(&self.peers), self.target, first.vote.leader_id);
            if self.lane == Lane::Beat {
                let result = check.heartbeat(self.beat(first).await?)?;
                return Ok(stream::once(future::ready(Ok(result))).boxed());
            }
            let (peers, timeout) = (Arc::clone(&self.peers), self.peers.timing.call_timeout());
            let input = input.take_while(move |_| future::ready(!peers.is_muted()));
            let requests = stream::once(future::ready(first)).chain(input);
            let requests = requests.map(|request| message::append_request(&request));
            let mut client = self.client(self.lane)?;
            let answers = match tokio::time::timeout(timeout, client.append(requests)).await {
                Ok(Ok(response)) => response.into_inner(),
                Ok(Err(status)) => return Err(failed(&status)),
                Err(_elapsed) => return Err(self.timed_out(RPCTypes::AppendEntries, timeout)),
            };
            // A peer that falls silent is found by the keepalive of the connection, which then ends the stream.
            let results = answers.map(move |answer| match answer {
                Ok(answer) => check.entries(message::read_append_response(answer).map_err(malformed)?),
                Err(status) => Err(failed(&status)),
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
        let mut client = self.client(Lane::Beat)?;
        let call = client.vote(message::vote_request(&request, false));
        let response = self.call(RPCTypes::Vote, &option, call).await?;
        message::read_vote_response(response).map_err(malformed)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Error> {
        let mut client = self.client(Lane::Beat)?;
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
        let mut client = self.client(Lane::Beat)?;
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
            Ok(Err(status)) => return Err(failed(&status).into()),
            Err(_elapsed) => return Err(self.timed_out(RPCTypes::InstallSnapshot, timeout).into()),
        };
        let vote = wire::read_vote(response.vote).map_err(malformed)?;
        Ok(SnapshotResponse::new(vote))
    }
}

/// The messages of a snapshot transfer, read from disk as they are sent. A read error ends the transfer early, and the
/// receiver refuses what is short.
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
        let chunk =
            chunk.inspect_err(|error| tracing::error!(%error, "cannot read the snapshot to send")).ok()?;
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
    async fn who_refuses_a_connection_is_asked_again_after_a_pause() {
        let peers = Peers::new(
            Handle::current(),
            MetadataValue::from_static("c"),
            1,
            Security::plain(),
            crate::Timing::default(),
        );
        // Nobody listens there.
        let mut client = peers.client(2, "127.0.0.1:1", Lane::Beat).unwrap();
        let refusal = client.vote(proto::VoteRequest::default()).await.unwrap_err();
        // After every other error openraft tries again at once, which uses up all ports of the machine.
        assert!(matches!(failed(&refusal), Error::Unreachable(_)), "{refusal}");
    }
}
