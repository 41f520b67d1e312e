//! Requests to HTTP/1.1 targets.
//!
//! This is the hot path, so it uses hyper's parser, httparse, without hyper's client. A request drives its connection
//! in the client's own task, an idle connection has no task and one small buffer, and a request that met a closed
//! connection can be sent again without a copy made in advance.

mod decode;
mod encode;

use super::{Connected, Peer, Stream, connect, with_connect_timeout};
use crate::Lease;
use crate::body::{NextFrame, Source};
use crate::error::Failure;
use crate::group::Target;
use crate::headers::Rewriter;
use crate::request::Request;
use bytes::{Bytes, BytesMut};
use decode::{Decoder, Head};
use encode::Upload;
use http::{Method, Response, StatusCode};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use tokio::io::{AsyncRead as _, AsyncWriteExt as _, ReadBuf};
use tokio::time::Instant;

const READ_BYTES_MIN: usize = 4 << 10;
const READ_BYTES_MAX: usize = 64 << 10;

pub(crate) struct Connection {
    pub(crate) stream: Box<dyn Stream>,
    peer: Option<Arc<dyn Peer>>,
    /// What was read but not yet decoded.
    pub(crate) unread: Bytes,
    buffer: BytesMut,
    read_size: usize,
}

impl Connection {
    fn new((stream, peer): Connected) -> Self {
        Self { stream, peer, unread: Bytes::new(), buffer: BytesMut::new(), read_size: READ_BYTES_MIN }
    }

    /// Returns whether the target has neither closed an idle connection nor written to it. The runtime already knows
    /// this, so it costs no system call.
    pub(super) fn is_quiet(&mut self) -> bool {
        let mut context = Context::from_waker(Waker::noop());
        Pin::new(&mut self.stream).poll_read(&mut context, &mut ReadBuf::new(&mut [0])).is_pending()
    }

    /// Appends to `unread`, and returns false at the end of the stream.
    fn poll_fill(&mut self, context: &mut Context<'_>) -> Poll<Result<bool, Failure>> {
        if self.unread.is_empty() {
            // Releases the last reference to the buffer, so that `reserve` can reuse it.
            self.unread = Bytes::new();
        }
        self.buffer.reserve(self.read_size);
        let read = tokio_util::io::poll_read_buf(Pin::new(&mut self.stream), context, &mut self.buffer);
        let length = match ready!(read) {
            Ok(length) => length,
            // Many servers close TLS without an alert. The framing of HTTP detects truncation where it can.
            Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => 0,
            Err(_) => return Poll::Ready(Err(Failure::Closed)),
        };
        if length >= self.read_size {
            self.read_size = (self.read_size * 4).min(READ_BYTES_MAX);
        }
        let read = self.buffer.split().freeze();
        self.unread =
            if self.unread.is_empty() { read } else { [&self.unread[..], &read[..]].concat().into() };
        Poll::Ready(Ok(length > 0))
    }
}

/// Sends a request. If a pooled connection turns out to be closed, it opens a new one where that is safe.
pub(crate) async fn send(
    lease: &Lease,
    request: &mut Request,
    rewriter: Rewriter<'_>,
) -> Result<Response<Source>, Failure> {
    let now = Instant::now();
    let head = encode::head(request, rewriter);
    // A target that misreads an ambiguous request must not share its connection with another client.
    let mut pooled = if request.ambiguity.is_some() { None } else { lease.target.pool.take_http1(now) };
    loop {
        let is_reused = pooled.is_some();
        let mut connection = match pooled.take() {
            Some(connection) => connection,
            None => Connection::new(Box::pin(with_connect_timeout(lease, connect(lease, false))).await?),
        };
        lease.observe(connection.peer.clone());
        if connection.stream.write_all(&head).await.is_err() {
            if is_reused {
                continue;
            }
            return Err(Failure::Closed);
        }
        request.is_sent = true;
        // If flushing fails, reading fails too.
        let _ = connection.stream.flush().await;
        let mut transfer = Transfer {
            connection: Some(connection),
            upload: Upload::start(std::mem::take(&mut request.body)),
            decoder: Decoder::UntilClose,
            target: lease.target.clone(),
            reusable_until: None,
            has_write_failed: false,
            has_response_begun: false,
        };
        let is_head = request.head.method == Method::HEAD;
        match poll_fn(|context| transfer.poll_head(context, is_head)).await {
            Ok(head) => return transfer.into_response(head, request, now, rewriter),
            Err(Failure::Closed) if is_reused && !transfer.has_response_begun && request.is_replayable() => {}
            Err(failure) => return Err(failure),
        }
    }
}

/// A request in progress on a connection. Dropping it pools the connection if both messages are complete.
pub(crate) struct Transfer {
    connection: Option<Connection>,
    /// The rest of the request's body, which continues after an early response.
    upload: Option<Box<Upload>>,
    decoder: Decoder,
    target: Arc<Target>,
    reusable_until: Option<Instant>,
    has_write_failed: bool,
    has_response_begun: bool,
}

impl Transfer {
    /// Returns the connection of a `101 Switching Protocols` response.
    pub(crate) fn take_connection(&mut self) -> Option<Connection> {
        self.connection.take()
    }

    /// Returns the length of the rest of the response's body, if it is known.
    pub(crate) fn remaining_bytes(&self) -> Option<u64> {
        self.decoder.remaining_bytes()
    }

    fn continue_upload(&mut self, context: &mut Context<'_>) -> Result<(), Failure> {
        if let (Some(upload), Some(connection)) = (&mut self.upload, &mut self.connection)
            && let Poll::Ready(result) = upload.poll(context, &mut connection.stream)
        {
            self.upload = None;
            self.has_write_failed = result.is_err();
            // A target that refuses the body can still have sent a response.
            if !matches!(result, Err(Failure::Closed)) {
                return result;
            }
        }
        Ok(())
    }

    fn poll_head(&mut self, context: &mut Context<'_>, is_head: bool) -> Poll<Result<Head, Failure>> {
        self.continue_upload(context)?;
        let connection = self.connection.as_mut().ok_or(Failure::Closed)?;
        loop {
            if let Some(head) = decode::head(&mut connection.unread, is_head)? {
                return Poll::Ready(Ok(head));
            }
            if !ready!(connection.poll_fill(context))? {
                return Poll::Ready(Err(Failure::Closed));
            }
            self.has_response_begun = true;
        }
    }

    fn into_response(
        mut self,
        head: Head,
        request: &Request,
        started_at: Instant,
        rewriter: Rewriter<'_>,
    ) -> Result<Response<Source>, Failure> {
        if head.status == StatusCode::SWITCHING_PROTOCOLS && !(head.is_websocket && request.is_websocket()) {
            return Err(Failure::MalformedResponse);
        }
        self.decoder = head.decoder;
        if request.ambiguity.is_none() {
            self.reusable_until =
                head.keep_alive.map(|limit| started_at + limit.min(rewriter.listener.idle_timeout));
        }
        let mut response = Response::new(Source::Http1(self));
        *response.status_mut() = head.status;
        *response.headers_mut() = head.headers;
        if let Some(reason) = head.reason {
            response.extensions_mut().insert(reason);
        }
        Ok(response)
    }

    pub(crate) fn poll_frame(&mut self, context: &mut Context<'_>) -> NextFrame {
        self.continue_upload(context)?;
        let Some(connection) = &mut self.connection else { return Poll::Ready(None) };
        loop {
            if let Some(frame) = self.decoder.decode(&mut connection.unread)? {
                return Poll::Ready(Some(Ok(frame)));
            }
            if self.decoder.remaining_bytes() == Some(0) {
                return Poll::Ready(None);
            }
            if !ready!(connection.poll_fill(context))? {
                return Poll::Ready((self.decoder != Decoder::UntilClose).then_some(Err(Failure::Closed)));
            }
        }
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        if let (Some(mut connection), Some(expiry)) = (self.connection.take(), self.reusable_until)
            && self.remaining_bytes() == Some(0)
            && self.upload.is_none()
            && !self.has_write_failed
            && connection.unread.is_empty()
        {
            if connection.read_size > READ_BYTES_MIN {
                connection = Connection::new((connection.stream, connection.peer));
            }
            self.target.pool.put_http1(connection, expiry);
        }
    }
}
