//! An accepted connection, and who is at its other end.

use crate::connection_table::ConnectionSlot;
use crate::greeting::Greeting;
use crate::name::Identity;
use crate::revocation::Admitted;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

/// Who is at the other end of a connection. Requests carry it in their extensions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// Where it calls from.
    pub address: Option<SocketAddr>,
    /// Who it is.
    pub caller: Caller,
}

/// What is known of a caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Caller {
    /// Nobody is asked here: no TLS, on loopback.
    Unchecked,
    /// It came over TLS and showed no certificate.
    Anonymous,
    /// It has shown a certificate of our authority.
    Known(Identity),
    /// It has shown one whose time is over, or yet to come. An agent's is good for a new one, and for nothing else.
    Expired(Identity),
    /// It has shown one that was revoked.
    Revoked(Identity),
}

/// An accepted connection.
#[derive(Debug)]
pub struct Connection {
    pub(crate) stream: Box<dyn Socket>,
    pub(crate) peer: Peer,
    /// Ends the connection when its certificate is revoked.
    pub(crate) admitted: Option<Admitted>,
    /// How it begins, where we are the ones who are called.
    pub(crate) greeting: Option<Greeting>,
    /// Its entry in the table of the port that accepted it.
    pub(crate) slot: Option<ConnectionSlot>,
}

/// What the bytes of a connection come and go through.
pub trait Socket: AsyncRead + AsyncWrite + std::fmt::Debug + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + std::fmt::Debug + Send + Unpin> Socket for S {}

impl Connection {
    /// One without TLS, over any socket: nobody is asked who he is.
    pub fn plain(socket: impl Socket + 'static, address: Option<SocketAddr>) -> Self {
        let peer = Peer { address, caller: Caller::Unchecked };
        Self { stream: Box::new(socket), peer, admitted: None, greeting: None, slot: None }
    }

    /// Who is at the other end.
    #[must_use]
    pub const fn peer(&self) -> &Peer {
        &self.peer
    }

    /// Its entry in the table of the port that accepted it, for servers that authenticate requests themselves.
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
        if self.admitted.as_mut().is_some_and(|admitted| admitted.poll_cut(cx).is_ready()) {
            let error = io::Error::new(io::ErrorKind::ConnectionAborted, "its certificate was revoked");
            return Poll::Ready(Err(error));
        }
        let before = buf.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        let count = buf.filled().len() - before;
        match &mut self.greeting {
            Some(greeting) => greeting.check(cx, read, count),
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
