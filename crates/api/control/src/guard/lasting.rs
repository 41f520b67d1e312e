//! Calls that go on for long. They end when their caller may not make them any more, whatever they are doing.

use std::pin::Pin;
use std::task::{Context, Poll};

use barque_operations::Operations;
use barque_operations::access::{Asker, Attempt, Rule};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderMap, Response};
use http_body::{Frame, SizeHint};
use serde_json::Value;
use tonic::Status;
use tonic::body::Body;

use crate::access::VOCABULARY;
use crate::error::status;

/// The right to a call, to be looked at again.
pub(super) struct Right {
    pub(super) operations: Operations,
    pub(super) asker: Asker,
    pub(super) rules: Vec<&'static Rule>,
    /// The call's first message.
    pub(super) input: Value,
}

impl Right {
    /// Waits until it is lost, and says why.
    async fn lost(self) -> Status {
        let Self { operations, asker, rules, input } = &self;
        let attempt = |rule: &&'static Rule| Attempt { asker, rule, vocabulary: &VOCABULARY, input };
        let attempts: Vec<Attempt<'_>> = rules.iter().map(attempt).collect();
        status(operations.until_denied(&attempts).await)
    }
}

/// Serves a call for as long as its caller has the right to it.
pub(super) async fn serve<E>(
    right: Right,
    serving: impl Future<Output = Result<Response<Body>, E>>,
) -> Result<Response<Body>, E> {
    let mut lost: BoxFuture<'static, Status> = Box::pin(right.lost());
    tokio::select! {
        response = serving => {
            response.map(|response| response.map(|body| Body::new(Lasting { body, lost: Some(lost) })))
        }
        refusal = &mut lost => Ok(refusal.into_http()),
    }
}

/// What is answered, until the right to it is lost.
struct Lasting {
    body: Body,
    /// None once it has ended so.
    lost: Option<BoxFuture<'static, Status>>,
}

impl http_body::Body for Lasting {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(lost) = &mut self.lost else { return Poll::Ready(None) };
        if let Poll::Ready(refusal) = lost.as_mut().poll(cx) {
            // The answer takes along what it came from: a stream from an agent, and with that the command behind it.
            (self.lost, self.body) = (None, Body::empty());
            let mut trailers = HeaderMap::new();
            let ended = refusal.add_header(&mut trailers).map(|()| Frame::trailers(trailers));
            return Poll::Ready(Some(ended));
        }
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.lost.is_none() || self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
