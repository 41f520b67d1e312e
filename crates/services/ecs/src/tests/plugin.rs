//! A data channel client that mimics the behavior of AWS's session-manager-plugin. It encodes frames
//! independently of the server's code.

use std::collections::BTreeMap;

use futures::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

pub(super) struct Plugin {
    socket: WebSocketStream<TcpStream>,
    /// Sequence number of the next outgoing frame.
    next: i64,
    /// Sequence number of the next frame to display.
    expected: i64,
    /// Out-of-order frames, by sequence number.
    out_of_order: BTreeMap<i64, (u32, Vec<u8>)>,
    /// Whether the plugin is ready to display output.
    is_ready: bool,
    /// The output displayed so far.
    pub(super) output: String,
}

/// The payload of the `channel_closed` message.
pub(super) type Closed = Value;

impl Plugin {
    /// Connects to `address` with the session that `ExecuteCommand` returned.
    pub(super) async fn connect(address: std::net::SocketAddr, session: &Value) -> Self {
        let url = session["streamUrl"].as_str().expect("a URL");
        let stream = TcpStream::connect(address).await.expect("the endpoint listens");
        let (mut socket, _) =
            tokio_tungstenite::client_async(url, stream).await.expect("the WebSocket handshake succeeds");
        let open = json!({
            "MessageSchemaVersion": "1.0", "RequestId": "00000000-0000-4000-8000-000000000001",
            "TokenValue": session["tokenValue"], "ClientId": "00000000-0000-4000-8000-000000000002",
            "ClientVersion": "1.2.707.0",
        });
        socket.send(Message::text(open.to_string())).await.expect("the socket is open");
        Self {
            socket,
            next: 0,
            expected: 0,
            out_of_order: BTreeMap::new(),
            is_ready: false,
            output: String::new(),
        }
    }

    /// Receives until `text` has been displayed.
    pub(super) async fn until(&mut self, text: &str) {
        while !self.output.contains(text) {
            assert_eq!(
                self.receive().await,
                None,
                "session closed before it printed {text:?}: {:?}",
                self.output
            );
        }
    }

    /// Receives until the session is closed. Returns `None` if the socket closes without a `channel_closed`
    /// message.
    pub(super) async fn closed(&mut self) -> Option<Closed> {
        loop {
            if let Some(closed) = self.receive().await {
                return (!closed.is_null()).then_some(closed);
            }
        }
    }

    pub(super) async fn type_text(&mut self, text: &str) {
        self.send("input_stream_data", 1, text.as_bytes()).await;
    }

    /// Handles one message. Returns the close payload if the session has ended.
    async fn receive(&mut self) -> Option<Closed> {
        let bytes = match self.socket.next().await {
            Some(Ok(Message::Binary(bytes))) => bytes,
            Some(Ok(Message::Close(_)) | Err(_)) | None => return Some(Value::Null),
            Some(Ok(_)) => return None,
        };
        let number = |at: usize| u32::from_be_bytes(bytes[at..at + 4].try_into().unwrap());
        let kind = String::from_utf8(bytes[4..36].to_vec()).unwrap();
        let sequence = i64::from_be_bytes(bytes[48..56].try_into().unwrap());
        let payload_type = number(112);
        let payload = bytes[number(0) as usize + 4..].to_vec();
        assert_eq!((number(0), number(116) as usize), (116, payload.len()));
        assert_eq!(bytes[80..112], Sha256::digest(&payload)[..]);
        match kind.trim_end() {
            "acknowledge" => None,
            "channel_closed" => Some(serde_json::from_slice(&payload).unwrap()),
            "output_stream_data" => {
                // Like the real plugin, drop the next output frame while not ready, but buffer later ones.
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
                    self.out_of_order.insert(sequence, (payload_type, payload));
                }
                while let Some((payload_type, payload)) = self.out_of_order.remove(&self.expected) {
                    self.expected += 1;
                    self.handle_payload(payload_type, &payload).await;
                }
                None
            }
            other => panic!("unknown message type {other}"),
        }
    }

    async fn handle_payload(&mut self, payload_type: u32, payload: &[u8]) {
        match payload_type {
            1 => self.output.push_str(std::str::from_utf8(payload).unwrap()),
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
            other => panic!("unknown payload type {other}"),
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
        // Sending fails if the server has already closed the connection.
        let _ = self.socket.send(Message::binary(frame)).await;
    }
}
