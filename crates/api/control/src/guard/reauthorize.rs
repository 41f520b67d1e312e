//! Reauthorizes long-running calls, and ends them when the caller loses permission.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use barque_model::Timestamp;
use barque_operations::Operations;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderMap, Response};
use http_body::{Frame, SizeHint};
use tonic::Status;
use tonic::body::Body;

use crate::error::status;

/// Serves a call for as long as it stays authorized, and at most until its credentials expire.
pub(super) async fn serve<E>(
    operations: Operations,
    expires_at: Option<Timestamp>,
    serving: impl Future<Output = Result<Response<Body>, E>>,
) -> Result<Response<Body>, E> {
    let mut revoked: BoxFuture<'static, Status> = Box::pin(async move {
        tokio::select! {
            denial = operations.until_denied() => status(denial),
            () = until(&operations, expires_at) => Status::unauthenticated("the credentials have expired; repeat the call with new ones"),
        }
    });
    tokio::select! {
        response = serving => {
            response.map(|response| response.map(|body| Body::new(RevocableBody { body, revoked: Some(revoked) })))
        }
        denial = &mut revoked => Ok(denial.into_http()),
    }
}

async fn until(operations: &Operations, time: Option<Timestamp>) {
    let Some(time) = time else { return std::future::pending().await };
    tokio::time::sleep(Duration::from_millis(time.since_ms(operations.replica().wall_clock()))).await;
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
