//! Tracks when a connection or flow last carried data.

use nix::libc;
use std::convert::Infallible;
use std::io;
use std::os::fd::RawFd;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

/// A connection that only has keepalives outlasts its idle timeout by at most the interval between two samples.
const SAMPLES_PER_TIMEOUT: u32 = 8;

/// The traffic of a connection or flow in both directions.
pub(crate) struct Activity {
    started: Instant,
    /// The time of the last transfer, in milliseconds since `started`.
    last_ms: AtomicU64,
    bytes: AtomicU64,
}

impl Activity {
    pub(crate) fn new() -> Self {
        Self { started: Instant::now(), last_ms: AtomicU64::new(0), bytes: AtomicU64::new(0) }
    }

    pub(crate) fn record(&self, bytes: usize) {
        self.last_ms
            .store(self.started.elapsed().as_millis().try_into().unwrap_or(u64::MAX), Ordering::Relaxed);
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn idle_time(&self) -> Duration {
        self.started.elapsed().saturating_sub(Duration::from_millis(self.last_ms.load(Ordering::Relaxed)))
    }

    /// Waits until nothing has been transferred for `timeout`.
    pub(crate) async fn expired(&self, timeout: Duration) {
        while let Some(remaining) = timeout.checked_sub(self.idle_time()) {
            tokio::time::sleep(remaining).await;
        }
    }

    /// Records every segment that a TCP socket receives as activity, including keepalives, which carry no data.
    pub(crate) async fn follow_segments(&self, socket: RawFd, timeout: Duration) -> Infallible {
        let mut previous = tcp_info(socket).tcpi_segs_in;
        loop {
            tokio::time::sleep(timeout / SAMPLES_PER_TIMEOUT).await;

            let current = tcp_info(socket).tcpi_segs_in;
            if std::mem::replace(&mut previous, current) != current {
                self.record(0);
            }
        }
    }
}

/// Returns the kernel's statistics of a TCP socket, which are 0 where they are unknown.
#[expect(unsafe_code, reason = "neither rustix nor nix wraps TCP_INFO")]
pub(crate) fn tcp_info(socket: RawFd) -> libc::tcp_info {
    let mut length = size_of::<libc::tcp_info>() as libc::socklen_t;

    // SAFETY: The structure consists of integers, and the kernel writes at most `length` bytes to it.
    unsafe {
        let mut info: libc::tcp_info = std::mem::zeroed();
        libc::getsockopt(socket, libc::IPPROTO_TCP, libc::TCP_INFO, (&raw mut info).cast(), &raw mut length);
        info
    }
}

/// A stream that records what is written to it.
pub(crate) struct Tracked<'a, S> {
    pub(crate) stream: &'a mut S,
    pub(crate) activity: &'a Activity,
}

impl<S: AsyncRead + Unpin> AsyncRead for Tracked<'_, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match ready!(Pin::new(&mut *self.stream).poll_read(cx, buffer)) {
            // Many TLS peers close without a notification.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            result => Poll::Ready(result),
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Tracked<'_, S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut *self.stream).poll_write(cx, data))?;
        self.activity.record(written);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_shutdown(cx)
    }
}
