//! Observes the bytes between a client and hyper.

use super::Connection;
use crate::Stream;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

/// No HTTP/1.1 request starts with this part of HTTP/2's preface, and none is shorter.
const HTTP2_PREFIX: &[u8] = b"PRI * HTTP/2";

pub(super) struct ClientStream<S> {
    inner: S,
    connection: Arc<Connection>,
    /// Bytes that were read to detect the protocol.
    peeked: Vec<u8>,
    /// `None` for HTTP/2, where only requests and their bodies count as activity.
    scanner: Option<FramingScanner>,
}

impl<S: Stream> ClientStream<S> {
    pub(super) fn new(inner: S, connection: Arc<Connection>) -> Self {
        Self { inner, connection, peeked: Vec::new(), scanner: Some(FramingScanner::default()) }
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
}

impl<S: Stream> AsyncRead for ClientStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { inner, connection, peeked, scanner } = self.get_mut();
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
        Pin::new(&mut self.inner).poll_shutdown(context)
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
