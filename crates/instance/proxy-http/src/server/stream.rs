//! Observes the bytes between a client and hyper.

use super::Connection;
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

pub(super) struct ClientStream<S> {
    inner: S,
    connection: Arc<Connection>,
    /// Bytes that were read to detect the protocol.
    peeked: Vec<u8>,
    /// `None` for HTTP/2, where only requests and their bodies count as activity.
    scanner: Option<FramingScanner>,
    /// Once the sending side is closed: the idle timer, and the time beyond which it is not postponed.
    linger: Option<(Pin<Box<Sleep>>, Instant)>,
}

impl<S: Stream> ClientStream<S> {
    pub(super) fn new(inner: S, connection: Arc<Connection>) -> Self {
        Self { inner, connection, peeked: Vec::new(), scanner: Some(FramingScanner::default()), linger: None }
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
        let Self { inner, connection, peeked, scanner, .. } = self.get_mut();
        let start = buffer.filled().len();
        if peeked.is_empty() {
            ready!(Pin::new(inner).poll_read(context, buffer))?;
        } else {
            buffer.put_slice(peeked.drain(..peeked.len().min(buffer.remaining())).as_slice());
        }
        let activity = &connection.activity;
        if activity.is_tunnel.load(Relaxed) {
            activity.touch();
        } else if let Some(scanner) = scanner {
            activity.record_input();
            if scanner.scan(&buffer.filled()[start..]) {
                activity.has_both_framing_headers.store(true, Relaxed);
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

/// Finds blocks of lines that have both framing headers, which hyper hides by dropping `Content-Length`.
///
/// It does not know where heads are, so a body that quotes such a head also matches. That errs on the safe side: a
/// chunked request on the same connection then counts as ambiguous.
#[derive(Default)]
struct FramingScanner {
    /// The start of the current line.
    line: [u8; 18],
    line_length: usize,
    has_length: bool,
    has_encoding: bool,
}

impl FramingScanner {
    fn scan(&mut self, mut input: &[u8]) -> bool {
        let mut has_both = false;
        loop {
            let end = memchr::memchr(b'\n', input);
            let kept = end.unwrap_or(input.len()).min(self.line.len() - self.line_length);
            self.line[self.line_length..][..kept].copy_from_slice(&input[..kept]);
            self.line_length += kept;
            let Some(end) = end else { return has_both };
            input = &input[end + 1..];
            let line = &self.line[..std::mem::take(&mut self.line_length)];
            let starts_with =
                |name: &[u8]| line.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name));
            let is_blank = matches!(line, b"" | b"\r");
            self.has_length = !is_blank && (self.has_length || starts_with(b"content-length:"));
            self.has_encoding = !is_blank && (self.has_encoding || starts_with(b"transfer-encoding:"));
            has_both |= self.has_length && self.has_encoding;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scanner_is_independent_of_read_boundaries() {
        let together = "POST / HTTP/1.1\r\nCONTENT-length: 1\r\nA: b\r\nTransfer-Encoding: chunked\r\n\r\n";
        for (input, expected) in [(together.to_owned(), true), (together.replace("A: b", ""), false)] {
            for size in 1..=input.len() {
                let mut scanner = FramingScanner::default();
                assert_eq!(input.as_bytes().chunks(size).any(|chunk| scanner.scan(chunk)), expected);
            }
        }
    }
}
