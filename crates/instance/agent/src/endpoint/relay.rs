//! Forwards the requests of AWS and gRPC clients to the master that holds the agent's session, because a container may
//! have no other route to a master.
//!
//! The request is forwarded as the client signed it and the agent adds nothing, so the master authorizes it
//! like any other request. Containers may leave large responses unread, so these requests use a separate
//! connection from the session, with flow control set so that no request blocks another.

use super::state::ActiveListener;
use crate::session_view::MasterConnector;
use axum::body::Body;
use axum::extract::Request;
use axum::http::uri::PathAndQuery;
use axum::http::{HeaderName, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use barque_identity::authorization::{AWS_PATH, has_token};
use futures::StreamExt;
use http_body::Frame;
use http_body_util::{BodyStream, StreamBody};
use std::convert::Infallible;
use std::sync::Arc;
use tonic::Status;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tower::ServiceExt;

/// A request could not be forwarded to a master.
#[derive(Debug, thiserror::Error)]
enum RelayError {
    #[error("invalid request path: {0}")]
    Uri(#[from] axum::http::uri::InvalidUri),
    #[error("failed to forward the request to a master: {0}")]
    Transport(#[from] tonic::transport::Error),
}

/// Maximum unread response data in flight for one request, in bytes.
const UNREAD_BYTES_MAX: u32 = 64 * 1024;
/// The largest HTTP/2 window, so that connection-level flow control never blocks a request.
const WINDOW_BYTES_MAX: u32 = i32::MAX.unsigned_abs();

/// The one RPC that needs no token. Clients call it before they use a connection.
const HEALTH_PATH: &str = "/grpc.health.v1.Health/Check";
/// A gRPC message without fields, with its prefix.
const EMPTY_MESSAGE: &[u8] = &[0; 5];
/// The headers of a gRPC call that are forwarded.
const GRPC_HEADERS: [&str; 6] =
    ["authorization", "content-type", "grpc-timeout", "te", "traceparent", "user-agent"];
/// Maximum number of concurrent gRPC calls of one listener. All listeners share the 1,024 streams of one connection.
pub(super) const GRPC_CALLS_MAX: usize = 64;

/// Creates a lazily connected channel to a master for requests from containers.
pub(crate) fn connect_for_calls(master: &MasterConnector) -> Channel {
    let endpoint = master.endpoint.clone().initial_stream_window_size(UNREAD_BYTES_MAX);
    master.security.connect_lazy(&endpoint.initial_connection_window_size(WINDOW_BYTES_MAX))
}

/// Forwards a signed request that matches no other route.
pub(super) async fn call(listener: &ActiveListener, request: Request) -> Response {
    let content_type = request.headers().get(header::CONTENT_TYPE);
    if content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc")) {
        return call_grpc(listener, request).await.unwrap_or_else(Status::into_http);
    }

    if !request.headers().contains_key(header::AUTHORIZATION) {
        return (StatusCode::NOT_FOUND, "404 page not found\n").into_response();
    }
    if let Err(rejection) = listener.rate_limiter.admit(None, listener.endpoint.rate) {
        return rejection;
    }
    send(listener, request).await
}

/// Forwards a request of an AWS client that has been admitted.
pub(super) async fn send(listener: &ActiveListener, request: Request) -> Response {
    // AWS clients retry on this status.
    let unavailable = |message: String| (StatusCode::SERVICE_UNAVAILABLE, message).into_response();
    let Some(master) = listener.endpoint.master.borrow().clone() else {
        return unavailable("the agent is not connected to a master\n".to_owned());
    };
    forward(master.calls, request).await.unwrap_or_else(|error| unavailable(error.to_string()))
}

async fn call_grpc(listener: &ActiveListener, request: Request) -> Result<Response, Status> {
    let request = sanitize(request)?;
    listener
        .rate_limiter
        .admit(None, listener.endpoint.rate)
        .map_err(|_| unsent("the task has reached the agent's request limit"))?;
    let permit = Arc::clone(&listener.grpc_calls).try_acquire_owned();
    let permit = permit.map_err(|_| unsent("the task has too many concurrent calls"))?;

    let master = listener.endpoint.master.borrow().clone();
    let master = master.ok_or_else(|| unsent("the agent is not connected to a master"))?;
    let response = master.grpc_calls().oneshot(request.map(tonic::body::Body::new)).await;
    let response = response.map_err(|error| Status::unavailable(RelayError::from(error).to_string()))?;

    // A status without messages must end the stream with its headers.
    if response.headers().contains_key(Status::GRPC_STATUS) {
        return Ok(response.map(|_| Body::empty()));
    }
    let forward = move |frame| {
        let _held_until_the_end = &permit;
        frame_or_status(frame)
    };
    Ok(response.map(|body| Body::new(StreamBody::new(BodyStream::new(body).map(forward)))))
}

/// Returns a request that a master cannot take for the agent's own.
fn sanitize(request: Request) -> Result<Request, Status> {
    let (mut parts, body) = request.into_parts();

    // HTTP/2 drops the headers that `Connection` names, which could be the token.
    let headers = GRPC_HEADERS
        .into_iter()
        .filter_map(|name| Some((HeaderName::from_static(name), parts.headers.get(name)?.clone())));
    parts.headers = headers.collect();

    // The master would charge a body that never ends to the agent.
    if parts.uri.path() == HEALTH_PATH {
        return Ok(Request::from_parts(parts, Body::from(EMPTY_MESSAGE)));
    }

    let request = Request::from_parts(parts, body);
    if has_token(&request) {
        Ok(request)
    } else {
        Err(Status::unauthenticated("the agent forwards only calls of barque.control.v1 that have a token"))
    }
}

/// Returns the status of a call that has not reached a master, and that a client can therefore always repeat.
fn unsent(cause: &str) -> Status {
    let mut status = Status::unavailable(format!("{cause}; retry later"));
    status.metadata_mut().insert("barque-unsent", MetadataValue::from_static("true"));
    status
}

/// Turns the loss of the master into the status that makes clients retry, instead of a reset of the stream.
fn frame_or_status<D>(frame: Result<Frame<D>, Status>) -> Result<Frame<D>, Infallible> {
    Ok(frame.unwrap_or_else(|error| {
        let status = Status::unavailable(format!("the agent lost its master: {}", error.message()));
        Frame::trailers(status.into_http::<()>().into_parts().0.headers)
    }))
}

async fn forward(master: Channel, request: Request) -> Result<Response, RelayError> {
    let (mut parts, body) = request.into_parts();
    let path = parts.uri.path_and_query().map_or("/", PathAndQuery::as_str);
    parts.uri = format!("{AWS_PATH}{path}").parse::<Uri>()?;
    let request = Request::from_parts(parts, tonic::body::Body::new(body));
    let response = master.oneshot(request).await?;
    Ok(response.map(Body::new))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::Router;
    use barque_identity::Security;
    use std::time::Duration;
    use tokio::net::TcpListener;
    use tonic::transport::Endpoint;

    const RESPONSE_BYTES: usize = 1 << 20;

    #[tokio::test]
    async fn unread_responses_do_not_block_other_requests() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = Endpoint::from_shared(format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let response = || async { vec![0_u8; RESPONSE_BYTES] };
        let server = tokio::spawn(axum::serve(listener, Router::new().fallback(response)).into_future());
        // Use the same window sizes as a session connection.
        let endpoint = endpoint.initial_stream_window_size(1 << 20).initial_connection_window_size(2 << 20);
        let master = connect_for_calls(&MasterConnector { security: Security::plain(), endpoint });
        let send_request = async || forward(master.clone(), Request::new(Body::empty())).await.unwrap();
        let mut unread = Vec::new();
        for _ in 0..50 {
            unread.push(send_request().await);
        }
        let read = async { axum::body::to_bytes(send_request().await.into_body(), RESPONSE_BYTES).await };
        let read =
            tokio::time::timeout(Duration::from_secs(30), read).await.expect("the response should arrive");
        assert_eq!(read.unwrap().len(), RESPONSE_BYTES);
        server.abort();
    }
}
