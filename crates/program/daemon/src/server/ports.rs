//! Binds a master's Raft, gRPC and AWS ports, and serves gRPC.

use super::ServerConfig;
use crate::error::Error;
use barque_identity::Connection;
use barque_identity::authorization::AuthorizationLayer;
use futures::Stream;
use std::io;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tonic::service::{Interceptor, InterceptorLayer, Routes};
use tonic::transport::Server;

/// Interval between HTTP/2 pings. They only clean up dead client connections; heartbeats detect a lost agent
/// much sooner.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// Ping timeout. Generous, so that an overloaded client is not treated as dead.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of concurrent streams per connection. The limit is advertised, and clients queue further
/// calls.
const CALLS_PER_CONNECTION_MAX: u32 = 1024;

/// The bound listeners.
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

async fn bind(protocol: &str, address: &str) -> Result<TcpListener, Error> {
    TcpListener::bind(address)
        .await
        .map_err(|error| format!("failed to listen on the {protocol} address {address}: {error}").into())
}

/// Serves gRPC until `stop` is cancelled. In-flight calls may complete; streams are closed by their handlers.
/// `observer` sees each call.
pub(super) async fn serve_grpc(
    authorization: AuthorizationLayer,
    observer: impl Interceptor + Clone + Send + Sync + 'static,
    routes: Routes,
    incoming: impl Stream<Item = io::Result<Connection>>,
    stop: CancellationToken,
) -> Result<(), tonic::transport::Error> {
    Server::builder()
        .layer(InterceptorLayer::new(observer))
        .layer(barque_control::TelemetryLayer)
        .layer(authorization)
        .layer(barque_control::IntakeLayer::default())
        .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .max_concurrent_streams(CALLS_PER_CONNECTION_MAX)
        .add_routes(routes)
        .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
        .await
}
