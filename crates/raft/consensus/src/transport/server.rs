//! The Raft gRPC service, including snapshot installation.

use super::{CLUSTER_ID, MESSAGE_BYTES_MAX, TO_DIRECTORY, TO_NODE, message};
use crate::config::PAYLOAD_BYTES_MAX;
use crate::core::{Core, Submission};
use crate::follower_read::FollowerRead;
use crate::state_machine::REQUEST_ID_BYTES;
use barque_proto::raft::v1 as proto;
use barque_proto::raft::v1::raft_service_server::{RaftService, RaftServiceServer};
use barque_storage::wire::{self, Malformed};
use barque_storage::{IncomingSnapshot, SnapshotFile};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use openraft::storage::Snapshot;
use std::sync::Arc;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Response, Status, Streaming};

/// The Raft service with its caller check, ready to be added to a tonic server.
pub type RaftServer = InterceptedService<RaftServiceServer<Service>, ClusterInterceptor>;

/// Builds the Raft service for a tonic server.
pub(crate) fn raft_server(core: Arc<Core>) -> RaftServer {
    let interceptor =
        ClusterInterceptor { cluster_id: core.cluster_id.clone(), node_id: core.node_id.into() };
    let server = RaftServiceServer::new(Service { core });
    let server =
        server.max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX);
    InterceptedService::new(server, interceptor)
}

/// Accepts only calls from this cluster that are addressed to this node.
#[derive(Clone)]
pub struct ClusterInterceptor {
    cluster_id: MetadataValue<Ascii>,
    node_id: MetadataValue<Ascii>,
}

impl Interceptor for ClusterInterceptor {
    fn call(&mut self, request: Request<()>) -> Result<Request<()>, Status> {
        let metadata = request.metadata();
        if metadata.get(CLUSTER_ID) != Some(&self.cluster_id) {
            return Err(Status::failed_precondition("the caller does not belong to this cluster"));
        }
        if metadata.get(TO_NODE) != Some(&self.node_id) {
            return Err(Status::failed_precondition(
                "the call is addressed to a different node than the one at this address",
            ));
        }
        Ok(request)
    }
}

/// Handles RPCs from other masters.
pub struct Service {
    core: Arc<Core>,
}

impl Service {
    /// Rejects a call that is addressed to a different data directory than this node's. Returns the directory
    /// ID that the caller expects.
    fn check_directory<T>(&self, request: &Request<T>) -> Result<u64, Status> {
        let expected = request.metadata().get(TO_DIRECTORY).and_then(|id| id.to_str().ok()?.parse().ok());
        let expected = expected.unwrap_or(0);
        if self.core.directory.identity().matches(expected) {
            return Ok(expected);
        }
        self.core.discovery.note_existing_cluster();
        Err(Status::failed_precondition(
            "this master's data directory is not the one in the caller's membership",
        ))
    }

    async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
    ) -> Result<T, Status> {
        self.core.workers.blocking(work).await.flatten().map_err(disk_error)
    }
}

fn malformed(error: Malformed) -> Status {
    Status::invalid_argument(error.to_string())
}

fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("this node has stopped: {error}"))
}

fn disk_error(error: std::io::Error) -> Status {
    Status::internal(format!("failed to store the snapshot: {error}"))
}

fn not_leader(leader_id: Option<u64>) -> proto::NotLeader {
    proto::NotLeader { leader_id }
}

#[tonic::async_trait]
impl RaftService for Service {
    type AppendStream = BoxStream<'static, Result<proto::AppendResponse, Status>>;

    async fn append(
        &self,
        request: Request<Streaming<proto::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let expected = self.check_directory(&request)?;
        let core = Arc::clone(&self.core);
        // The stream ends if it fails, carries a malformed request, or the directory ID changes. The leader
        // then opens a new one.
        let requests = tokio_stream::StreamExt::map_while(request.into_inner(), move |request| {
            message::read_append_request(
                request.ok().filter(|_| core.directory.identity().matches(expected))?,
            )
            .inspect_err(|error| tracing::error!(%error, "rejecting malformed entries"))
            .ok()
        });
        let core = Arc::clone(&self.core);
        let responses = self.core.raft.stream_append(requests).inspect(move |response| {
            if matches!(response, Ok(Ok(_))) {
                *core.leader_seen_at.lock() = Some(tokio::time::Instant::now());
            }
        });
        let responses = responses.map(|response| response.map(message::append_response).map_err(stopped));
        Ok(Response::new(responses.boxed()))
    }

    async fn vote(
        &self,
        request: Request<proto::VoteRequest>,
    ) -> Result<Response<proto::VoteResponse>, Status> {
        self.check_directory(&request)?;
        let request = request.into_inner();
        let pre_vote = request.pre_vote;
        let request = message::read_vote_request(request).map_err(malformed)?;
        self.core.peers.leases.wait_before_vote(request.leadership_transfer).await;
        let raft = &self.core.raft;
        let response = if pre_vote { raft.pre_vote(request).await } else { raft.vote(request).await };
        Ok(Response::new(message::vote_response(&response.map_err(stopped)?)))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<proto::InstallSnapshotRequest>>,
    ) -> Result<Response<proto::InstallSnapshotResponse>, Status> {
        use proto::install_snapshot_request::Part;
        self.check_directory(&request)?;
        let mut parts = request.into_inner();
        let Some(Part::Start(start)) = parts.message().await?.and_then(|message| message.part) else {
            return Err(Status::invalid_argument("a snapshot stream must begin with a start message"));
        };
        let vote = wire::read_vote(start.vote).map_err(malformed)?;
        let announced = wire::read_snapshot_meta(start.header.unwrap_or_default()).map_err(malformed)?;
        let snapshots = self.core.snapshots.upgrade().ok_or_else(|| stopped("it is shutting down"))?;
        let mut incoming = snapshots.receive(start.file_size_bytes).map_err(disk_error)?;
        while let Some(message) = parts.message().await? {
            let Some(Part::Chunk(chunk)) = message.part else {
                return Err(Status::invalid_argument("expected a snapshot chunk"));
            };
            incoming = self.run_blocking(move || write(incoming, &chunk)).await?;
        }
        let file: SnapshotFile = self.run_blocking(move || incoming.finish()).await?;
        if *file.meta() != announced {
            return Err(Status::invalid_argument("the snapshot does not match the announced metadata"));
        }
        let snapshot = Snapshot { meta: announced, snapshot: file };
        let installed = self.core.raft.install_full_snapshot(vote, snapshot).await.map_err(stopped)?;
        Ok(Response::new(proto::InstallSnapshotResponse { vote: Some(wire::vote(&installed.vote)) }))
    }

    async fn transfer_leader(
        &self,
        request: Request<proto::TransferLeaderRequest>,
    ) -> Result<Response<proto::TransferLeaderResponse>, Status> {
        self.check_directory(&request)?;
        let request = message::read_transfer_request(request.into_inner()).map_err(malformed)?;
        let response = self.core.raft.handle_transfer_leader(request).await.map_err(stopped)?;
        Ok(Response::new(message::transfer_response(response)))
    }

    async fn propose(
        &self,
        request: Request<proto::ProposeRequest>,
    ) -> Result<Response<proto::ProposeResponse>, Status> {
        use proto::propose_response::Result as Reply;
        let proto::ProposeRequest { commands, expected } = request.into_inner();
        let expected = wire::read_leadership(expected).map_err(malformed)?;
        let sizes = REQUEST_ID_BYTES..=REQUEST_ID_BYTES + PAYLOAD_BYTES_MAX;
        if commands.is_empty() || !commands.iter().all(|command| sizes.contains(&command.len())) {
            return Err(Status::invalid_argument(
                "a command must consist of a request ID and a payload of at most 1 MiB",
            ));
        }
        let response = match self.core.submit_forwarded(commands, expected).await {
            Submission::Accepted => Reply::Appended(proto::Empty {}),
            Submission::Rejected(leader) => Reply::NotLeader(not_leader(leader)),
            Submission::Unknown => Reply::Unknown(proto::Empty {}),
        };
        Ok(Response::new(proto::ProposeResponse { result: Some(response) }))
    }

    async fn read_index(
        &self,
        request: Request<proto::ReadIndexRequest>,
    ) -> Result<Response<proto::ReadIndexResponse>, Status> {
        use proto::read_index_response::Result as Reply;
        let proto::ReadIndexRequest { node_id, followed_leader, accepts_lease } = request.into_inner();
        let mut confirmed = if accepts_lease { self.core.read_index_by_lease().await } else { None };
        if confirmed.is_none()
            && let Ok(follows) = wire::read_leadership(followed_leader)
        {
            confirmed = self.core.read_index_for(FollowerRead { node_id, follows }).await;
        }
        if let Some(log_id) = confirmed {
            let result = Some(Reply::ReadLogId(wire::log_id(&log_id)));
            return Ok(Response::new(proto::ReadIndexResponse { result }));
        }
        let response = match self.core.read_index().await.map_err(stopped)? {
            Ok(log_id) => Reply::ReadLogId(wire::log_id(&log_id)),
            Err(leader) => Reply::NotLeader(not_leader(leader)),
        };
        Ok(Response::new(proto::ReadIndexResponse { result: Some(response) }))
    }

    async fn probe(
        &self,
        request: Request<proto::ProbeRequest>,
    ) -> Result<Response<proto::ProbeResponse>, Status> {
        Ok(Response::new(self.core.handle_probe(request.into_inner()).await?))
    }

    async fn send_to_leader(
        &self,
        request: Request<proto::SendToLeaderRequest>,
    ) -> Result<Response<proto::SendToLeaderResponse>, Status> {
        let core = Arc::clone(&self.core);
        let message = request.into_inner().message;
        let handling = self
            .core
            .handler_runtime
            .spawn(async move { core.message_handler.get().map(|handler| handler(message)) });
        let response = handling.await.map_err(stopped)?;
        let response = response.ok_or_else(|| Status::unavailable("no message handler is registered yet"))?;
        Ok(Response::new(proto::SendToLeaderResponse { response }))
    }

    async fn ping(
        &self,
        request: Request<proto::PingRequest>,
    ) -> Result<Response<proto::PingResponse>, Status> {
        Ok(Response::new(crate::health::probe_response(&self.core, request.get_ref().node_id)))
    }

    async fn change_members(
        &self,
        request: Request<proto::ChangeMembersRequest>,
    ) -> Result<Response<proto::ChangeMembersResponse>, Status> {
        use proto::change_members_response::Result as Reply;
        let change = request
            .into_inner()
            .change
            .ok_or_else(|| Status::invalid_argument("the request contains no change"))?;
        let response = match self.core.change_members(change).await {
            Ok(()) => Reply::Done(proto::Empty {}),
            Err(crate::core::ChangeFailure::NotLeader(leader)) => Reply::NotLeader(not_leader(leader)),
            Err(crate::core::ChangeFailure::Rejected(reason)) => Reply::Rejected(reason),
        };
        Ok(Response::new(proto::ChangeMembersResponse { result: Some(response) }))
    }
}

fn write(mut incoming: IncomingSnapshot, chunk: &[u8]) -> std::io::Result<IncomingSnapshot> {
    incoming.write(chunk)?;
    Ok(incoming)
}
