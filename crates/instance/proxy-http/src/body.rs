//! The bodies of requests and responses. Neither is buffered beyond one frame.

use crate::error::Failure;
use crate::exchange::Exchange;
use crate::server::Connection;
use crate::upstream::{http1, http2};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Response, StatusCode};
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, ready};

pub(crate) type NextFrame = Poll<Option<Result<Frame<Bytes>, Failure>>>;

/// The state of a request body, which hyper reads in another task for HTTP/2 targets.
pub(crate) struct UploadProgress {
    pub(crate) bytes: AtomicU64,
    /// Whether the client, and not the target, delays the body.
    pub(crate) is_waiting_for_client: AtomicBool,
    connection: Arc<Connection>,
}

/// The body of a request. The default is empty.
#[derive(Default)]
pub(crate) struct RequestBody {
    /// Frames that a target has received but not processed. They precede those of the client.
    pub(crate) repeated: VecDeque<Frame<Bytes>>,
    client: Option<(Incoming, Arc<UploadProgress>)>,
}

impl RequestBody {
    pub(crate) fn new(body: Incoming, connection: &Arc<Connection>) -> Self {
        let has_content = !body.is_end_stream();
        connection.activity.has_unread_body.store(has_content, Relaxed);

        let client = has_content.then(|| {
            let (bytes, is_waiting_for_client) = Default::default();
            (body, Arc::new(UploadProgress { bytes, is_waiting_for_client, connection: connection.clone() }))
        });
        Self { repeated: VecDeque::new(), client }
    }

    pub(crate) fn progress(&self) -> Option<Arc<UploadProgress>> {
        self.client.as_ref().map(|(_, progress)| progress.clone())
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = Failure;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> NextFrame {
        if let Some(frame) = self.repeated.pop_front() {
            return Poll::Ready(Some(Ok(frame)));
        }

        let Some((body, progress)) = &mut self.client else { return Poll::Ready(None) };
        let frame = Pin::new(&mut *body).poll_frame(context);
        progress.is_waiting_for_client.store(frame.is_pending(), Relaxed);
        if let Poll::Ready(Some(Ok(frame))) = &frame {
            progress.bytes.fetch_add(data_length(frame), Relaxed);
            progress.connection.activity.touch();
        }
        if matches!(frame, Poll::Ready(None)) || body.is_end_stream() {
            progress.connection.activity.has_unread_body.store(false, Relaxed);
        }
        frame.map_err(|_| Failure::MalformedBody)
    }

    fn is_end_stream(&self) -> bool {
        self.repeated.is_empty() && self.client.as_ref().is_none_or(|(body, _)| body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        let repeated_bytes: u64 = self.repeated.iter().map(data_length).sum();
        let remaining_bytes = self.client.as_ref().map_or(Some(0), |(body, _)| body.size_hint().exact());
        remaining_bytes
            .map_or_else(SizeHint::new, |bytes| SizeHint::with_exact(bytes.saturating_add(repeated_bytes)))
    }
}

/// Where the body of a response comes from.
pub(crate) enum Source {
    Fixed(Bytes),
    Http1(http1::Transfer),
    Http2(http2::Transfer),
}

impl Source {
    /// Returns a response of the load balancer itself.
    pub(crate) fn status_page(status: StatusCode) -> Response<Self> {
        let reason = match status.as_u16() {
            463 => "Too Many Forwarded Addresses",
            464 => "Incompatible Protocol Version",
            _ => status.canonical_reason().unwrap_or_default(),
        };
        let title = format!("{} {reason}", status.as_str());
        let page = format!("<html><head><title>{title}</title></head><body><h1>{title}</h1></body></html>\n");
        let mut response = Response::new(Self::Fixed(page.into()));
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/html"));
        response
    }
}

/// The body of a response. The request is in flight until hyper drops it.
pub(crate) struct ResponseBody {
    source: Source,
    /// `None` if the request had no listener, or continues as a WebSocket.
    exchange: Option<Exchange>,
    /// The failure that the next poll reports.
    failure: Option<Box<Failure>>,
}

impl ResponseBody {
    pub(crate) const fn new(source: Source, exchange: Option<Exchange>) -> Self {
        Self { source, exchange, failure: None }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Failure;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> NextFrame {
        let Self { source, exchange, failure } = &mut *self;
        if let Some(failure) = failure.take() {
            return Poll::Ready(Some(Err(*failure)));
        }

        let frame = match source {
            Source::Fixed(bytes) => {
                Poll::Ready((!bytes.is_empty()).then(|| Ok(Frame::data(std::mem::take(bytes)))))
            }
            Source::Http1(transfer) => match transfer.poll_frame(context) {
                // At a failure, hyper discards what it has not flushed, which can include the head.
                Poll::Ready(Some(Err(cause))) => {
                    *failure = Some(Box::new(cause));
                    context.waker().wake_by_ref();
                    return Poll::Pending;
                }
                frame @ (Poll::Ready(_) | Poll::Pending) => frame,
            },
            Source::Http2(transfer) => {
                Pin::new(&mut transfer.body).poll_frame(context).map_err(Failure::Http2)
            }
        };
        let Some(exchange) = exchange else { return frame };
        match &frame {
            Poll::Ready(Some(Ok(frame))) => exchange.record_sent(data_length(frame)),
            Poll::Ready(None | Some(Err(_))) => {}
            Poll::Pending => return Poll::Ready(Some(Err(ready!(exchange.poll_expired(context))))),
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        match &self.source {
            Source::Fixed(bytes) => bytes.is_empty(),
            Source::Http1(transfer) => transfer.remaining_bytes() == Some(0),
            Source::Http2(transfer) => transfer.body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.source {
            Source::Fixed(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Source::Http1(transfer) => {
                transfer.remaining_bytes().map_or_else(SizeHint::new, SizeHint::with_exact)
            }
            Source::Http2(transfer) => transfer.body.size_hint(),
        }
    }
}

pub(crate) fn data_length(frame: &Frame<Bytes>) -> u64 {
    frame.data_ref().map_or(0, |data| data.len() as u64)
}
