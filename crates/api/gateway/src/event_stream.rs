//! The response of an operation that streams events.

use std::convert::Infallible;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use barque_aws_protocol::Code;
use barque_service_kit::Events;
use futures::{StreamExt as _, stream};
use http::header::CONTENT_TYPE;
use serde_json::Value;
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::sync::CancellationToken;

use crate::protocol::event_stream;

/// Returns a response that holds `permit` until the events end, the client leaves or `closing` is cancelled.
pub(crate) fn response(
    events: Events<Value>,
    permit: OwnedSemaphorePermit,
    closing: CancellationToken,
) -> Response {
    let frames = stream::unfold(Some((events, permit, closing)), |open| async move {
        let (mut events, permit, closing) = open?;
        let shutdown =
            || Some(Err(barque_aws_protocol::Error::new(Code::Overloaded, "The server is shutting down.")));
        Some(match closing.run_until_cancelled(events.next()).await.unwrap_or_else(shutdown)? {
            Ok(event) => (event_stream::event(&event), Some((events, permit, closing))),
            Err(error) => (event_stream::exception(&error), None),
        })
    });
    let frames = stream::iter([event_stream::initial_response()]).chain(frames).map(Ok::<_, Infallible>);
    ([(CONTENT_TYPE, event_stream::CONTENT_TYPE)], Body::from_stream(frames)).into_response()
}
