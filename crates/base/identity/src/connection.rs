//! An accepted connection and its peer.

use crate::connection_table::ConnectionSlot;
use crate::name::Identity;
use crate::preamble::Preamble;
use crate::revocation::Registration;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::SystemTime;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

/// The remote end of a connection. Stored in the extensions of each request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The remote address.
    pub address: Option<SocketAddr>,
    /// The authentication result.
    pub caller: Caller,
    /// When the peer's certificate was issued, if it presented one. An operator's revocation applies up to its time.
    pub issued_at: Option<SystemTime>,
    /// When the certificate of a client expires, if it presented one.
    pub expires_at: Option<SystemTime>,
}

/// The authentication result for a caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Caller {
    /// The port is plaintext on loopback and does not authenticate callers.
    Unchecked,
    /// The caller connected over TLS without a certificate.
    Anonymous,
    /// The caller presented a valid certificate from the installation's CA.
    Authenticated(Identity),
    /// The caller presented a certificate that has expired or is not yet valid. An agent can use it only for
    /// renewal.
    Expired(Identity),
    /// The caller presented a revoked certificate.
    Revoked(Identity),
}

/// An accepted connection.
#[derive(Debug)]
pub struct Connection {
    pub(crate) stream: Box<dyn Socket>,
    pub(crate) peer: Peer,
    /// Closes the connection when its certificate is revoked.
    pub(crate) admitted: Option<Registration>,
    /// Preamble timeout, set on inbound connections.
    pub(crate) preamble: Option<Preamble>,
    /// The connection's entry in the table of the port that accepted it.
    pub(crate) slot: Option<ConnectionSlot>,
}

/// A byte stream that can carry a connection.
pub trait Socket: AsyncRead + AsyncWrite + std::fmt::Debug + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + std::fmt::Debug + Send + Unpin> Socket for S {}

impl Connection {
    /// Wraps a socket as a plaintext, unauthenticated connection.
    pub fn plain(socket: impl Socket + 'static, address: Option<SocketAddr>) -> Self {
        let peer = Peer { address, caller: Caller::Unchecked, issued_at: None, expires_at: None };
        Self { stream: Box::new(socket), peer, admitted: None, preamble: None, slot: None }
    }

    /// Returns the remote end.
    #[must_use]
    pub const fn peer(&self) -> &Peer {
        &self.peer
    }

    /// Returns the connection's entry in the table of the port that accepted it, for servers that
    /// authenticate requests themselves.
    #[must_use]
    pub fn slot(&self) -> Option<ConnectionSlot> {
        self.slot.clone()
    }
}

impl Connected for Connection {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        self.peer.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.admitted.as_mut().is_some_and(|admitted| admitted.poll_closed(cx).is_ready()) {
            let error =
                io::Error::new(io::ErrorKind::ConnectionAborted, "the peer's certificate was revoked");
            return Poll::Ready(Err(error));
        }
        let before = buf.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        let count = buf.filled().len() - before;
        match &mut self.preamble {
            Some(preamble) => preamble.check(cx, read, count),
            None => read,
        }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
