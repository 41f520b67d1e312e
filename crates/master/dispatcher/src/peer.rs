//! The RPCs that other masters call on this one.

use crate::config::MESSAGE_BYTES_MAX;
use crate::dispatcher::Dispatcher;
use crate::release;
use crate::streams::{self, FrameStream};
use barque_proto::agent::v1::StreamFrame;
use barque_proto::peer::v1::peer_service_server::PeerService;
use barque_proto::peer::v1::{
    CollectUsageRequest, CollectUsageResponse, GetReleaseRequest, GetReleaseResponse, JoinClusterRequest,
    JoinClusterResponse,
};
use barque_replica::MembershipError;
use tonic::{Request, Response, Status, Streaming};

#[tonic::async_trait]
impl PeerService for Dispatcher {
    type RelayStream = FrameStream;

    async fn collect_usage(
        &self,
        request: Request<CollectUsageRequest>,
    ) -> Result<Response<CollectUsageResponse>, Status> {
        let after = crate::liveness_report::instance_id(&request.into_inner().after_instance);
        let (tasks, last) = self.inner.sessions.usage(after, MESSAGE_BYTES_MAX / 2);
        let last_instance = last.map(|id| id.0.to_be_bytes().to_vec().into()).unwrap_or_default();
        Ok(Response::new(CollectUsageResponse { tasks, last_instance }))
    }

    async fn get_release(
        &self,
        request: Request<GetReleaseRequest>,
    ) -> Result<Response<GetReleaseResponse>, Status> {
        let release_info = release::local(&self.inner, request.into_inner().with_digest).await;
        release_info
            .map(Response::new)
            .map_err(|error| Status::internal(format!("failed to read the binary: {error}")))
    }

    async fn join_cluster(
        &self,
        request: Request<JoinClusterRequest>,
    ) -> Result<Response<JoinClusterResponse>, Status> {
        let JoinClusterRequest { node_id, node } = request.into_inner();
        let node = node.ok_or_else(|| Status::invalid_argument("node is missing"))?;
        self.inner.replica.join(node_id, node).await.map_err(|error| match error {
            MembershipError::Rejected(reason) => Status::failed_precondition(reason),
            MembershipError::NoLeader | MembershipError::Halted(_) => Status::unavailable(error.to_string()),
        })?;
        Ok(Response::new(JoinClusterResponse {}))
    }

    async fn relay(&self, request: Request<Streaming<StreamFrame>>) -> Result<Response<FrameStream>, Status> {
        streams::relay(&self.inner, request.into_inner()).await.map(Response::new)
    }
}
