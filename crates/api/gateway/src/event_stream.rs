//! The response of an operation that streams events.

use std::convert::Infallible;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use barque_aws_protocol::Code;
use barque_identity::CallerPermit;
use barque_service_kit::Events;
use futures::{StreamExt as _, stream};
use http::header::CONTENT_TYPE;
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use crate::protocol::event_stream;

/// Returns a response that holds `permit` until the events end, the client leaves, the permit is evicted or
/// `closing` is cancelled.
pub(crate) fn response(events: Events<Value>, permit: CallerPermit, closing: CancellationToken) -> Response {
    let frames = stream::unfold(Some((events, permit, closing)), |open| async move {
        let (mut events, permit, closing) = open?;
        let overloaded = |message| Some(Err(barque_aws_protocol::Error::new(Code::Overloaded, message)));
        let next = permit.run(closing.run_until_cancelled(events.next())).await;
        let next = next.unwrap_or_else(|| Some(overloaded("The caller has too many open streams.")));
        Some(match next.unwrap_or_else(|| overloaded("The server is shutting down."))? {
            Ok(event) => (event_stream::event(&event), Some((events, permit, closing))),
            Err(error) => (event_stream::exception(&error), None),
        })
    });
    let frames = stream::iter([event_stream::initial_response()]).chain(frames).map(Ok::<_, Infallible>);
    ([(CONTENT_TYPE, event_stream::CONTENT_TYPE)], Body::from_stream(frames)).into_response()
}
