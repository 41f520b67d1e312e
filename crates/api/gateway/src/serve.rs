//! Serves the endpoint on a socket, limiting connections and the size and time of request headers. All
//! connection tasks are supervised.

use std::sync::Arc;

use axum::{Extension, Router};
use barque_identity::{Acceptor, CallerLimiter, Clients, Connection};
use http::{Request, StatusCode};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use crate::connection::OverTls;
use crate::gateway::Gateway;
use crate::limits::Limits;

/// Retry backoff after a failed `accept`, typically caused by running out of file descriptors.
const ACCEPT_BACKOFF: std::time::Duration = std::time::Duration::from_millis(100);

/// Connection limit of [`serve_router`], which leaves the file descriptors to the rest of the process.
const ROUTER_CONNECTIONS_MAX: usize = 64;

/// The response to an API request over plain HTTP on a TLS port.
const TLS_REQUIRED: (StatusCode, &str) =
    (StatusCode::BAD_REQUEST, "this endpoint requires TLS: use an https:// URL\n");

/// Serves `gateway` on `listener`, using `acceptor` for handshakes, until `shutdown` is cancelled. Requests
/// in flight then get one request timeout to finish before they are dropped.
pub async fn serve(gateway: Gateway, listener: TcpListener, acceptor: Acceptor, shutdown: CancellationToken) {
    serve_with_monitoring(gateway, Router::new(), listener, acceptor, shutdown).await;
}

/// Like [`serve`], and also serves the routes of `monitoring` without authentication. On a TLS port they are
/// the only routes that are also available over plain HTTP, because many load balancers cannot check
/// anything else.
pub async fn serve_with_monitoring(
    gateway: Gateway,
    monitoring: Router,
    listener: TcpListener,
    acceptor: Acceptor,
    shutdown: CancellationToken,
) {
    let limits = gateway.limits();
    let router = monitoring.clone().fallback_service(gateway.router());
    let plain = if acceptor.is_tls() { monitoring.fallback(async || TLS_REQUIRED) } else { router.clone() };
    let routers = (router.layer(Extension(OverTls)), plain);
    let mut connections = accept(routers, limits, listener, acceptor, shutdown).await;
    gateway.close_streams();
    let finished = async {
        while connections.join_next().await.is_some() {}
        gateway.shutdown().await;
    };
    if tokio::time::timeout(limits.request_timeout, finished).await.is_err() {
        tracing::warn!("dropped requests that did not finish before shutdown");
    }
}

/// Serves `router` alone over plain HTTP until `shutdown` is cancelled, with low connection limits and the
/// gateway's protection against slow clients.
pub async fn serve_router(router: Router, listener: TcpListener, shutdown: CancellationToken) {
    let limits = Limits {
        connections_max: ROUTER_CONNECTIONS_MAX,
        address_connections_max: ROUTER_CONNECTIONS_MAX / 2,
        ..Limits::default()
    };
    accept((Router::new(), router), limits, listener, Acceptor::plain(Clients::Web), shutdown).await;
}

/// Serves TLS connections with the first router and plain ones with the second, until `shutdown` is cancelled.
/// Returns the tasks of the open connections.
async fn accept(
    (router, plain): (Router, Router),
    limits: Limits,
    listener: TcpListener,
    acceptor: Acceptor,
    shutdown: CancellationToken,
) -> JoinSet<()> {
    let builder = Arc::new(builder(limits));
    let acceptor = acceptor
        .with_preamble_timeout(limits.handshake_timeout)
        .with_connection_limit(limits.connections_max);
    let address_limits = CallerLimiter::new(limits.address_connections_max, usize::MAX);
    let mut connections = JoinSet::new();
    loop {
        let Some(accepted) = shutdown.run_until_cancelled(listener.accept()).await else { break };
        while connections.try_join_next().is_some() {}
        match accepted {
            Ok((stream, from)) => {
                let Some(permit) = address_limits.try_acquire(Some(from.ip())) else {
                    tracing::debug!(%from, "closed a connection: its address has reached the connection limit");
                    continue;
                };
                let Some(Ok(stream)) = shutdown.run_until_cancelled(acceptor.admit(stream)).await else {
                    tracing::debug!(%from, "closed a connection: the port has reached its connection limit");
                    continue;
                };
                let builder = Arc::clone(&builder);
                let router = router.clone();
                let plain = plain.clone();
                let acceptor = acceptor.clone();
                let shutdown = shutdown.clone();
                connections.spawn(async move {
                    match acceptor.handshake_if_offered(stream).await {
                        Ok((stream, true)) => connection(&builder, stream, router, shutdown).await,
                        Ok((stream, false)) => connection(&builder, stream, plain, shutdown).await,
                        Err(error) => tracing::debug!(%error, "connection handshake failed"),
                    }
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "failed to accept a connection");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
    connections
}

async fn connection(
    builder: &auto::Builder<TokioExecutor>,
    stream: Connection,
    router: Router,
    shutdown: CancellationToken,
) {
    let peer = stream.peer().clone();
    let slot = stream.slot();
    let service = TowerToHyperService::new(router.map_request(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(peer.clone());
        if let Some(slot) = &slot {
            request.extensions_mut().insert(slot.clone());
        }
        request
    }));
    let connection = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
    tokio::pin!(connection);
    let mut closing = false;
    loop {
        tokio::select! {
            result = connection.as_mut() => {
                if let Err(error) = result {
                    tracing::debug!(error, "connection closed with an error");
                }
                return;
            }
            () = shutdown.cancelled(), if !closing => {
                closing = true;
                connection.as_mut().graceful_shutdown();
            }
        }
    }
}

fn builder(limits: Limits) -> auto::Builder<TokioExecutor> {
    // hyper requires at least 8 KiB.
    let head_bytes_max = limits.head_bytes_max.max(8 << 10);
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.head_timeout)
        .max_buf_size(head_bytes_max)
        .max_headers(limits.headers_max);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_header_list_size(u32::try_from(head_bytes_max).unwrap_or(u32::MAX))
        .max_concurrent_streams(u32::try_from(limits.concurrent_requests_max).unwrap_or(u32::MAX))
        .keep_alive_interval(Some(limits.head_timeout));
    builder
}

#[cfg(test)]
mod tests;
