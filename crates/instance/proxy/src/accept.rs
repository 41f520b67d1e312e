//! Accepts connections, terminates TLS, and passes them to their listener.

use crate::ports::Port;
use crate::service::{Handler, Service};
use crate::tcp::{self, Socket};
use barque_proxy_http::{Client, Metric, TlsInfo};
use rustls::ProtocolVersion;
use rustls::server::Acceptor;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after `accept` fails, which it keeps doing while the process has no free descriptor.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
/// The limit for one client's requests in flight on a listener, which is half of what one target can have.
const CLIENT_REQUESTS_MAX: usize = 4096;

/// What a client has negotiated.
#[derive(Default)]
struct Handshake {
    server_name: Option<String>,
    is_tls13: bool,
}

/// Accepts connections until the port is closed.
pub(crate) async fn serve(listener: TcpListener, port: Arc<Port>) {
    while let Some(accepted) = port.closed.run_until_cancelled(listener.accept()).await {
        match accepted {
            Ok((stream, peer)) => admit(stream, peer, &port),
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                tracing::debug!(%error, "failed to accept a connection");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

fn admit(stream: TcpStream, peer: SocketAddr, port: &Arc<Port>) {
    let Some(service) = port.routes.read().any_for(peer.ip()).cloned() else {
        return stream.reset_on_close();
    };
    let Some(permit) = port.context.connections.acquire(&service.holder_for(peer.ip(), usize::MAX)) else {
        service.counters.add(Metric::RejectedConnectionCount, 1);
        return stream.reset_on_close();
    };
    let Ok(local) = stream.local_addr() else { return };
    let requests =
        Some((Arc::clone(&port.context.requests), service.holder_for(peer.ip(), CLIENT_REQUESTS_MAX)));
    let client = Client { peer, local, tls: None, requests };
    let shared = Arc::clone(port);
    // Separate tasks, so that a connection without TLS does not pay for its state.
    if service.tls.is_none() {
        return port.context.spawn(async move {
            dispatch(stream, client, Handshake::default(), service, shared).await;
            drop(permit);
        });
    }
    port.context.spawn(async move {
        let accepting = Box::pin(handshake(stream, peer.ip(), &shared));
        let Ok(Some((stream, service))) = tokio::time::timeout(HANDSHAKE_TIMEOUT, accepting).await else {
            return service.counters.add(Metric::ClientTlsNegotiationErrorCount, 1);
        };
        let connection = stream.get_ref().1;
        let handshake = Handshake {
            server_name: connection.server_name().map(str::to_owned),
            is_tls13: connection.protocol_version() == Some(ProtocolVersion::TLSv1_3),
        };
        let client = Client { tls: Some(TlsInfo::new(connection)), ..client };
        dispatch(stream, client, handshake, service, shared).await;
        drop(permit);
    });
}

/// Performs the handshake of the listener that the client's SNI selects.
async fn handshake(
    stream: TcpStream,
    peer: IpAddr,
    port: &Port,
) -> Option<(Box<TlsStream<TcpStream>>, Arc<Service>)> {
    let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await.ok()?;
    let service = port.routes.read().select([start.client_hello().server_name(), None], peer).cloned()?;
    let stream = start.into_stream(service.tls.clone()?).await.ok()?;
    Some((Box::new(stream), service))
}

async fn dispatch(
    stream: impl Socket,
    client: Client,
    Handshake { server_name, is_tls13 }: Handshake,
    service: Arc<Service>,
    port: Arc<Port>,
) {
    let _open = service.counters.open_connection();
    if let Handler::Forward(forward) = &service.handler {
        return Box::pin(tcp::relay(Box::new(stream), client, &service, forward)).await;
    }
    let peer = client.peer.ip();
    let protocol = service.protocol;
    let shutdown = port.closed.child_token();
    // Before the first request the host is unknown, and any listener that admits the client supplies the timeouts.
    let first = AtomicBool::new(true);
    drop(service);
    let route = move |host: Option<&str>| {
        let routes = port.routes.read();
        let is_first = first.swap(false, Ordering::Relaxed);
        let service = routes.select([host, server_name.as_deref()], peer);
        let service = service.or_else(|| routes.any_for(peer).filter(|_| is_first && host.is_none()))?;
        // The handshake may have been another listener's, with a weaker security policy.
        let is_admitted = service.protocol == protocol && (is_tls13 || !service.requires_tls13);
        match &service.handler {
            Handler::Http(listener) if is_admitted => Some(Arc::clone(listener)),
            Handler::Http(_) | Handler::Forward(_) => None,
        }
    };
    barque_proxy_http::serve(stream, client, route, shutdown).await;
}
