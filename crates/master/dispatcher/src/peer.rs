//! The RPCs that other masters call on this one.

use crate::config::MESSAGE_BYTES_MAX;
use crate::dispatcher::Dispatcher;
use crate::drill::{self, FaultStream};
use crate::release;
use crate::streams::{self, FrameStream};
use barque_proto::agent::v1::StreamFrame;
use barque_proto::peer::v1::peer_service_server::PeerService;
use barque_proto::peer::v1::{
    CollectUsageRequest, CollectUsageResponse, GetReleaseRequest, GetReleaseResponse, InjectFaultRequest,
    JoinClusterRequest, JoinClusterResponse, ReserveDrillRequest, ReserveDrillResponse,
};
use barque_replica::MembershipError;
use tonic::{Request, Response, Status, Streaming};

impl Dispatcher {
    /// Waits while a drill partitions this master. The gRPC port stays open for clients during a partition, so
    /// calls from other masters are held here.
    async fn until_connected(&self) {
        self.inner.config.security.isolation().until_clear().await;
    }
}

#[tonic::async_trait]
impl PeerService for Dispatcher {
    type RelayStream = FrameStream;
    type InjectFaultStream = FaultStream;

    async fn reserve_drill(
        &self,
        request: Request<ReserveDrillRequest>,
    ) -> Result<Response<ReserveDrillResponse>, Status> {
        Ok(Response::new(drill::report_health(&self.inner, request.into_inner()).await))
    }

    async fn inject_fault(
        &self,
        request: Request<InjectFaultRequest>,
    ) -> Result<Response<FaultStream>, Status> {
        let control = streams::remote_address(&request);
        drill::inject(&self.inner, request.into_inner(), control).map(Response::new)
    }

    async fn collect_usage(
        &self,
        request: Request<CollectUsageRequest>,
    ) -> Result<Response<CollectUsageResponse>, Status> {
        self.until_connected().await;
        let after = crate::liveness_report::instance_id(&request.into_inner().after_instance);
        let (tasks, last) = self.inner.sessions.usage(after, MESSAGE_BYTES_MAX / 2);
        let last_instance = last.map(|id| id.0.to_be_bytes().to_vec().into()).unwrap_or_default();
        Ok(Response::new(CollectUsageResponse { tasks, last_instance }))
    }

    async fn get_release(
        &self,
        request: Request<GetReleaseRequest>,
    ) -> Result<Response<GetReleaseResponse>, Status> {
        self.until_connected().await;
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
        self.until_connected().await;
        streams::relay(&self.inner, request).await.map(Response::new)
    }
}
