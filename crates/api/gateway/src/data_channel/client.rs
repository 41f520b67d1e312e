//! The other end of a session: what is said to it, and heard from it.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures::{SinkExt as _, StreamExt as _};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::{self, Message};

use super::delivery::{Delivery, Place};
use super::frame::{ALONE, Frame, Kind};
use crate::request_id;

/// How long a client may take to go after it was told that the session has ended.
const LEAVING_TIME_MAX: Duration = Duration::from_secs(5);

/// How long one message may take to leave. A client that takes nothing for so long is gone.
const WRITE_TIME_MAX: Duration = Duration::from_secs(10);

/// The client has left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Gone;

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

    /// Says something that must arrive.
    pub(super) async fn say(&mut self, payload_type: u32, payload: Bytes) -> Result<(), Gone> {
        let sequence = self.delivery.next();
        let flags = u64::from(sequence == 0);
        let frame = Frame { payload_type, ..new_frame(Kind::Output, sequence, flags, payload) }.encode();
        self.delivery.sent(frame.clone(), Instant::now());
        self.write(frame).await
    }

    /// Says again what was not acknowledged in time.
    pub(super) async fn say_again(&mut self) -> Result<(), Gone> {
        match self.delivery.overdue(Instant::now()).ok_or(Gone)? {
            Some(frame) => self.write(frame).await,
            None => Ok(()),
        }
    }

    /// What the client says with this message of the socket, if it is the next that it has to say. Without room it is not
    /// taken: the client says it again.
    pub(super) async fn hear(
        &mut self,
        message: Option<Result<Message, tungstenite::Error>>,
        has_room: bool,
    ) -> Result<Option<Frame>, Gone> {
        let bytes = match message {
            Some(Ok(Message::Binary(bytes))) => bytes,
            Some(Ok(Message::Text(_) | Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => {
                return Ok(None);
            }
            Some(Ok(Message::Close(_)) | Err(_)) | None => return Err(Gone),
        };
        let frame = match Frame::decode(bytes) {
            Ok(frame) => frame,
            Err(error) => {
                tracing::debug!(%error, "passed over a frame of a data channel");
                return Ok(None);
            }
        };
        match frame.kind {
            Kind::Acknowledge => {
                if let Ok(of) = serde_json::from_slice::<Acknowledgement>(&frame.payload) {
                    self.delivery.acknowledged(of.sequence);
                }
                Ok(None)
            }
            Kind::Input => match self.delivery.place(frame.sequence) {
                Place::Next if has_room => {
                    self.delivery.taken();
                    self.acknowledge(&frame).await?;
                    Ok(Some(frame))
                }
                Place::Repeated => self.acknowledge(&frame).await.map(|()| None),
                Place::Next | Place::Early => Ok(None),
            },
            Kind::Output | Kind::Closed => Ok(None),
        }
    }

    /// Tells the client that the session has ended, with something for it to show, and lets it go.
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
        let frame = Frame { id, ..new_frame(Kind::Closed, 0, ALONE, payload.to_string().into()) };
        if self.write(frame.encode()).await.is_ok() {
            let left = async { while let Some(Ok(_)) = self.socket.next().await {} };
            // One that stays is cut off.
            let _ = timeout(LEAVING_TIME_MAX, left).await;
        }
        hang_up(&mut self.socket).await;
    }

    async fn acknowledge(&mut self, frame: &Frame) -> Result<(), Gone> {
        let acknowledgement = Acknowledgement {
            kind: frame.kind.name().to_owned(),
            id: request_id::uuid(frame.id),
            sequence: frame.sequence,
            is_sequential: true,
        };
        let payload = serde_json::to_vec(&acknowledgement).unwrap_or_default();
        self.write(new_frame(Kind::Acknowledge, 0, ALONE, payload.into()).encode()).await
    }

    async fn write(&mut self, frame: Bytes) -> Result<(), Gone> {
        let sent = timeout(WRITE_TIME_MAX, self.socket.send(Message::Binary(frame))).await;
        sent.map_or(Err(Gone), |sent| sent.map_err(|_| Gone))
    }
}

/// Closes a socket, with a client that hears of it or without.
pub(super) async fn hang_up<S: AsyncRead + AsyncWrite + Unpin>(socket: &mut WebSocketStream<S>) {
    let _ = timeout(LEAVING_TIME_MAX, socket.close(None)).await;
}

fn new_frame(kind: Kind, sequence: i64, flags: u64, payload: Bytes) -> Frame {
    let id = request_id::random();
    Frame { kind, made_at_ms: now_ms(), sequence, flags, id, payload_type: 0, payload }
}

fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
