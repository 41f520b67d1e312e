//! Requests to HTTP/2 and gRPC targets.

use super::replay::Replay;
use super::{Peer, connect, with_connect_timeout};
use crate::Lease;
use crate::body::Source;
use crate::error::Failure;
use crate::headers::Rewriter;
use crate::request::{Request, list_items};
use barque_proxy_api::Protocol;
use h2::Reason;
use http::header::TE;
use http::{HeaderName, HeaderValue, Response, Uri, Version};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::rt::Executor as _;
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::error::Error as _;
use std::io;
use std::sync::Arc;
use tokio::time::Instant;

/// The streams per connection. RFC 9113 recommends that servers allow at least this many.
pub(super) const STREAMS_MAX: usize = 100;
const STREAM_WINDOW_BYTES: u32 = 128 << 10;
/// The connections to one target on which a request is tried.
const ATTEMPTS_MAX: usize = 3;

pub(crate) struct Connection {
    sender: SendRequest<Replay>,
    peer: Option<Arc<dyn Peer>>,
}

impl Connection {
    pub(super) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }
}

/// A response body, which occupies a stream of its connection.
pub(crate) struct Transfer {
    pub(crate) body: Incoming,
    _connection: Arc<Connection>,
}

/// Sends a request. If the target does not process it, or a pooled connection turns out to be closed, it tries another
/// connection where that is safe.
pub(crate) async fn send(
    lease: &Lease,
    request: &mut Request,
    rewriter: Rewriter<'_>,
) -> Result<Response<Source>, Failure> {
    let mut attempts = 0;
    loop {
        let expiry = Instant::now() + rewriter.listener.idle_timeout;
        let (connection, is_reused) = match lease.target.pool.share_http2(expiry) {
            Some(connection) => (connection, true),
            None => (with_connect_timeout(lease, open(lease, expiry)).await?, false),
        };
        let outgoing = translate(lease, request, rewriter).map_err(|_| Failure::MalformedBody)?;
        let body = outgoing.body().clone();
        lease.observe(connection.peer.clone());
        request.is_sent = true;
        attempts += 1;

        let mut error = match connection.sender.clone().try_send_request(outgoing).await {
            Ok(mut response) => {
                body.commit();
                *response.version_mut() = Version::HTTP_11;
                return Ok(response.map(|body| Source::Http2(Transfer { body, _connection: connection })));
            }
            Err(error) => error,
        };
        let is_unsent = error.take_message().is_some();
        let error = error.into_error();
        if error.is_user() {
            return Err(Failure::MalformedBody);
        }

        if let Some(body) = body.rewind().filter(|_| is_unsent || is_unprocessed(&error)) {
            request.body = body;
            request.is_sent = false;
        }

        // After GOAWAY, a connection refuses new streams but stays open for the old ones.
        lease.target.pool.retire_http2(&connection);
        let is_safe = !request.is_sent || attempts == 1 && is_reused && request.is_replayable();
        if !is_safe || attempts == ATTEMPTS_MAX {
            return Err(Failure::Http2(error));
        }
    }
}

/// Returns whether the target has stated that it did not process a stream (RFC 9113, section 8.7).
fn is_unprocessed(error: &hyper::Error) -> bool {
    let cause = error.source().and_then(|source| source.downcast_ref::<h2::Error>());

    // Only the streams above the last one that a GOAWAY names fail with that frame.
    cause.filter(|cause| cause.is_remote()).is_some_and(|cause| match cause.reason() {
        Some(Reason::NO_ERROR) => cause.is_go_away(),
        reason => cause.is_reset() && reason == Some(Reason::REFUSED_STREAM),
    })
}

async fn open(lease: &Lease, expiry: Instant) -> io::Result<Arc<Connection>> {
    let pool = &lease.target.pool;
    let _connecting = pool.http2_connecting.lock().await;
    if let Some(connection) = pool.share_http2(expiry) {
        return Ok(connection);
    }
    let (stream, peer) = connect(lease, true).await?;
    let (sender, driver) = Builder::new(TokioExecutor::new())
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        // With a smaller window, the streams of slow clients would stall those of others.
        .initial_connection_window_size(STREAM_WINDOW_BYTES * STREAMS_MAX as u32)
        .max_send_buf_size(64 << 10)
        .max_header_list_size(32 << 10)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(io::Error::other)?;
    // The task ends when the connection has left the pool and its last stream has ended. Its errors reach the streams.
    TokioExecutor::new().execute(driver);
    let connection = Arc::new(Connection { sender, peer });
    pool.add_http2(&connection, expiry);
    Ok(connection)
}

/// Builds the request to the target, and moves the body into it.
fn translate(
    lease: &Lease,
    request: &mut Request,
    rewriter: Rewriter<'_>,
) -> Result<http::Request<Replay>, http::Error> {
    let uri = Uri::builder()
        .scheme(if lease.settings.config.protocol() == Protocol::Https { "https" } else { "http" })
        .authority(rewriter.host(request).concat())
        .path_and_query(request.target())
        .build()?;
    let mut outgoing = http::Request::new(Replay::new(std::mem::take(&mut request.body)));
    *outgoing.method_mut() = request.head.method.clone();
    *outgoing.uri_mut() = uri;
    *outgoing.version_mut() = Version::HTTP_2;
    let headers = outgoing.headers_mut();
    rewriter.for_each_header(request, |name, value| {
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::from_bytes(value)) {
            headers.append(name, value);
        }
    });
    let mut codings = request.head.headers.get_all(TE).iter().flat_map(|value| list_items(value.as_bytes()));
    if codings.any(|coding| coding.eq_ignore_ascii_case(b"trailers")) {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
    Ok(outgoing)
}
