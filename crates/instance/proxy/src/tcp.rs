//! Relays the connections of TCP and TLS listeners.

use crate::activity::{Activity, Tracked};
use crate::group::Upstream;
use crate::proxy_protocol;
use crate::service::{Forward, Service};
use barque_proxy_api::{GroupSettings, NodeKind, Protocol};
use barque_proxy_http::{Client, Lease, Metric, RETRIES_MAX, Stream, target_tls_config};
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncWriteExt, copy_bidirectional_with_sizes};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client, server};

/// The longest time for one attempt. It allows for two retransmissions of the SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
const BUFFER_BYTES: usize = 16 << 10;

/// A stream over a TCP socket.
pub(crate) trait Socket: Stream {
    fn tcp(&self) -> &TcpStream;

    /// Returns the application protocol that a TLS client negotiated.
    fn alpn_protocol(&self) -> Option<&[u8]> {
        None
    }

    /// Makes the peer see an error instead of the end of the stream.
    fn reset_on_close(&self) {
        // Fails only if the connection is already gone.
        let _ = rustix::net::sockopt::set_socket_linger(self.tcp(), Some(Duration::ZERO));
    }
}

impl Socket for TcpStream {
    fn tcp(&self) -> &TcpStream {
        self
    }
}

impl Socket for Box<server::TlsStream<TcpStream>> {
    fn alpn_protocol(&self) -> Option<&[u8]> {
        self.get_ref().1.alpn_protocol()
    }

    fn tcp(&self) -> &TcpStream {
        self.get_ref().0
    }
}

impl Socket for client::TlsStream<TcpStream> {
    fn tcp(&self) -> &TcpStream {
        self.get_ref().0
    }
}

/// What a target learns about the client before its data.
struct Preface {
    /// The proxy protocol header, or nothing.
    header: Vec<u8>,
    alpn_protocol: Option<Vec<u8>>,
}

/// Copies data between a client and a target until both have closed their direction.
pub(crate) async fn relay(
    mut inbound: Box<dyn Socket>,
    client: Client,
    service: &Service,
    forward: &Forward,
) {
    service.counters.add(Metric::NewFlowCount, 1);
    let Some((upstream, hash)) = forward.select(client.peer) else { return inbound.reset_on_close() };
    let hash = (service.kind == NodeKind::Network).then_some(hash);
    let preface = Preface {
        header: proxy_protocol::header(
            upstream.setting(GroupSettings::proxy_protocol),
            client.peer,
            client.local,
            false,
        ),
        alpn_protocol: inbound.alpn_protocol().map(<[u8]>::to_vec),
    };
    let Some((mut outbound, lease)) = Box::pin(connect(upstream, hash, &preface)).await else {
        return inbound.reset_on_close();
    };
    let activity = Activity::new();
    let client_socket = inbound.tcp().as_raw_fd();
    let mut front = Tracked { stream: &mut inbound, activity: &activity };
    let mut back = Tracked { stream: &mut outbound, activity: &activity };
    let is_aborted = tokio::select! {
        result = copy_bidirectional_with_sizes(&mut front, &mut back, BUFFER_BYTES, BUFFER_BYTES) => {
            result.is_err_and(|error| error.kind() != io::ErrorKind::NotConnected)
        }
        () = activity.expired(forward.idle_timeout) => true,
        // The kernel answers the target's keepalives, so they do not show that the client is alive.
        never = activity.follow_segments(client_socket, forward.idle_timeout), if service.kind == NodeKind::Network => match never {},
        () = lease.reset() => true,
    };
    if is_aborted {
        inbound.reset_on_close();
        outbound.reset_on_close();
    }
    service.counters.add(Metric::ProcessedBytes, activity.bytes());
}

/// Connects to a target. Nothing of the client's has been sent yet, so trying another one is safe.
async fn connect(
    upstream: &Arc<Upstream>,
    hash: Option<u64>,
    preface: &Preface,
) -> Option<(Box<dyn Socket>, Lease)> {
    let mut failed = Vec::new();
    while failed.len() <= RETRIES_MAX {
        let lease = upstream.targets.select(hash, &failed)?;
        if let Some(Ok(stream)) =
            lease.await_connection(CONNECT_TIMEOUT, open(upstream, lease.address(), preface)).await
        {
            return Some((stream, lease));
        }
        lease.report_failure();
        upstream.targets.counters().add(Metric::TargetConnectionErrorCount, 1);
        failed.push(lease.address());
    }
    None
}

async fn open(upstream: &Upstream, address: SocketAddr, preface: &Preface) -> io::Result<Box<dyn Socket>> {
    let mut stream = upstream.dialer.tcp(address).await?;
    stream.write_all(&preface.header).await?;
    if upstream.setting(GroupSettings::protocol) != Protocol::Tls {
        return Ok(Box::new(stream));
    }
    let mut config = Arc::unwrap_or_clone(target_tls_config(false));
    config.alpn_protocols = preface.alpn_protocol.iter().cloned().collect();
    Ok(Box::new(TlsConnector::from(Arc::new(config)).connect(address.ip().into(), stream).await?))
}
