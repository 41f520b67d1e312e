//! Keeps the start of a request's body, so that a stream that an HTTP/2 target did not process can be sent again.

use crate::body::{NextFrame, RequestBody, data_length};
use crate::error::Failure;
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

/// The limit for what one request keeps. It is twice HTTP/2's initial window.
const BYTES_MAX: u64 = 128 << 10;
/// The least that a frame counts, so that tiny frames cost bounded memory too.
const FRAME_BYTES_MIN: u64 = 256;

/// A body that hyper reads in its own task, and that the request can take back.
#[derive(Clone)]
pub(crate) struct Replay(Arc<Mutex<Option<State>>>);

struct State {
    body: RequestBody,
    /// All frames that were read, unless they are too large or no longer needed.
    frames: Option<Vec<Frame<Bytes>>>,
    bytes: u64,
}

impl Replay {
    pub(super) fn new(body: RequestBody) -> Self {
        Self(Arc::new(Mutex::new(Some(State { body, frames: Some(Vec::new()), bytes: 0 }))))
    }

    /// Stops keeping frames, because the target has responded.
    pub(super) fn commit(&self) {
        if let Some(state) = &mut *self.0.lock() {
            state.frames = None;
        }
    }

    /// Returns the whole body, if it is still available. The stream that was reading it then fails.
    pub(super) fn rewind(&self) -> Option<RequestBody> {
        let State { mut body, frames, .. } = self.0.lock().take()?;
        frames?.into_iter().rev().for_each(|frame| body.repeated.push_front(frame));
        Some(body)
    }
}

impl Body for Replay {
    type Data = Bytes;
    type Error = Failure;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> NextFrame {
        let Some(state) = &mut *self.0.lock() else { return Poll::Ready(Some(Err(Failure::Closed))) };
        let next = ready!(Pin::new(&mut state.body).poll_frame(context));

        match (&next, &mut state.frames) {
            (Some(Ok(frame)), Some(frames)) if state.bytes + data_length(frame) <= BYTES_MAX => {
                state.bytes += data_length(frame).max(FRAME_BYTES_MIN);
                frames.extend(frame.data_ref().cloned().map(Frame::data));
                frames.extend(frame.trailers_ref().cloned().map(Frame::trailers));
            }
            (Some(_), frames) => *frames = None,
            (None, _) => {}
        }
        Poll::Ready(next)
    }

    fn is_end_stream(&self) -> bool {
        self.0.lock().as_ref().is_some_and(|state| state.body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        self.0.lock().as_ref().map(|state| state.body.size_hint()).unwrap_or_default()
    }
}
