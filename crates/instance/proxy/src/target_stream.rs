//! An HTTP connection to a target, which counts against a budget and notices the death of the target's machine.

use crate::activity::tcp_info;
use barque_proxy_http::{Connected, Peer, Permit};
use parking_lot::Mutex;
use rustix::net::sockopt;
use std::io;
use std::os::fd::AsRawFd;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// The number of consecutive retransmissions or keepalives without an answer after which a machine counts as silent.
const UNANSWERED_MAX: u8 = 2;
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// The largest number that Linux accepts, so that the keepalives themselves end no request.
const KEEPALIVES_MAX: u32 = 127;

pub(crate) struct TargetStream {
    socket: Arc<Mutex<TcpStream>>,
    _permit: Permit,
}

struct Observer(Weak<Mutex<TcpStream>>);

impl TargetStream {
    pub(crate) fn observe(stream: TcpStream, permit: Permit) -> Connected {
        let socket = Arc::new(Mutex::new(stream));
        let observer = Observer(Arc::downgrade(&socket));

        (Box::new(Self { socket, _permit: permit }), Some(Arc::new(observer)))
    }
}

impl Peer for Observer {
    fn is_silent(&self) -> bool {
        let Some(socket) = self.0.upgrade() else { return false };
        let socket = socket.lock();

        // A request that has been acknowledged causes no retransmissions. Only slow requests pay for keepalives.
        if sockopt::socket_keepalive(&*socket) == Ok(false) {
            let _ = sockopt::set_tcp_keepidle(&*socket, KEEPALIVE_INTERVAL);
            let _ = sockopt::set_tcp_keepintvl(&*socket, KEEPALIVE_INTERVAL);
            let _ = sockopt::set_tcp_keepcnt(&*socket, KEEPALIVES_MAX);
            let _ = sockopt::set_socket_keepalive(&*socket, true);
        }

        let info = tcp_info(socket.as_raw_fd());
        info.tcpi_retransmits.max(info.tcpi_probes) >= UNANSWERED_MAX
    }
}

impl AsyncRead for TargetStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.socket.lock()).poll_read(context, buffer)
    }
}

impl AsyncWrite for TargetStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.socket.lock()).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.socket.lock()).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.socket.lock()).poll_shutdown(context)
    }
}
