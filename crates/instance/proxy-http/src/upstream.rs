//! Connections to targets.

pub(crate) mod http1;
pub(crate) mod http2;
mod pool;
mod replay;
mod tls;

pub(crate) use pool::Pool;
pub use tls::target_tls_config;

use crate::Lease;
use crate::error::Failure;
use barque_proxy_api::Protocol;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

/// The limit for opening a connection, including its handshakes.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection to a client or a target.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Stream for T {}

/// The machine at the other end of a connection to a target.
pub trait Peer: Send + Sync {
    /// Returns whether the machine has stopped acknowledging segments. It is called every second while a request waits.
    fn is_silent(&self) -> bool;
}

/// An open connection, and its peer if that can be observed.
pub type Connected = (Box<dyn Stream>, Option<Arc<dyn Peer>>);

/// Opens the connections of a node, which can originate in a network namespace.
#[async_trait::async_trait]
pub trait Connector: Send + Sync + 'static {
    /// Opens a TCP connection, with `TCP_NODELAY`. The caller adds a timeout and TLS.
    async fn connect(&self, address: SocketAddr) -> io::Result<Connected>;
}

async fn connect(lease: &Lease, is_http2: bool) -> io::Result<Connected> {
    let (stream, peer) = lease.settings.connector.connect(lease.address()).await?;
    if !matches!(lease.settings.config.protocol(), Protocol::Https | Protocol::Tls) {
        return Ok((stream, peer));
    }
    let connector = TlsConnector::from(target_tls_config(is_http2));
    Ok((Box::new(connector.connect(lease.address().ip().into(), stream).await?), peer))
}

async fn with_connect_timeout<T>(
    lease: &Lease,
    connecting: impl Future<Output = io::Result<T>>,
) -> Result<T, Failure> {
    let result = lease.await_connection(CONNECT_TIMEOUT, connecting).await;
    result.ok_or(Failure::ConnectTimeout)?.map_err(Failure::Connect)
}
