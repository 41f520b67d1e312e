//! Sends response frames on a stream and detects that the caller has closed it.

use super::error::StreamError;
use barque_proto::agent::v1::StreamFrame;
use barque_proto::agent::v1::stream_frame::Frame;
use tokio::sync::mpsc;
use tonic::Streaming;

/// Frames to the caller.
#[derive(Clone)]
pub(super) struct ToCaller(pub(super) mpsc::Sender<StreamFrame>);

impl ToCaller {
    pub(super) async fn send(&self, frame: Frame) -> Result<(), Gone> {
        self.0.send(StreamFrame { frame: Some(frame) }).await.map_err(|_| Gone)
    }

    pub(super) async fn gone(&self) {
        self.0.closed().await;
    }
}

/// The caller has gone.
#[derive(Debug)]
pub(super) struct Gone;

/// How a stream ended well: with an exit code; or why it did not.
pub(super) type Outcome = Result<i32, StreamError>;

/// Waits until the caller breaks the stream off. That it has nothing to say is no reason to end.
pub(super) async fn gone(input: &mut Streaming<StreamFrame>) {
    loop {
        match input.message().await {
            Ok(Some(_)) => {}
            Ok(None) => return std::future::pending().await,
            Err(_) => return,
        }
    }
}
