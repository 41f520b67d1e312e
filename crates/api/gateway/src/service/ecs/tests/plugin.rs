//! AWS's session-manager-plugin, as far as a server can tell: a client of the data channel that does what the plugin does,
//! in its order, and lays out its frames by itself.

use std::collections::BTreeMap;

use futures::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

pub(super) struct Plugin {
    socket: WebSocketStream<TcpStream>,
    /// Number of the next frame that it sends.
    next: i64,
    /// Number of the next frame that it shows.
    expected: i64,
    /// Frames that came too early, by their numbers.
    early: BTreeMap<i64, (u32, Vec<u8>)>,
    /// Whether somebody shows output yet.
    is_ready: bool,
    /// What it has shown.
    pub(super) shown: String,
}

/// What it was told at the end.
pub(super) type Closed = Value;

impl Plugin {
    /// Connects to `address` with what ExecuteCommand answered.
    pub(super) async fn connect(address: std::net::SocketAddr, session: &Value) -> Self {
        let url = session["streamUrl"].as_str().expect("a URL");
        let stream = TcpStream::connect(address).await.expect("the endpoint listens");
        let (mut socket, _) = tokio_tungstenite::client_async(url, stream).await.expect("a WebSocket");
        let open = json!({
            "MessageSchemaVersion": "1.0", "RequestId": "00000000-0000-4000-8000-000000000001",
            "TokenValue": session["tokenValue"], "ClientId": "00000000-0000-4000-8000-000000000002",
            "ClientVersion": "1.2.707.0",
        });
        socket.send(Message::text(open.to_string())).await.expect("the socket is open");
        Self { socket, next: 0, expected: 0, early: BTreeMap::new(), is_ready: false, shown: String::new() }
    }

    /// Hears until `text` was shown.
    pub(super) async fn until(&mut self, text: &str) {
        while !self.shown.contains(text) {
            assert_eq!(self.hear().await, None, "it was closed before it said {text:?}: {:?}", self.shown);
        }
    }

    /// Hears until the session is closed. `None` if the socket is closed without a word.
    pub(super) async fn closed(&mut self) -> Option<Closed> {
        loop {
            if let Some(closed) = self.hear().await {
                return (!closed.is_null()).then_some(closed);
            }
        }
    }

    pub(super) async fn type_text(&mut self, text: &str) {
        self.send("input_stream_data", 1, text.as_bytes()).await;
    }

    /// Takes one message; answers with what it was told if that was the end.
    async fn hear(&mut self) -> Option<Closed> {
        let bytes = match self.socket.next().await {
            Some(Ok(Message::Binary(bytes))) => bytes,
            Some(Ok(Message::Close(_)) | Err(_)) | None => return Some(Value::Null),
            Some(Ok(_)) => return None,
        };
        let number = |at: usize| u32::from_be_bytes(bytes[at..at + 4].try_into().unwrap());
        let kind = String::from_utf8(bytes[4..36].to_vec()).unwrap();
        let sequence = i64::from_be_bytes(bytes[48..56].try_into().unwrap());
        let (payload_type, payload) = (number(112), bytes[number(0) as usize + 4..].to_vec());
        assert_eq!((number(0), number(116) as usize), (116, payload.len()));
        assert_eq!(bytes[80..112], Sha256::digest(&payload)[..]);
        match kind.trim_end() {
            "acknowledge" => None,
            "channel_closed" => Some(serde_json::from_slice(&payload).unwrap()),
            "output_stream_data" => {
                // Before it is ready it passes over what it should show next, and keeps what comes after that.
                let is_output = payload_type == 1;
                if sequence == self.expected && is_output && !self.is_ready {
                    self.is_ready = true;
                    return None;
                }
                let uuid = crate::request_id::uuid(u128::from_be_bytes(
                    [&bytes[72..80], &bytes[64..72]].concat().try_into().unwrap(),
                ));
                let acknowledge = json!({
                    "AcknowledgedMessageType": "output_stream_data", "AcknowledgedMessageId": uuid,
                    "AcknowledgedMessageSequenceNumber": sequence, "IsSequentialMessage": true,
                });
                self.send("acknowledge", 0, acknowledge.to_string().as_bytes()).await;
                if sequence >= self.expected {
                    self.early.insert(sequence, (payload_type, payload));
                }
                while let Some((payload_type, payload)) = self.early.remove(&self.expected) {
                    self.expected += 1;
                    self.take(payload_type, &payload).await;
                }
                None
            }
            other => panic!("the plugin knows no {other}"),
        }
    }

    async fn take(&mut self, payload_type: u32, payload: &[u8]) {
        match payload_type {
            1 => self.shown.push_str(std::str::from_utf8(payload).unwrap()),
            5 => {
                let request: Value = serde_json::from_slice(payload).unwrap();
                let action = &request["RequestedClientActions"][0];
                assert_eq!(action["ActionParameters"]["SessionType"], "InteractiveCommands");
                let done = json!({"ActionType": action["ActionType"], "ActionStatus": 1, "ActionResult": null, "Error": ""});
                let response =
                    json!({"ClientVersion": "1.2.707.0", "ProcessedClientActions": [done], "Errors": null});
                self.send("input_stream_data", 6, response.to_string().as_bytes()).await;
            }
            7 => self.send("input_stream_data", 3, br#"{"cols":120,"rows":40}"#).await,
            other => panic!("the plugin knows no payload {other}"),
        }
    }

    async fn send(&mut self, kind: &str, payload_type: u32, payload: &[u8]) {
        let is_input = kind == "input_stream_data";
        let sequence = if is_input { self.next } else { 0 };
        self.next += i64::from(is_input);
        let mut frame = vec![0; 120 + payload.len()];
        frame[..4].copy_from_slice(&116_u32.to_be_bytes());
        frame[4..36].fill(b' ');
        frame[4..4 + kind.len()].copy_from_slice(kind.as_bytes());
        frame[39] = 1;
        frame[40..48].copy_from_slice(&1_795_435_200_000_u64.to_be_bytes());
        frame[48..56].copy_from_slice(&sequence.to_be_bytes());
        frame[63] = if is_input { 0 } else { 3 };
        frame[64..80].copy_from_slice(&[7; 16]);
        frame[80..112].copy_from_slice(&Sha256::digest(payload));
        frame[112..116].copy_from_slice(&payload_type.to_be_bytes());
        frame[116..120].copy_from_slice(&u32::try_from(payload.len()).unwrap().to_be_bytes());
        frame[120..].copy_from_slice(payload);
        // A server that has closed hears nothing any more.
        let _ = self.socket.send(Message::binary(frame)).await;
    }
}
