//! Serves a client's connection.

mod activity;
mod client;
pub(crate) mod framing;
mod handler;
mod stream;
mod tunnel;

pub use client::{Client, TlsInfo};

use crate::{Listener, Metric, Stream};
use activity::{Activity, Event, Watchdog};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use stream::ClientStream;
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tunnel::Tunnel;

/// What hyper buffers of a head. It exceeds the limit of requests, so that most long heads get ALB's 400, not 431.
const HEAD_BUFFER_BYTES: u32 = 96 << 10;
const HEADERS_MAX: usize = 256;
const STREAMS_MAX: u32 = 128;
/// The time that an idle client gets to receive the last bytes.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

type Route = dyn Fn(Option<&str>) -> Option<Arc<Listener>> + Send + Sync;

/// What the requests of one connection share.
pub(crate) struct Connection {
    pub(crate) client: Client,
    pub(crate) peer_ip_text: String,
    /// The port to which the client connected.
    pub(crate) port_text: String,
    /// Identifies the connection in access logs.
    pub(crate) id: u128,
    pub(crate) activity: Activity,
    route: Box<Route>,
    heads: Mutex<framing::PendingHeads>,
    /// The WebSocket that takes over when hyper has sent the response.
    tunnel: Mutex<Option<Box<Tunnel>>>,
}

/// Serves HTTP on an accepted stream, until the connection or its WebSocket ends.
///
/// `route` returns the current listener for a host name in lower case. It is called for each request, and with `None`
/// for the connection itself and for requests without a valid host. If it returns `None`, the client receives 503.
///
/// Within a second of `shutdown`, responses carry `Connection: close`, or the client receives GOAWAY. WebSockets
/// continue. An idle HTTP/1.1 connection stays open until it times out, since closing it races with the next request.
pub async fn serve<S: Stream, R>(stream: S, mut client: Client, route: R, shutdown: CancellationToken)
where
    R: Fn(Option<&str>) -> Option<Arc<Listener>> + Send + Sync + 'static,
{
    client.peer.set_ip(client.peer.ip().to_canonical());
    let listener = route(None);
    let may_be_h2c =
        client.tls.is_none() && listener.as_ref().is_some_and(|found| found.is_service_connect());
    let connection = Arc::new(Connection {
        peer_ip_text: client.peer.ip().to_string(),
        port_text: client.local.port().to_string(),
        id: rand::random(),
        activity: Activity::new(listener.as_deref()),
        client,
        route: Box::new(route),
        heads: Mutex::default(),
        tunnel: Mutex::new(None),
    });
    if let Some(listener) = listener {
        listener.counters.add(Metric::NewConnectionCount, 1);
    }
    let mut watchdog = Watchdog::new(&connection.activity, shutdown);
    let mut stream = ClientStream::new(stream, connection.clone());
    let is_http2 = if may_be_h2c {
        tokio::select! {
            is_http2 = stream.has_http2_preface() => is_http2,
            () = watchdog.idle() => return,
        }
    } else {
        connection.client.tls.as_ref().is_some_and(|tls| tls.is_http2)
    };
    if is_http2 {
        Box::pin(serve_http2(stream.into_http2(), &connection, &mut watchdog)).await;
    } else {
        Box::pin(serve_http1(stream, &connection, &mut watchdog)).await;
    }
}

async fn serve_http1<S: Stream>(
    stream: ClientStream<S>,
    connection: &Arc<Connection>,
    watchdog: &mut Watchdog<'_>,
) {
    // The tunnel refers to the connection, so it must leave it even if this future is dropped.
    struct TunnelGuard<'a>(&'a Connection);
    impl Drop for TunnelGuard<'_> {
        fn drop(&mut self) {
            self.0.tunnel.lock().take();
        }
    }
    let _guard = TunnelGuard(connection);
    let service = service_fn(|request| handler::handle(connection.clone(), request));
    let mut serving = http1::Builder::new()
        // The watchdog limits the time for a head, without a timer per request.
        .header_read_timeout(None)
        .max_headers(HEADERS_MAX)
        .max_buf_size(HEAD_BUFFER_BYTES as usize)
        .title_case_headers(true)
        .writev(false)
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades();
    let result = tokio::select! {
        biased;
        result = &mut serving => Some(result),
        () = watchdog.idle() => None,
    };
    if let Some(result) = result {
        drop(serving);
        if result.is_err_and(|error| error.is_parse()) {
            connection.count(Metric::Elb4xx);
        }
        let Some(tunnel) = connection.tunnel.lock().take() else { return };
        tokio::select! {
            () = Box::pin(tunnel.run()) => {}
            () = watchdog.idle() => {}
        }
    } else if let Some(parts) = serving.into_parts() {
        let mut stream = parts.io.into_inner();
        let closing = async {
            if connection.activity.has_partial_head() {
                connection.count(Metric::Elb4xx);
                let response =
                    "HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
                stream.write_all(response.as_bytes()).await?;
            }
            stream.shutdown().await
        };
        let _ = timeout(CLOSE_TIMEOUT, closing).await;
    }
}

async fn serve_http2<S: Stream>(
    stream: ClientStream<S>,
    connection: &Arc<Connection>,
    watchdog: &mut Watchdog<'_>,
) {
    let service = service_fn(|request| handler::handle(connection.clone(), request));
    // hyper runs each stream in a task, which ends when the stream is reset or the connection is dropped.
    let serving = http2::Builder::new(TokioExecutor::new())
        .max_concurrent_streams(STREAMS_MAX)
        // A client may cancel all its streams at once. More resets than that are an attack, and end the connection.
        .max_pending_accept_reset_streams(STREAMS_MAX as usize)
        .max_header_list_size(HEAD_BUFFER_BYTES)
        .initial_stream_window_size(256 << 10)
        .initial_connection_window_size(1 << 20)
        .max_send_buf_size(32 << 10)
        .serve_connection(TokioIo::new(stream), service);
    let mut serving = std::pin::pin!(serving);
    loop {
        let event = tokio::select! {
            biased;
            _ = &mut serving => return,
            event = watchdog.next() => event,
        };
        serving.as_mut().graceful_shutdown();
        // A request that crosses the GOAWAY of an idle connection is still served.
        if event == Event::Idle
            && (timeout(CLOSE_TIMEOUT, &mut serving).await.is_ok() || !connection.activity.is_active())
        {
            return;
        }
    }
}

impl Connection {
    fn count(&self, metric: Metric) {
        if let Some(listener) = (self.route)(None) {
            listener.counters.add(metric, 1);
        }
    }
}
