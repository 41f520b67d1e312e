//! Passes the calls of AWS clients on to the master that holds the agent's session: a container may have no other way to one.
//!
//! What is passed on is what the client signed, so the master answers it as any other call; the agent adds nothing of its own.
//! Containers may leave large answers unread. So their calls have a connection apart from the session's, and none on it waits for another.

use super::state::OpenDoor;
use crate::session_view::Way;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::uri::PathAndQuery;
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use barque_identity::gate::AWS_PATH;
use std::sync::Arc;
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

/// What is on its way for one call, in bytes, while nobody reads it.
const UNREAD_BYTES_MAX: u32 = 64 * 1024;
/// The largest window that HTTP/2 knows: that of the connection never stops a call.
const WINDOW_BYTES_MAX: u32 = i32::MAX.unsigned_abs();

/// Connects to a master for the calls of containers, once there is one.
pub(crate) fn connect_for_calls(master: &Way) -> Channel {
    let endpoint = master.endpoint.clone().initial_stream_window_size(UNREAD_BYTES_MAX);
    master.security.connect_lazy(&endpoint.initial_connection_window_size(WINDOW_BYTES_MAX))
}

/// Whatever has no other meaning here and is signed.
pub(super) async fn call(State(door): State<Arc<OpenDoor>>, request: Request) -> Response {
    if !request.headers().contains_key(header::AUTHORIZATION) {
        return (StatusCode::NOT_FOUND, "there is nothing of this name\n").into_response();
    }
    if let Err(refusal) = door.rates.admit(None, door.endpoint.rate) {
        return refusal;
    }
    // Clients of AWS try again after this answer.
    let unavailable = |why: String| (StatusCode::SERVICE_UNAVAILABLE, why).into_response();
    let Some(master) = door.endpoint.master.borrow().clone() else {
        return unavailable("the agent hears no master\n".to_owned());
    };
    pass_on(master.calls, request).await.unwrap_or_else(|error| unavailable(error.to_string()))
}

async fn pass_on(master: Channel, request: Request) -> Result<Response, RelayError> {
    let (mut parts, body) = request.into_parts();
    let path = parts.uri.path_and_query().map_or("/", PathAndQuery::as_str);
    parts.uri = format!("{AWS_PATH}{path}").parse::<Uri>()?;
    let request = Request::from_parts(parts, tonic::body::Body::new(body));
    let answer = master.oneshot(request).await?;
    Ok(answer.map(Body::new))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::Router;
    use barque_identity::Security;
    use std::time::Duration;
    use tokio::net::TcpListener;
    use tonic::transport::Endpoint;

    const ANSWER_BYTES: usize = 1 << 20;

    #[tokio::test]
    async fn answers_that_nobody_reads_keep_no_other_call_waiting() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = Endpoint::from_shared(format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let answer = || async { vec![0_u8; ANSWER_BYTES] };
        let server = tokio::spawn(axum::serve(listener, Router::new().fallback(answer)).into_future());
        // As the connection of a session is.
        let endpoint = endpoint.initial_stream_window_size(1 << 20).initial_connection_window_size(2 << 20);
        let master = connect_for_calls(&Way { security: Security::plain(), endpoint });
        let ask = async || pass_on(master.clone(), Request::new(Body::empty())).await.unwrap();
        let mut unread = Vec::new();
        for _ in 0..50 {
            unread.push(ask().await);
        }
        let read = async { axum::body::to_bytes(ask().await.into_body(), ANSWER_BYTES).await };
        let read = tokio::time::timeout(Duration::from_secs(30), read).await.expect("it is answered");
        assert_eq!(read.unwrap().len(), ANSWER_BYTES);
        server.abort();
    }
}
