//! A loopback listener that forwards the runtime's registry reads to the master that holds the session.
//!
//! The relay adds no credentials, so a local process gains nothing that its own login does not allow. When the
//! master fails, new requests wait for the next session, and transfers are aborted so that the runtime resumes them.

use crate::session_view::Connections;
use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::uri::PathAndQuery;
use axum::http::{HeaderMap, HeaderName, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use barque_identity::authorization::AWS_PATH;
use barque_outbound::RELAY_HOST as HOST;
use futures::StreamExt;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

/// How long a request is retried. It covers an election and a change of master, and ends before the runtimes'
/// own timeouts.
const RETRY_TIMEOUT: Duration = Duration::from_secs(45);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const FORWARDED_HEADERS: [HeaderName; 3] = [header::AUTHORIZATION, header::ACCEPT, header::RANGE];

/// A request did not reach the registry.
#[derive(Debug, thiserror::Error)]
pub(super) enum RelayError {
    #[error("failed to listen on {HOST}: {0}")]
    Listen(#[from] std::io::Error),
    #[error("invalid request path: {0}")]
    Uri(#[from] axum::http::uri::InvalidUri),
    #[error("failed to send the request to a master: {0}")]
    Transport(#[from] tonic::transport::Error),
    #[error("the master rejected the agent's request")]
    Rejected,
    #[error("the agent is not connected to a master")]
    Disconnected,
}

/// Returns whether a registry host is that of a relay, of this process or an earlier one.
pub(super) fn is_relay(host: &str) -> bool {
    host.split(':').next() == Some(HOST)
}

/// A listening relay, which stops on drop.
pub(super) struct Relay {
    pub(super) address: SocketAddr,
    _server: JoinSet<std::io::Result<()>>,
}

impl Relay {
    pub(super) async fn start(upstream: Upstream, stop: CancellationToken) -> Result<Self, RelayError> {
        let listener = TcpListener::bind((HOST, 0)).await?;
        let address = listener.local_addr()?;
        let router = Router::new().route("/v2/", get(forward)).route("/v2/{*path}", get(forward));
        let mut server = JoinSet::new();
        let serve = axum::serve(listener, router.with_state(upstream));
        server.spawn(serve.with_graceful_shutdown(stop.cancelled_owned()).into_future());
        Ok(Self { address, _server: server })
    }
}

/// Forwards a read whose path begins with `/v2/`.
pub(crate) async fn forward(
    State(upstream): State<Upstream>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    if !headers.contains_key(header::AUTHORIZATION) {
        return (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, "Basic realm=\"barque\"")])
            .into_response();
    }
    let response =
        upstream.send(&method, uri.path_and_query().map_or("", PathAndQuery::as_str), &headers).await;
    response.unwrap_or_else(|error| (StatusCode::SERVICE_UNAVAILABLE, error.to_string()).into_response())
}

/// The registry of the current master.
#[derive(Clone)]
pub(crate) struct Upstream(pub(crate) watch::Receiver<Option<Connections>>);

impl Upstream {
    /// Sends a request without a body, and retries it while the registry is unavailable.
    pub(super) async fn send(
        &self,
        method: &Method,
        path: &str,
        headers: &HeaderMap,
    ) -> Result<Response, RelayError> {
        let uri = format!("{AWS_PATH}{path}").parse::<Uri>()?;
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            let mut request = Request::new(tonic::body::Body::empty());
            (*request.method_mut(), *request.uri_mut()) = (method.clone(), uri.clone());
            for (name, value) in headers.iter().filter(|(name, _)| FORWARDED_HEADERS.contains(name)) {
                request.headers_mut().append(name, value.clone());
            }
            let result = self.clone().attempt(request, deadline).await;
            let is_final = result.as_ref().is_ok_and(|response| {
                !matches!(response.status(), StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS)
            });
            if is_final || Instant::now() >= deadline {
                return result;
            }
            drop(result);
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Sends a request once. The request and its response fail as soon as the session ends, because a partitioned
    /// master closes no connection.
    async fn attempt(
        self,
        request: Request<tonic::body::Body>,
        deadline: Instant,
    ) -> Result<Response, RelayError> {
        let Self(mut connections) = self;
        let connected =
            async { connections.wait_for(Option::is_some).await.ok()?.as_ref().map(Connections::pulls) };
        let channel = tokio::time::timeout_at(deadline, connected).await.ok().flatten();
        let channel = channel.ok_or(RelayError::Disconnected)?;
        let response = tokio::select! {
            response = channel.oneshot(request) => response?,
            _ = connections.changed() => return Err(RelayError::Disconnected),
        };
        // gRPC reports its errors with the HTTP status 200.
        if response.headers().contains_key("grpc-status") {
            return Err(RelayError::Rejected);
        }
        Ok(response.map(|body| {
            let state = (Body::new(body).into_data_stream(), connections);
            Body::from_stream(futures::stream::try_unfold(state, |(mut data, mut connections)| async move {
                let chunk = tokio::select! {
                    chunk = data.next() => chunk,
                    _ = connections.changed() => Some(Err(axum::Error::new(RelayError::Disconnected))),
                };
                chunk.transpose().map(|chunk| chunk.map(|chunk| (chunk, (data, connections))))
            }))
        }))
    }
}
