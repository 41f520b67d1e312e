//! Sends response frames on a stream and detects that the caller has closed it.

use super::error::StreamError;
use barque_proto::agent::v1::StreamFrame;
use barque_proto::agent::v1::stream_frame::Frame;
use tokio::sync::mpsc;
use tonic::Streaming;

/// Sender of frames to the caller.
#[derive(Clone)]
pub(super) struct CallerSender(pub(super) mpsc::Sender<StreamFrame>);

impl CallerSender {
    pub(super) async fn send(&self, frame: Frame) -> Result<(), Disconnected> {
        self.0.send(StreamFrame { frame: Some(frame) }).await.map_err(|_| Disconnected)
    }

    pub(super) async fn closed(&self) {
        self.0.closed().await;
    }
}

/// The caller disconnected.
#[derive(Debug)]
pub(super) struct Disconnected;

/// The result of a stream: an exit code or an error message.
pub(super) type Outcome = Result<i32, StreamError>;

/// Waits until the caller aborts the stream. Closing only its sending side does not count.
pub(super) async fn wait_for_disconnect(input: &mut Streaming<StreamFrame>) {
    loop {
        match input.message().await {
            Ok(Some(_)) => {}
            Ok(None) => return std::future::pending().await,
            Err(_) => return,
        }
    }
}
