//! Sends frames to and receives frames from the client of a session.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures::{SinkExt as _, StreamExt as _};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::{self, Message};

use super::delivery::{Delivery, Position};
use super::frame::{Frame, Kind, STANDALONE_FLAGS};
use crate::request_id;

/// How long a client may take to disconnect after the session is closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for writing one message. A client that does not read for this long is treated as disconnected.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// The client has disconnected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Disconnected;

#[derive(Serialize, Deserialize)]
struct Acknowledgement {
    #[serde(rename = "AcknowledgedMessageType")]
    kind: String,
    #[serde(rename = "AcknowledgedMessageId")]
    id: String,
    #[serde(rename = "AcknowledgedMessageSequenceNumber")]
    sequence: i64,
    #[serde(rename = "IsSequentialMessage")]
    is_sequential: bool,
}

pub(super) struct Client<S> {
    pub(super) socket: WebSocketStream<S>,
    pub(super) delivery: Delivery,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    pub(super) fn new(socket: WebSocketStream<S>) -> Self {
        Self { socket, delivery: Delivery::default() }
    }

    /// Sends a sequenced frame and tracks it until it is acknowledged.
    pub(super) async fn send(&mut self, payload_type: u32, payload: Bytes) -> Result<(), Disconnected> {
        let sequence = self.delivery.next();
        let flags = u64::from(sequence == 0);
        let frame = Frame { payload_type, ..new_frame(Kind::Output, sequence, flags, payload) }.encode();
        self.delivery.sent(frame.clone(), Instant::now());
        self.write(frame).await
    }

    /// Retransmits the oldest unacknowledged frame if it is overdue.
    pub(super) async fn retransmit(&mut self) -> Result<(), Disconnected> {
        match self.delivery.overdue(Instant::now()).ok_or(Disconnected)? {
            Some(frame) => self.write(frame).await,
            None => Ok(()),
        }
    }

    /// Handles a WebSocket message and returns its frame if it is the next input in sequence. Without
    /// `has_capacity` the frame is not acknowledged, so the client retransmits it.
    pub(super) async fn receive(
        &mut self,
        message: Option<Result<Message, tungstenite::Error>>,
        has_capacity: bool,
    ) -> Result<Option<Frame>, Disconnected> {
        let bytes = match message {
            Some(Ok(Message::Binary(bytes))) => bytes,
            Some(Ok(Message::Text(_) | Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => {
                return Ok(None);
            }
            Some(Ok(Message::Close(_)) | Err(_)) | None => return Err(Disconnected),
        };
        let frame = match Frame::decode(bytes) {
            Ok(frame) => frame,
            Err(error) => {
                tracing::debug!(%error, "ignored a malformed data channel frame");
                return Ok(None);
            }
        };
        match frame.kind {
            Kind::Acknowledge => {
                if let Ok(ack) = serde_json::from_slice::<Acknowledgement>(&frame.payload) {
                    self.delivery.acknowledged(ack.sequence);
                }
                Ok(None)
            }
            Kind::Input => match self.delivery.position(frame.sequence) {
                Position::Next if has_capacity => {
                    self.delivery.accepted();
                    self.acknowledge(&frame).await?;
                    Ok(Some(frame))
                }
                Position::Duplicate => self.acknowledge(&frame).await.map(|()| None),
                Position::Next | Position::OutOfOrder => Ok(None),
            },
            Kind::Output | Kind::Closed => Ok(None),
        }
    }

    /// Notifies the client that the session has ended, with a message to display, and closes the connection.
    pub(super) async fn close(mut self, session: &str, message: &str) {
        let id = request_id::random();
        let payload = json!({
            "MessageType": Kind::Closed.name(),
            "MessageId": request_id::uuid(id),
            "DestinationId": "",
            "SessionId": session,
            "SchemaVersion": 1,
            "CreatedDate": now_ms().to_string(),
            "Output": message,
        });
        let frame = Frame { id, ..new_frame(Kind::Closed, 0, STANDALONE_FLAGS, payload.to_string().into()) };
        if self.write(frame.encode()).await.is_ok() {
            let drained = async { while let Some(Ok(_)) = self.socket.next().await {} };
            // Close the connection even if the client does not.
            let _ = timeout(CLOSE_TIMEOUT, drained).await;
        }
        close_socket(&mut self.socket).await;
    }

    async fn acknowledge(&mut self, frame: &Frame) -> Result<(), Disconnected> {
        let acknowledgement = Acknowledgement {
            kind: frame.kind.name().to_owned(),
            id: request_id::uuid(frame.id),
            sequence: frame.sequence,
            is_sequential: true,
        };
        let payload = serde_json::to_vec(&acknowledgement).unwrap_or_default();
        self.write(new_frame(Kind::Acknowledge, 0, STANDALONE_FLAGS, payload.into()).encode()).await
    }

    async fn write(&mut self, frame: Bytes) -> Result<(), Disconnected> {
        let sent = timeout(WRITE_TIMEOUT, self.socket.send(Message::Binary(frame))).await;
        sent.map_or(Err(Disconnected), |sent| sent.map_err(|_| Disconnected))
    }
}

/// Closes the socket, without waiting indefinitely for the client.
pub(super) async fn close_socket<S: AsyncRead + AsyncWrite + Unpin>(socket: &mut WebSocketStream<S>) {
    let _ = timeout(CLOSE_TIMEOUT, socket.close(None)).await;
}

fn new_frame(kind: Kind, sequence: i64, flags: u64, payload: Bytes) -> Frame {
    let id = request_id::random();
    Frame { kind, created_at_ms: now_ms(), sequence, flags, id, payload_type: 0, payload }
}

fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
