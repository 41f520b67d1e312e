//! The three ports of a master.

use super::ServerConfig;
use crate::error::Error;
use barque_identity::Connection;
use barque_identity::gate::GateLayer;
use futures::Stream;
use std::io;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;

/// How far apart pings on a client's connection are. They only clear away what dead clients leave: that an agent is gone, its missing
/// heartbeats say much sooner.
const KEEPALIVE: Duration = Duration::from_secs(10);
/// How long the answer may take. A busy machine is no dead one.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(20);
/// Calls under way on one connection at most. Clients are told, and wait with more by themselves.
const CALLS_PER_CONNECTION_MAX: u32 = 1024;

/// Bound ports.
pub(super) struct Ports {
    pub(super) raft: std::net::TcpListener,
    pub(super) grpc: TcpListener,
    pub(super) aws: TcpListener,
}

impl Ports {
    pub(super) async fn bind(config: &ServerConfig) -> Result<Self, Error> {
        let [raft, grpc, aws] = config.bound_addresses();
        // Concurrently, because each may wait for a slow name server.
        let (raft, grpc, aws) = tokio::join!(bind("Raft", &raft), bind("gRPC", &grpc), bind("AWS", &aws));
        Ok(Self { raft: raft?.into_std()?, grpc: grpc?, aws: aws? })
    }
}

async fn bind(what: &str, address: &str) -> Result<TcpListener, Error> {
    TcpListener::bind(address)
        .await
        .map_err(|error| format!("cannot listen on the {what} address {address}: {error}").into())
}

/// Serves gRPC until `stop`; calls under way may end, streams are cut by what serves them.
pub(super) async fn serve_grpc(
    gate: GateLayer,
    routes: Routes,
    incoming: impl Stream<Item = io::Result<Connection>>,
    stop: CancellationToken,
) -> Result<(), tonic::transport::Error> {
    Server::builder()
        .layer(gate)
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .max_concurrent_streams(CALLS_PER_CONNECTION_MAX)
        .add_routes(routes)
        .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
        .await
}
