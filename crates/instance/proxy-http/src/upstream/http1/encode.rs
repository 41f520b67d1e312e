//! Writes requests. The framing always derives from the body that is sent, never from the client's headers.

use crate::Stream;
use crate::body::RequestBody;
use crate::error::Failure;
use crate::headers::Rewriter;
use crate::request::Request;
use crate::server::framing::title_case;
use bytes::buf::Chain;
use bytes::{Buf, Bytes};
use http::Method;
use http::header::CONTENT_LENGTH;
use http_body::Body as _;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::AsyncWrite as _;

/// Returns the request line and the headers.
pub(super) fn head(request: &Request, rewriter: Rewriter<'_>) -> Vec<u8> {
    let mut head = Vec::with_capacity(1024);
    let method = &request.head.method;
    let target = request.raw_target();
    head.extend_from_slice(method.as_str().as_bytes());
    head.extend_from_slice(if target.starts_with(b"?") { b" /" } else { b" " });
    head.extend_from_slice(target);

    for part in [" HTTP/1.1\r\nHost: "].into_iter().chain(rewriter.host(request)).chain(["\r\n"]) {
        head.extend_from_slice(part.as_bytes());
    }
    rewriter.for_each_header(request, |name, value| write_header(&mut head, request, name, value));

    let declares_length = || {
        matches!(*method, Method::POST | Method::PUT | Method::PATCH)
            || request.head.headers.contains_key(CONTENT_LENGTH)
    };
    match request.body.size_hint().exact() {
        Some(0) if !declares_length() => {}
        Some(length) => write_header(&mut head, request, "content-length", length.to_string().as_bytes()),
        None => head.extend_from_slice(b"Transfer-Encoding: chunked\r\n"),
    }
    if request.is_websocket() {
        head.extend_from_slice(b"Connection: upgrade\r\nUpgrade: websocket\r\n");
    } else if request.ambiguity.is_some() {
        head.extend_from_slice(b"Connection: close\r\n");
    }
    head.extend_from_slice(b"\r\n");
    head
}

/// Writes a header with the client's spelling of its name or else in title case, because some applications depend on it.
fn write_header(head: &mut Vec<u8>, request: &Request, name: &str, value: &[u8]) {
    match request.raw.as_ref().and_then(|raw| raw.spelling(name)) {
        Some(spelling) => head.extend_from_slice(spelling.as_bytes()),
        None => head.extend(title_case(name.as_bytes())),
    }
    head.extend_from_slice(b": ");
    head.extend_from_slice(value);
    head.extend_from_slice(b"\r\n");
}

/// A request body that is being written. Trailers are dropped, since no rule has seen them.
pub(super) struct Upload {
    body: RequestBody,
    /// What remains of the declared length, or `None` for the chunked coding.
    remaining_bytes: Option<u64>,
    pending: Chain<Chain<Bytes, Bytes>, &'static [u8]>,
    has_ended: bool,
}

impl Upload {
    /// Returns `None` for an empty body.
    pub(super) fn start(body: RequestBody) -> Option<Box<Self>> {
        let remaining_bytes = body.size_hint().exact();
        (remaining_bytes != Some(0)).then(|| {
            let pending = Bytes::new().chain(Bytes::new()).chain(b"".as_slice());
            Box::new(Self { body, remaining_bytes, pending, has_ended: false })
        })
    }

    /// Writes the body. It fails with [`Failure::Closed`] if the target does not accept it.
    pub(super) fn poll(
        &mut self,
        context: &mut Context<'_>,
        stream: &mut Box<dyn Stream>,
    ) -> Poll<Result<(), Failure>> {
        loop {
            while self.pending.has_remaining() {
                let write =
                    tokio_util::io::poll_write_buf(Pin::new(&mut *stream), context, &mut self.pending);
                ready!(write).ok().filter(|length| *length > 0).ok_or(Failure::Closed)?;
            }
            ready!(Pin::new(&mut *stream).poll_flush(context)).map_err(|_| Failure::Closed)?;
            if self.has_ended {
                return Poll::Ready(Ok(()));
            }
            match ready!(Pin::new(&mut self.body).poll_frame(context)).transpose()? {
                Some(frame) => self.queue(frame.into_data().unwrap_or_default())?,
                None if self.remaining_bytes.is_some() => return Poll::Ready(Err(Failure::MalformedBody)),
                None => {
                    *self.pending.last_mut() = b"0\r\n\r\n";
                    self.has_ended = true;
                }
            }
        }
    }

    fn queue(&mut self, data: Bytes) -> Result<(), Failure> {
        if let Some(remaining) = &mut self.remaining_bytes {
            *remaining = remaining.checked_sub(data.len() as u64).ok_or(Failure::MalformedBody)?;
            self.has_ended = *remaining == 0;
            *self.pending.first_mut().last_mut() = data;
        } else if !data.is_empty() {
            self.pending = Bytes::from(format!("{:x}\r\n", data.len())).chain(data).chain(b"\r\n".as_slice());
        }
        Ok(())
    }
}
