//! Observes the bytes between a client and hyper.

use super::Connection;
use super::framing::Scanner;
use crate::Stream;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

/// No HTTP/1.1 request starts with this part of HTTP/2's preface, and none is shorter.
const HTTP2_PREFIX: &[u8] = b"PRI * HTTP/2";
/// How long input is discarded before a close, in all and without a byte. These are nginx's defaults.
const LINGER_MAX: Duration = Duration::from_secs(30);
const LINGER_IDLE_MAX: Duration = Duration::from_secs(5);
/// The end of the input within this time after a request is a half-close. Later, it means that the client has left.
const HALF_CLOSE_DELAY_MAX: Duration = Duration::from_millis(500);

pub(super) struct ClientStream<S> {
    inner: S,
    connection: Arc<Connection>,
    /// Bytes that were read to detect the protocol.
    peeked: Vec<u8>,
    /// `None` for HTTP/2, where only requests and their bodies count as activity.
    scanner: Option<Scanner>,
    /// When hyper first asked for more than the last input.
    waiting_since: Option<Instant>,
    is_half_closed: bool,
    /// Once the sending side is closed: the idle timer, and the time beyond which it is not postponed.
    linger: Option<(Pin<Box<Sleep>>, Instant)>,
}

impl<S: Stream> ClientStream<S> {
    pub(super) fn new(inner: S, connection: Arc<Connection>) -> Self {
        Self {
            inner,
            connection,
            peeked: Vec::new(),
            scanner: Some(Scanner::default()),
            waiting_since: None,
            is_half_closed: false,
            linger: None,
        }
    }

    pub(super) async fn has_http2_preface(&mut self) -> bool {
        self.peeked.reserve(HTTP2_PREFIX.len());
        while self.peeked.len() < HTTP2_PREFIX.len() && HTTP2_PREFIX.starts_with(&self.peeked) {
            if !matches!(self.inner.read_buf(&mut self.peeked).await, Ok(1..)) {
                break;
            }
        }
        self.peeked.starts_with(HTTP2_PREFIX)
    }

    pub(super) fn into_http2(self) -> Self {
        Self { scanner: None, ..self }
    }

    /// Discards input until the client closes. Closing a socket with unread input would reset the connection, and the
    /// client would lose the response (RFC 9112, section 9.6).
    fn poll_linger(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let (timer, end) = self.linger.get_or_insert_with(|| {
            (Box::pin(tokio::time::sleep(LINGER_IDLE_MAX)), Instant::now() + LINGER_MAX)
        });
        let mut discarded = [0; 8 << 10];

        while timer.as_mut().poll(context).is_pending() {
            let mut buffer = ReadBuf::new(&mut discarded);
            if ready!(Pin::new(&mut self.inner).poll_read(context, &mut buffer)).is_err()
                || buffer.filled().is_empty()
            {
                break;
            }
            timer.as_mut().reset((Instant::now() + LINGER_IDLE_MAX).min(*end));
        }
        Poll::Ready(())
    }
}

impl<S: Stream> AsyncRead for ClientStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { inner, connection, peeked, scanner, waiting_since, is_half_closed, .. } = self.get_mut();
        let start = buffer.filled().len();
        let since = *waiting_since.get_or_insert_with(Instant::now);
        if peeked.is_empty() {
            ready!(Pin::new(inner).poll_read(context, buffer))?;
        } else {
            buffer.put_slice(peeked.drain(..peeked.len().min(buffer.remaining())).as_slice());
        }
        let activity = &connection.activity;
        if activity.is_tunnel.load(Relaxed) {
            activity.touch();
        } else if let Some(scanner) = scanner {
            let mut heads = connection.heads.lock();

            if buffer.filled().len() > start {
                *waiting_since = None;
                activity.record_input();
                scanner.scan(&mut buffer.filled_mut()[start..], &mut heads);
                return Poll::Ready(if scanner.has_overlong_line() {
                    Err(io::ErrorKind::InvalidData.into())
                } else {
                    Ok(())
                });
            }

            // The end of the input makes hyper abandon a request. It reads again after each response.
            *is_half_closed |= scanner.is_between_requests() && since.elapsed() < HALF_CLOSE_DELAY_MAX;
            if *is_half_closed && (!heads.is_empty() || activity.has_requests()) {
                return Poll::Pending;
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: Stream> AsyncWrite for ClientStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = ready!(Pin::new(&mut self.inner).poll_write(context, bytes));
        if self.scanner.is_some() {
            self.connection.activity.touch();
        }
        Poll::Ready(result)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.linger.is_none() {
            ready!(Pin::new(&mut self.inner).poll_shutdown(context))?;
        }

        let activity = &self.connection.activity;
        if self.scanner.is_some()
            && activity.has_unread_body.load(Relaxed)
            && !activity.is_tunnel.load(Relaxed)
        {
            ready!(self.poll_linger(context));
        }
        Poll::Ready(Ok(()))
    }
}
