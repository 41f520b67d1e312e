//! Reauthorizes long-running calls, and ends them when the caller loses permission.

use std::pin::Pin;
use std::task::{Context, Poll};

use barque_operations::Operations;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderMap, Response};
use http_body::{Frame, SizeHint};
use tonic::Status;
use tonic::body::Body;

use crate::error::status;

/// Serves a call for as long as it stays authorized.
pub(super) async fn serve<E>(
    operations: Operations,
    serving: impl Future<Output = Result<Response<Body>, E>>,
) -> Result<Response<Body>, E> {
    let mut revoked: BoxFuture<'static, Status> =
        Box::pin(async move { status(operations.until_denied().await) });
    tokio::select! {
        response = serving => {
            response.map(|response| response.map(|body| Body::new(RevocableBody { body, revoked: Some(revoked) })))
        }
        denial = &mut revoked => Ok(denial.into_http()),
    }
}

/// A response body that ends when authorization is lost.
struct RevocableBody {
    body: Body,
    /// `None` once the body has ended with a denial.
    revoked: Option<BoxFuture<'static, Status>>,
}

impl http_body::Body for RevocableBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(revoked) = &mut self.revoked else { return Poll::Ready(None) };
        if let Poll::Ready(denial) = revoked.as_mut().poll(cx) {
            // Dropping the body also drops the agent stream behind it, which ends the remote command.
            (self.revoked, self.body) = (None, Body::empty());
            let mut trailers = HeaderMap::new();
            let ended = denial.add_header(&mut trailers).map(|()| Frame::trailers(trailers));
            return Poll::Ready(Some(ended));
        }
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.revoked.is_none() || self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
